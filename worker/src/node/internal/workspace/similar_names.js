// Finds the file that a missing path was meant to name, if the two names look alike. Python has the same hint.

const { existsSync, readdirSync } = require("node:fs");

/** @param {string} name */
const appearanceOf = (name) =>
  name
    .normalize("NFKC")
    .toLowerCase()
    .replace(/[\u2018\u2019]/g, "'")
    .replace(/[\u201c\u201d]/g, '"')
    .replace(/[\u2010\u2013\u2014]/g, "-")
    .replace(/\p{Cf}/gu, "")
    .replace(/\s+/g, " ")
    .trim();

/** @param {string} path @returns {string | undefined} */
const findSimilar = (path) => {
  let found = path.startsWith("/") ? "/" : "";
  let differs = false;
  for (const name of path.split("/").filter(Boolean)) {
    const isPresent = existsSync(found + name);
    const entry = isPresent ? name : readdirSync(found || ".").find((/** @type {string} */ other) => appearanceOf(other) === appearanceOf(name));
    if (entry === undefined) return undefined;
    differs ||= entry !== name;
    found += `${entry}/`;
  }
  return differs ? found.slice(0, -1) : undefined;
};

/** @param {unknown} thrown @returns {string | undefined} */
exports.hint = (thrown) => {
  try {
    const { code, path } = Object(thrown);
    const found = code === "ENOENT" && typeof path === "string" ? findSimilar(path) : undefined;
    if (found === undefined) return undefined;
    const literal = JSON.stringify(found).replace(/[^ -~]/g, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`);
    return `a file with a similar name exists: ${literal}. The names differ in case, spaces or the encoding of characters`;
  } catch {
    // A part of the path is not a readable directory, or the code has replaced a built-in.
    return undefined;
  }
};
