// Methods of `Buffer.prototype` that replace or wrap the crate's, where those are slow or differ from Node's.

const { Buffer, boundsError } = require("ext:deno_node/internal/buffer.mjs");
const { encodings } = require("internal:buffer_text");
const { codes } = require("internal:errors");
const { validateNumber } = require("internal:validators");
const { TypedArrayPrototypeGetToStringTag, TypedArrayPrototypeIndexOf } = internal.primordials;
const { compareBytes, copyBytes, findBytes } = host;

const { prototype } = Buffer;
const { compare, copy, fill, includes, indexOf, toString: crateToString, write: crateWrite } = prototype;
const fillBytes = Uint8Array.prototype.fill;

/**
 * Replaces a method, and gives the replacement its name.
 * @param {string} name
 * @param {(this: Uint8Array, ...args: any[]) => unknown} method
 */
function override(name, method) {
  prototype[name] = Object.defineProperty(method, "name", { value: name });
}

// These write in place and only whole characters. The crate encodes into a copy, and takes a length of 0 for no limit.
for (const [name, encoding] of Object.entries({ ascii: "ascii", latin1: "latin1", ucs2: "utf16le", utf8: "utf8" })) {
  const { write } = encodings[encoding];
  override(`${name}Write`, function (text, offset = 0, limit) {
    const length = limit ?? this.length - offset;
    if (typeof text !== "string") throw new codes.ERR_INVALID_ARG_TYPE("argument", "string", text);
    if (offset < 0 || offset > this.length) throw new codes.ERR_BUFFER_OUT_OF_BOUNDS("offset");
    const room = this.length - offset;
    if (length < 0 || (length > room && name !== "ucs2")) throw new codes.ERR_BUFFER_OUT_OF_BOUNDS("length");
    return write(this, text, +offset, +offset + +length);
  });
}

// The crate rounds the offset before it validates it.
for (const name of ["readBigInt64BE", "readBigInt64LE", "readBigUInt64BE", "readBigUInt64LE"]) {
  const read = prototype[name];
  override(name, function (offset = 0) {
    validateNumber(offset, "offset");
    if (this[offset] === undefined) boundsError(offset, this.length - 8);
    return read.call(this, offset);
  });
  prototype[name.replace("UInt", "Uint")] = prototype[name];
}

for (const bits of [16, 32, 64]) {
  const swap = prototype[`swap${bits}`];
  override(`swap${bits}`, function () {
    if (this.length % (bits / 8) !== 0) throw new codes.ERR_INVALID_BUFFER_SIZE(`${bits}-bits`);
    return swap.call(this);
  });
}

// The following methods handle the usual arguments directly, and leave conversions and errors to the crate.

/** @param {unknown} value */
const isBytes = (value) => TypedArrayPrototypeGetToStringTag(value) === "Uint8Array";

/** @param {unknown} value @param {number} max */
const isOptionalIndex = (value, max) => value === undefined || (typeof value === "number" && value >>> 0 === value && value <= max);

override("toString", function (encoding, start, end) {
  const isUtf8 = encoding === undefined || encoding === "utf8" || encoding === "utf-8";
  if (isUtf8 && start === undefined && end === undefined && isBytes(this)) return encodings.utf8.read(this);
  return crateToString.call(this, encoding, start, end);
});
prototype.toLocaleString = prototype.toString;

override("write", function (text, offset, length, encoding) {
  const isUsual = typeof text === "string" && length === undefined && encoding === undefined;
  if (isUsual && isBytes(this) && isOptionalIndex(offset, this.length)) return encodings.utf8.write(this, text, offset);
  return crateWrite.call(this, text, offset, length, encoding);
});

override("compare", function (target, start, end, sourceStart, sourceEnd) {
  const isWhole = start === undefined && end === undefined && sourceStart === undefined && sourceEnd === undefined;
  if (isWhole && isBytes(this) && isBytes(target)) return compareBytes(this, target);
  return compare.call(this, target, start, end, sourceStart, sourceEnd);
});

override("copy", function (target, targetStart, sourceStart, sourceEnd) {
  const isUsual = isBytes(this) && isBytes(target) && isOptionalIndex(targetStart, target.length) &&
    isOptionalIndex(sourceStart, this.length) && isOptionalIndex(sourceEnd, this.length);
  if (isUsual) return copyBytes(this, target, targetStart, sourceStart, sourceEnd);
  // The crate returns a negative count if the range ends at 0 and starts later.
  return Math.max(0, copy.call(this, target, targetStart, sourceStart, sourceEnd));
});

/** @type {(bytes: Uint8Array, value: any, start: any, end: unknown, encoding: unknown) => number | undefined} */
function findDirectly(bytes, value, start, end, encoding) {
  if (end !== undefined || encoding !== undefined || !isBytes(bytes) || !isOptionalIndex(start, bytes.length - 1)) return undefined;
  if (typeof value === "number") return bytes.length === 0 ? -1 : TypedArrayPrototypeIndexOf(bytes, value & 0xff, start);
  return typeof value === "string" || isBytes(value) ? findBytes(bytes, value, start) : undefined;
}

override("indexOf", function (value, start, end, encoding) {
  return findDirectly(this, value, start, end, encoding) ?? indexOf.call(this, value, start, end, encoding);
});

override("includes", function (value, start, end, encoding) {
  const index = findDirectly(this, value, start, end, encoding);
  return index === undefined ? includes.call(this, value, start, end, encoding) : index !== -1;
});

override("fill", function (value, start, end, encoding) {
  // The crate fills byte by byte.
  if (typeof value === "number" && start === undefined && ArrayBuffer.isView(this)) return fillBytes.call(this, value);
  // It also takes the elements of other views for bytes, and rejects an empty encoding.
  const isView = ArrayBuffer.isView(value);
  const pattern = isView ? Buffer.from(value.buffer, value.byteOffset, value.byteLength) : value;
  return fill.call(this, pattern, start, end, encoding === null || encoding === "" ? undefined : encoding);
});
