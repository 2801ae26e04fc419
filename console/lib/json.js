// Parses JSON without rounding large integers, so that an approver sees the id that will be sent.

/** TypeScript does not declare the functions for raw JSON yet. */
const json = /** @type {any} */ (JSON);
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @param {string} literal */
function isLargeInteger(literal) {
  return /^-?[1-9]\d*$/.test(literal) && !Number.isSafeInteger(Number(literal));
}

/**
 * An integer beyond 2^53 becomes a raw JSON value, which `JSON.stringify` writes back exactly. In a browser without
 * `JSON.rawJSON`, it becomes a string of digits.
 * @param {string} text
 * @returns {Json}
 */
export function parseJson(text) {
  if (!/(?<![\w".])\d{16}/.test(text)) return JSON.parse(text);
  if (!json.rawJSON) return JSON.parse(text.replace(STRING_OR_NUMBER, (token) => (isLargeInteger(token) ? `"${token}"` : token)));
  /** @type {(key: string, value: Json, context: { source: string }) => Json} */
  const revive = (_key, value, { source }) => (typeof value === "number" && isLargeInteger(source) ? json.rawJSON(source) : value);
  return json.parse(text, revive);
}

/** @param {string} text The value of a number field. @returns {Json} */
export function parseNumber(text) {
  return isLargeInteger(text) ? parseJson(text) : Number(text);
}

/** @param {unknown} value */
export function isRawNumber(value) {
  return json.isRawJSON?.(value) === true;
}

/** @param {Json} value A primitive or a raw number. @returns {string} */
export function primitiveText(value) {
  return isRawNumber(value) ? value.rawJSON : String(value ?? "");
}
