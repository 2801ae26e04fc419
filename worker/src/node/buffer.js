// `node:buffer` without the pool. Pooled buffers expose each other's bytes through `buffer.buffer`, and one small buffer
// would keep a whole pool in a session's image.

const buffer = require("ext:deno_node/internal/buffer.mjs");
const { encodings } = require("internal:buffer_text");
const { normalizeEncoding } = require("internal:util");

require("internal:buffer_methods");

const { Buffer, FastBuffer } = buffer;
const { allocUnsafeSlow, from: pooledFrom } = Buffer;
/** The property that the crate sets on a pool. */
const POOL_MARK = Symbol.for("nodejs.worker_threads.untransferable");

/**
 * @param {string} text
 * @param {unknown} encoding
 */
function fromString(text, encoding) {
  const codec = typeof encoding === "string" ? (encodings[encoding] ?? encodings[normalizeEncoding(encoding)]) : encodings.utf8;
  // The crate throws the error for an unknown encoding.
  if (codec === undefined) return pooledFrom(text, encoding);
  const bytes = new FastBuffer(codec.length(text));
  const written = codec.write(bytes, text);
  return written === bytes.length ? bytes : new FastBuffer(bytes.subarray(0, written));
}

/** @type {(value: unknown, encodingOrOffset?: unknown, length?: unknown) => Uint8Array} */
Buffer.from = function from(value, encodingOrOffset, length) {
  if (typeof value === "string") return fromString(value, encodingOrOffset);
  const bytes = pooledFrom(value, encodingOrOffset, length);
  // An object may have converted to a string.
  return bytes.buffer[POOL_MARK] === true && bytes.buffer !== value ? new FastBuffer(bytes) : bytes;
};

/** @param {number} size */
Buffer.allocUnsafe = function allocUnsafe(size) {
  return allocUnsafeSlow(size);
};

module.exports = buffer.default;
