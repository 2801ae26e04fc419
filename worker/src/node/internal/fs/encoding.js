// Converts paths to the UTF-8 names of the workspace, without letting two names lead to one file.

const { Buffer, isUtf8 } = require("node:buffer");
const { posix } = require("node:path");
const { cwd } = require("internal:cwd");
const { errorOf } = require("internal:fs/errors");
const { EILSEQ, because } = require("internal:workspace/failures");
const { NAME, find } = require("internal:workspace/paths");

const SPELLINGS_MAX = 10_000;
const NOT_UTF8 = because(EILSEQ, "a file name must be valid UTF-8");
const TAKEN = because(EILSEQ, "half of a surrogate pair becomes U+FFFD, and another file already has the resulting name");
const ENCODING_WARNING = "a path was refused because it is not valid UTF-8; decode names with their real encoding, as in "
  + 'new TextDecoder("gbk").decode(name) or Python\'s tarfile.open(path, encoding="gbk")';
const SURROGATE_WARNING = "a file name has half of a surrogate pair, which became U+FFFD; cut names between characters";

/** By absolute path, the name with a lone surrogate that last led there. @type {Map<string, string>} */
const spellings = new Map();

/** @param {string} path @returns {boolean} */
const exists = (path) => {
  try {
    return find(path, NAME).node !== undefined;
  } catch {
    // The caller's own lookup reports what is wrong with the path.
    return false;
  }
};

/** @param {Uint8Array} bytes @returns {string} */
exports.decodePath = (bytes) => {
  const path = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
  if (!path.includes("\ufffd") || isUtf8(bytes)) return path;
  host.warn(ENCODING_WARNING);
  throw errorOf(NOT_UTF8, "open", path);
};

/**
 * Replaces lone surrogates as Node.js does, but fails if the result names a file that was reached by another name.
 * @param {string} path
 * @returns {string}
 */
exports.toWellFormedPath = (path) => {
  if (path.isWellFormed()) return path;
  let reached = path.startsWith("/") ? "/" : cwd();
  for (const name of path.split("/")) {
    reached = posix.join(reached, name.toWellFormed());
    if (name.isWellFormed()) continue;
    if ((spellings.get(reached) ?? name) !== name && exists(reached)) throw errorOf(TAKEN, "open", path);
    if (spellings.size < SPELLINGS_MAX || spellings.has(reached)) spellings.set(reached, name);
  }
  host.warn(SURROGATE_WARNING);
  return path.toWellFormed();
};
