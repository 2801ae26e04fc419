// What callers give to the functions of `fs`, checked and brought into one form.

const { Buffer } = require("buffer");
const { posix } = require("path");
const { cwd } = require("internal:cwd");
const { ERR_INVALID_ARG_TYPE, ERR_INVALID_ARG_VALUE, ERR_OUT_OF_RANGE } = require("internal:errors").codes;
const { constants } = require("internal:fs/constants");
const { decodePath, toWellFormedPath } = require("internal:fs/encoding");
const { coded } = require("internal:fs/errors");
const { umask } = require("internal:process/umask");
const {
  isInt32, parseFileMode, validateAbortSignal, validateBoolean, validateBuffer, validateFunction, validateInt32,
  validateInteger, validateObject,
} = require("internal:validators");

const { O_APPEND, O_CREAT, O_EXCL, O_RDONLY, O_RDWR, O_SYNC, O_TRUNC, O_WRONLY } = constants;

const PERMISSIONS = 0o7777;

const FLAGS = {
  __proto__: null,
  r: O_RDONLY, "r+": O_RDWR, rs: O_RDONLY | O_SYNC, "rs+": O_RDWR | O_SYNC,
  w: O_TRUNC | O_CREAT | O_WRONLY, "w+": O_TRUNC | O_CREAT | O_RDWR,
  wx: O_TRUNC | O_CREAT | O_WRONLY | O_EXCL, "wx+": O_TRUNC | O_CREAT | O_RDWR | O_EXCL,
  a: O_APPEND | O_CREAT | O_WRONLY, "a+": O_APPEND | O_CREAT | O_RDWR,
  ax: O_APPEND | O_CREAT | O_WRONLY | O_EXCL, "ax+": O_APPEND | O_CREAT | O_RDWR | O_EXCL,
  as: O_APPEND | O_CREAT | O_WRONLY | O_SYNC, "as+": O_APPEND | O_CREAT | O_RDWR | O_SYNC,
};
for (const letters of ["rs", "wx", "ax", "as"]) {
  const turned = letters[1] + letters[0];
  FLAGS[turned] = FLAGS[letters];
  FLAGS[`${turned}+`] = FLAGS[`${letters}+`];
}

/** Gives a value that a check has let pass. */
const checked = (check) => (value, name, ...limits) => {
  check(value, name, ...limits);
  return value;
};
exports.toBoolean = checked(validateBoolean);
exports.toFunction = checked(validateFunction);
exports.toInteger = checked(validateInteger);
exports.toObject = checked(validateObject);

const ID_MAX = 2 ** 32 - 1;
exports.ID_MAX = ID_MAX;
/** A user or group id; -1 leaves it unchanged. */
exports.toId = (value, name) => exports.toInteger(value, name, -1, ID_MAX);

/** The text of a path. @param {unknown} value a string, a Buffer or a URL */
exports.toPath = (value, name = "path") => {
  let path = value;
  if (typeof path === "object" && path !== null && path.href && path.protocol && path.auth === undefined) {
    path = require("url").fileURLToPath(path);
  }
  if (path instanceof Uint8Array) {
    path = decodePath(path);
  } else if (typeof path !== "string") {
    throw new ERR_INVALID_ARG_TYPE(name, ["string", "Buffer", "URL"], value);
  }
  if (path.includes("\0")) {
    throw new ERR_INVALID_ARG_VALUE(name, value, "must be a string, Uint8Array, or URL without null bytes");
  }
  return toWellFormedPath(path);
};

/** @param {string} path */
exports.toAbsolute = (path) => posix.resolve(cwd(), path);

exports.isDescriptor = isInt32;

/** @param {unknown} value */
exports.toDescriptor = (value, name = "fd") => {
  validateInt32(value, name, 0);
  return value;
};

/** @param {unknown} value */
exports.toFlags = (value, name = "flags") => {
  if (typeof value === "number") validateInt32(value, name);
  if (typeof value === "number") return value;
  if (value === null || value === undefined) return O_RDONLY;
  const flags = typeof value === "string" ? FLAGS[value] : undefined;
  if (flags === undefined) throw new ERR_INVALID_ARG_VALUE("flags", value);
  return flags;
};

