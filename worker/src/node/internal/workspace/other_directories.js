// The shell, JavaScript and Python each have a working directory. Explains a path that is missing in one of them and
// exists in another.

const { ROOT, cwd } = require("internal:cwd");

const TEXT_CHARS_MAX = 4096;
const PATHS_MAX = 32;
/** A quoted path, or a word without the punctuation of a message. */
const PATH = /'([^'\n]+)'|"([^"\n]+)"|[^\s'":]+/g;
const MISSING_FILE_LINE = /^.*(?:No such file or directory|Cannot find module).*$/gim;

/** @typedef {"the shell" | "JavaScript" | "Python"} Language */

let shellDirectory = ROOT;

/** @param {string} directory */
exports.setShellDirectory = (directory) => {
  shellDirectory = directory;
};

/** @param {string} text @param {string} directory @returns {string[]} */
const relativePathsIn = (text, directory) =>
  [...text.slice(0, TEXT_CHARS_MAX).matchAll(PATH)]
    .map((match) => match[1] ?? match[2] ?? match[0])
    .map((path) => (path.startsWith(`${directory}/`) ? path.slice(directory.length + 1) : path))
    .filter((path) => !path.startsWith("/"))
    .slice(0, PATHS_MAX);

/** @param {Language} language @param {string} directory @param {string} text @returns {string | undefined} */
const findHint = (language, directory, text) => {
  const directories = { "the shell": shellDirectory, JavaScript: cwd(), Python: internal.pythonDirectory() ?? directory };
  const others = Object.entries(directories).filter(([name, other]) => name !== language && other !== directory);
  if (others.length === 0) return undefined;
  const { existsSync } = require("node:fs");
  const { dirname, join } = require("node:path");
  for (const path of relativePathsIn(text, directory)) {
    for (const [name, other] of others) {
      // A file that was to be written has only its directory, and `require` adds an extension.
      const found = [path, `${path}.js`, dirname(path)].find(
        (part) => part !== "." && existsSync(join(other, part)) && !existsSync(join(directory, part)),
      );
      if (found === undefined) continue;
      return `${name} has its own working directory, ${other}, which contains ${JSON.stringify(found)}. In ${language}, ` +
        `relative paths start at ${directory}: use ${JSON.stringify(join(other, path))}`;
    }
  }
  return undefined;
};

/**
 * @param {Language} language
 * @param {string} directory the working directory of `language`
 * @param {string} text names the missing paths
 */
const hint = (language, directory, text) => {
  try {
    return findHint(language, directory, text);
  } catch {
    // The code has replaced a built-in.
    return undefined;
  }
};
exports.hint = hint;

/** @param {unknown} thrown */
exports.hintForError = (thrown) => {
  const { code, path, message } = Object(thrown);
  if (code === "ENOENT" && typeof path === "string") return hint("JavaScript", cwd(), `'${path}'`);
  const isModuleMissing = (code === "MODULE_NOT_FOUND" || code === "ERR_MODULE_NOT_FOUND") && typeof message === "string";
  return isModuleMissing ? hint("JavaScript", cwd(), /'[^']+'/.exec(message)?.[0] ?? "") : undefined;
};

/** @param {string} output the end of a failed script's output */
exports.hintForOutput = (output) => {
  const lines = output.replaceAll("can't", "cannot").match(MISSING_FILE_LINE);
  return lines === null ? undefined : hint("the shell", shellDirectory, lines.join("\n"));
};
