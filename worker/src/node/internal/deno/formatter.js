// The formatter behind `util.inspect`. It is Deno's, so this module adds what Node does differently to
// numbers and strings, which pass through the `stylize` callback.

const formatter = require("internal:deno/loader").loadOriginal("ext:deno_web/01_console.js", {
  // The file applies this getter only to an ArrayBuffer, for which the real one throws.
  TypedArrayPrototypeGetByteLength: (/** @type {ArrayBuffer} */ buffer) => buffer.byteLength,
  // A subclass of RegExp misses V8's fast paths.
  SafeRegExp: internal.primordials.RegExp,
});

/** An escape sequence or a lone surrogate. */
const SPECIAL = /\\(?:x[0-9a-f]{2}|.)|[\ud800-\udfff]/gsu;

/**
 * Writes `\xNN` in upper case and escapes lone surrogates, in a quoted string.
 * @param {string} text
 */
function escapeLikeNode(text) {
  if (!text.includes("\\x") && text.isWellFormed()) return text;
  return text.replace(SPECIAL, (match) => {
    if (match[0] !== "\\") return `\\u${match.charCodeAt(0).toString(16)}`;
    return match[1] === "x" ? `\\x${match.slice(2).toUpperCase()}` : match;
  });
}

/**
 * Separates a number's digits into groups of three, counted from the decimal point.
 * @param {string} text
 */
function groupDigits(text) {
  const [, whole, fraction, suffix] = /^(-?\d+)(\.\d+)?(n?)$/.exec(text) ?? [];
  if (whole === undefined) return text;
  return whole.replace(/\B(?=(?:\d{3})+$)/g, "_") + (fraction ?? "").replace(/\d{3}(?=\d)/g, "$&_") + suffix;
}

/** @typedef {(text: string, style: string) => string} Stylize */

/**
 * @param {Stylize} stylize
 * @param {boolean} groupsDigits
 * @returns {Stylize}
 */
const adapt = (stylize, groupsDigits) => (text, style) => {
  if (style === "string") return stylize(escapeLikeNode(text), style);
  return stylize(groupsDigits && (style === "number" || style === "bigint") ? groupDigits(text) : text, style);
};

module.exports = {
  ...formatter,
  /** @type {(stylize: Stylize, value: bigint, groupsDigits: boolean) => string} */
  formatBigInt: (stylize, value, groupsDigits) => formatter.formatBigInt(adapt(stylize, groupsDigits), value),
  /** @type {(stylize: Stylize, value: number, groupsDigits: boolean) => string} */
  formatNumber: (stylize, value, groupsDigits) => formatter.formatNumber(adapt(stylize, groupsDigits), value),
  /** @type {(context: { stylize: Stylize, numericSeparator: boolean }, value: unknown, depth: number) => string} */
  formatValue(context, value, depth) {
    context.stylize = adapt(context.stylize, context.numericSeparator);
    return formatter.formatValue(context, value, depth);
  },
};
