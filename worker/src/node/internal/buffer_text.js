// The encodings of `Buffer`.

const { decode, readText, utf8Length, writeText } = host;

/**
 * @typedef {object} Encoding
 * @property {number} id the number by which the host knows it (`host/buffer_text.rs`)
 * @property {(text: string) => number} length an upper bound, because invalid digits produce no bytes
 * @property {(bytes: Uint8Array, start?: number, end?: number) => string} read
 * @property {(bytes: Uint8Array, text: string, start?: number, end?: number) => number} write returns the bytes written
 */

/** The longest string that V8 can create. */
const STRING_MAX_LENGTH = 0x1fffffe8;

/** @returns {never} */
function throwTooLong() {
  const error = new Error(`Cannot create a string longer than 0x${STRING_MAX_LENGTH.toString(16)} characters`);
  throw Object.assign(error, { code: "ERR_STRING_TOO_LONG" });
}

/** @type {(id: number, length: Encoding["length"]) => Encoding} */
const encoding = (id, length) => ({
  id,
  length,
  read: (bytes, start, end) => readText(id, bytes, start, end) ?? throwTooLong(),
  write: (bytes, text, start, end) => writeText(id, bytes, text, start, end),
});

/** @param {string} text */
function base64Length(text) {
  let { length } = text;
  if (text[length - 1] === "=") length--;
  if (length > 1 && text[length - 1] === "=") length--;
  return Math.floor((length * 3) / 4);
}

const hex = encoding(4, (text) => text.length >>> 1);

/** A secret's placeholder would become an empty key, which nothing could recognise later. @type {Encoding["write"]} */
function writeHex(bytes, text, start, end) {
  const written = hex.write(bytes, text, start, end);
  if (written === 0) internal.secretRules()?.refuseAsHex(text);
  return written;
}

/** @type {Record<string, Encoding>} */
const encodings = Object.setPrototypeOf({
  utf8: encoding(0, utf8Length),
  latin1: encoding(1, (text) => text.length),
  ascii: encoding(2, (text) => text.length),
  utf16le: encoding(3, (text) => 2 * text.length),
  hex: { ...hex, write: writeHex },
  base64: encoding(5, base64Length),
  base64url: encoding(6, base64Length),
}, null);

/** @param {Uint8Array} bytes */
const isUtf8 = (bytes) => decode("utf-8", bytes, true, true) !== undefined;

module.exports = { encodings, isUtf8 };
