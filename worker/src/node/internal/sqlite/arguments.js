// What callers give to `node:sqlite`, checked. Node words these errors otherwise than those of its other modules.

const { decodePath, toWellFormedPath } = require("internal:fs/encoding");
const { coded } = require("internal:fs/errors");
const { isInt32 } = require("internal:validators");
const { isUint8Array } = require("util/types");

/** @param {string} name @param {string} kind */
const wrongType = (name, kind) => coded(TypeError, "ERR_INVALID_ARG_TYPE", `The "${name}" argument must be ${kind}.`);
exports.wrongType = wrongType;

/** @param {string} message */
exports.wrongState = (message) => coded(Error, "ERR_INVALID_STATE", message);

/** @typedef {(value: unknown, name: string) => any} Check gives the value that it lets pass */

/** @param {string} kind @param {(value: unknown) => boolean} is @returns {Check} */
const check = (kind, is) => (value, name) => {
  if (!is(value)) throw wrongType(name, kind);
  return value;
};
exports.toBoolean = check("a boolean", (value) => typeof value === "boolean");
exports.toBytes = check("a Uint8Array", isUint8Array);
exports.toFunction = check("a function", (value) => typeof value === "function");
exports.toInteger = check("an integer", isInt32);
exports.toObject = check("an object", (value) => Object(value) === value);
exports.toText = check("a string", (value) => typeof value === "string");

/** @param {unknown} options @returns {(name: string, check: Check, otherwise?: any) => any} what reads one of them */
exports.optionsOf = (options = {}) => {
  exports.toObject(options, "options");
  return (name, checked, otherwise) => {
    const value = options[name];
    return value === undefined ? otherwise : checked(value, `options.${name}`);
  };
};

/** A URL stays one: SQLite reads its query. @param {unknown} value @returns {string} */
exports.toLocation = (value) => {
  const href = value?.href;
  const path = isUint8Array(value) ? decodePath(value) : (href ?? value);
  if (typeof path !== "string" || path.includes("\0")) {
    throw wrongType("path", "a string, Uint8Array, or URL without null bytes");
  }
  if (path === href && !href.startsWith("file:")) {
    throw coded(TypeError, "ERR_INVALID_URL_SCHEME", "The URL must be of scheme file:");
  }
  return toWellFormedPath(path);
};

/** The first argument of constructors that only a database may call. */
const OWN = Symbol("own");
exports.OWN = OWN;

/** @param {unknown} mark */
exports.checkOwn = (mark) => {
  if (mark !== OWN) throw coded(Error, "ERR_ILLEGAL_CONSTRUCTOR", "Illegal constructor");
};
