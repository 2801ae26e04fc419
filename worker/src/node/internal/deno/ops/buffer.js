// The ops behind `Buffer`.

const { encodings, isUtf8 } = require("internal:buffer_text");
const { compareBytes, isAscii } = host;

/** The encodings of `op_node_encoding_slice`, by their number. */
const SLICE_ENCODINGS = [encodings.utf8, encodings.latin1, encodings.ascii, encodings.utf16le];
/** Above this size, V8 encodes base64. It is slower to call than the host, but needs no temporary copy. */
const HOST_BASE64_BYTES_MAX = 4096;
const toBase64 = internal.primordials.uncurryThis(/** @type {any} */ (Uint8Array.prototype).toBase64);

/**
 * Returns a plain view of a range of bytes.
 * @param {ArrayBufferView} view
 */
const bytesOf = (view, start = 0, end = view.byteLength) =>
  new Uint8Array(view.buffer, view.byteOffset + start, end - start);

/**
 * @param {Uint8Array} buffer
 * @param {number | undefined} start
 * @param {number | undefined} end
 * @param {number} encoding
 */
function op_node_encoding_slice(buffer, start, end, encoding) {
  const { length } = buffer;
  start = start === undefined ? 0 : Math.trunc(start) || 0;
  end = end === undefined ? length : Math.trunc(end) || 0;
  if (start < 0 || end < 0 || start > length || end > length) {
    throw new (require("internal:errors").codes.ERR_BUFFER_OUT_OF_BOUNDS)();
  }
  if (end <= start) return "";
  return SLICE_ENCODINGS[encoding].read(buffer, start, end);
}

/**
 * Converts between encodings. A character that the target lacks becomes a question mark.
 * @param {Uint8Array} source
 * @param {string} from
 * @param {string} to
 */
function op_transcode(source, from, to) {
  const isSupported = (/** @type {string} */ name) => SLICE_ENCODINGS.includes(encodings[name]);
  // The caller recognises this message.
  if (!isSupported(from) || !isSupported(to)) throw new Error("Unable to transcode Buffer");
  let text = encodings[from].read(source);
  if (to === "ascii") text = text.replace(/[^\0-\x7f]/gu, "?");
  if (to === "latin1") text = text.replace(/[^\0-\xff]/gu, "?");
  const bytes = new Uint8Array(encodings[to].length(text));
  encodings[to].write(bytes, text);
  return bytes;
}

/** @param {string} name */
const encodeAs = (name) => (/** @type {Uint8Array} */ buffer, /** @type {number} */ start, /** @type {number} */ length) =>
  length <= HOST_BASE64_BYTES_MAX
    ? encodings[name].read(buffer, +start, +start + length)
    : toBase64(bytesOf(buffer, start, start + length), { alphabet: name, omitPadding: name === "base64url" });

/** @type {(text: string, target: Uint8Array, offset: number) => number} */
const decodeBase64Into = (text, target, offset) => encodings.base64.write(target, text, +offset);

module.exports = {
  op_base64_decode_into: decodeBase64Into,
  op_base64_encode_from_buffer: encodeAs("base64"),
  op_base64url_decode(/** @type {string} */ text) {
    const bytes = new Uint8Array(encodings.base64.length(text));
    return bytes.subarray(0, encodings.base64.write(bytes, text));
  },
  op_base64url_decode_into: decodeBase64Into,
  op_base64url_encode_from_buffer: encodeAs("base64url"),
  op_is_ascii: isAscii,
  op_is_utf8: (/** @type {ArrayBufferView} */ view) => isUtf8(bytesOf(view)),
  // Only the pool is marked, and `buffer.js` keeps it out of use.
  op_mark_as_untransferable() {},
  op_node_buffer_compare: compareBytes,
  /** @type {(a: Uint8Array, b: Uint8Array, aStart: number, bStart: number, aEnd: number, bEnd: number) => number} */
  op_node_buffer_compare_offset: (a, b, aStart, bStart, aEnd, bEnd) =>
    compareBytes(bytesOf(a, aStart, aEnd), bytesOf(b, bStart, bEnd)),
  op_node_encoding_slice,
  op_transcode,
};
