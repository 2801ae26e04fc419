// Parses JSON without rounding large integers or reordering keys, so that a reader sees what the API has sent.

/** TypeScript does not declare the functions for raw JSON yet. */
const json = /** @type {any} */ (JSON);
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const STRING_AND_COLON = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?/g;

/** @param {string} literal */
function isLargeInteger(literal) {
  return /^-?[1-9]\d*$/.test(literal) && !Number.isSafeInteger(Number(literal));
}

/**
 * Like `Object.fromEntries`, but keys such as `"2025"` keep their places. An ordinary object lists them first, sorted.
 * @param {[string, Json][]} entries
 * @returns {Record<string, Json>}
 */
export function orderedRecord(entries) {
  const record = Object.fromEntries(entries);
  const keys = entries.map(([key]) => key);
  if (Object.keys(record).every((key, index) => key === keys[index])) return record;
  return new Proxy(record, { ownKeys: () => [...new Set([...keys, ...Reflect.ownKeys(record)])] });
}

/**
 * An integer beyond 2^53 becomes a raw JSON value, which `JSON.stringify` writes back exactly. In a browser without
 * `JSON.rawJSON`, it becomes a string of digits. Objects keep the order of their keys.
 * @param {string} text
 * @returns {Json}
 */
export function parseJson(text) {
  const hasNumericKey = /"\d+"\s*:/.test(text);
  if (!hasNumericKey && !/(?<![\w".])\d{16}/.test(text)) return JSON.parse(text);
  // With a prefix, no key is an integer while the text is parsed.
  let marked = text.replace(STRING_AND_COLON, (token, colon) => (colon ? `"_${token.slice(1)}` : token));
  if (!json.rawJSON) marked = marked.replace(STRING_OR_NUMBER, (token) => (isLargeInteger(token) ? `"${token}"` : token));
  /** @type {(key: string, value: Json, context?: { source: string }) => Json} */
  const revive = (_key, value, context) => {
    if (typeof value === "number" && context && isLargeInteger(context.source)) return json.rawJSON(context.source);
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    return orderedRecord(Object.entries(value).map(([key, item]) => [key.slice(1), item]));
  };
  return json.parse(marked, revive);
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