/** @param {unknown} value @param {number} [standard] */
exports.toMode = (value, standard) => parseFileMode(value, "mode", standard);

/** The mode for what is made. @param {unknown} value @param {number} standard */
exports.toNewMode = (value, standard) => parseFileMode(value, "mode", standard) & PERMISSIONS & ~umask();

/** A mode that is a set of three bits; calls that take one word their errors in their own way. @param {unknown} mode */
exports.toBits = (mode) => {
  if (mode === undefined || mode === null) return 0;
  if (!Number.isInteger(mode)) throw coded(TypeError, "ERR_INVALID_ARG_TYPE", "mode must be int32 or null/undefined");
  if (mode < 0 || mode > 7) throw coded(RangeError, "ERR_OUT_OF_RANGE", "mode is out of range: >= 0 && <= 7");
  return mode;
};

/** Options that can also be the name of an encoding. @param {unknown} value */
exports.toOptions = (value, standard = {}) => {
  if (value === null || value === undefined || typeof value === "function") return standard;
  const options = typeof value === "string" ? { ...standard, encoding: value } : value;
  if (typeof options !== "object") throw new ERR_INVALID_ARG_TYPE("options", ["string", "Object"], value);
  const { encoding, signal } = options;
  if (encoding && encoding !== "buffer" && !Buffer.isEncoding(encoding)) {
    throw new ERR_INVALID_ARG_VALUE("encoding", encoding, "is invalid encoding");
  }
  validateAbortSignal(signal, "options.signal");
  return options;
};

/** The bytes of a view. @param {unknown} value @returns {Uint8Array} */
const toBytes = (value, name = "buffer") => {
  validateBuffer(value, name);
  return value instanceof Uint8Array ? value : new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
};
exports.toBytes = toBytes;

/** @param {unknown} value @returns {Uint8Array[]} */
exports.toAllBytes = (value) => {
  if (!Array.isArray(value) || !value.every(ArrayBuffer.isView)) {
    throw new ERR_INVALID_ARG_TYPE("buffers", "ArrayBufferView[]", value);
  }
  return value.map((view) => toBytes(view));
};

/** What is to be written: a text in an encoding, or bytes. @param {unknown} value @returns {Uint8Array} */
exports.toData = (value, encoding, name = "data") => {
  if (typeof value === "string") return Buffer.from(value, encoding || "utf8");
  if (ArrayBuffer.isView(value)) return toBytes(value);
  throw new ERR_INVALID_ARG_TYPE(name, ["string", "Buffer", "TypedArray", "DataView"], value);
};

/** A name or path in the encoding that the caller wants. @param {string} text */
exports.inEncoding = (text, encoding) => {
  if (!encoding || encoding === "utf8" || encoding === "utf-8") return text;
  const bytes = Buffer.from(text);
  return encoding === "buffer" ? bytes : bytes.toString(encoding);
};

/** Milliseconds since 1970 of a Date, or of seconds as a number or a string. @param {unknown} value */
exports.toTimeMs = (value, name = "time") => {
  const seconds = typeof value === "string" && value.trim() !== "" ? Number(value) : value;
  if (Number.isFinite(seconds)) return seconds < 0 ? Date.now() : seconds * 1000;
  if (value instanceof Date) return value.getTime();
  throw new ERR_INVALID_ARG_TYPE(name, ["Date", "Time in seconds"], value);
};

/** Reads and writes without a position go on where the last one ended. @returns {number | null} */
exports.toPosition = (value) => {
  if (value === null || value === undefined || value === -1 || value === -1n) return null;
  if (typeof value === "bigint") {
    if (value < -(2n ** 63n) || value >= 2n ** 63n) {
      throw new ERR_OUT_OF_RANGE("position", `>= ${-(2n ** 63n)} && <= ${2n ** 63n - 1n}`, value);
    }
    return Number(value);
  }
  if (typeof value !== "number") throw new ERR_INVALID_ARG_TYPE("position", ["integer", "bigint"], value);
  validateInteger(value, "position", -1);
  return value;
};

/** @param {unknown} type */
exports.checkLinkType = (type) => {
  if (["dir", "file", "junction", null, undefined].includes(type)) return;
  throw new ERR_INVALID_ARG_VALUE("type", type, "must be one of: 'dir', 'file', 'junction', null, undefined");
};
