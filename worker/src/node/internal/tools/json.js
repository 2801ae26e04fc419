// Converts between values and the JSON of tool calls, without losing digits or contents.

const { JSONParse, JSONStringify, Map, Number, Set, TypeError } = internal.primordials;
const { rawJSON, isRawJSON } = /** @type {JSON & { rawJSON(text: string): object, isRawJSON(value: unknown): boolean }} */ (JSON);

/** Objects of these classes are written in full. */
const PLAIN_CLASSES = ["Object", "Array", "Number", "String", "Boolean"];

/** @param {string} json @param {number} start the position of an opening quote @returns {number} */
const stringEnd = (json, start) => {
  let position = start + 1;
  while (json[position] !== '"') position += json[position] === "\\" ? 2 : 1;
  return position + 1;
};

/**
 * Parses JSON. An integer literal that a number cannot safely hold becomes a string of its digits. A reviver would
 * overflow the stack on deep nesting, so the literals are quoted in the text.
 * @param {string} json
 * @returns {any}
 */
exports.parse = (json) => {
  const value = JSONParse(json);
  if (!/\d{16}/.test(json)) return value;
  const tokens = /"|-?\d[\d.eE+-]*/g;
  let quoted = "";
  let copied = 0;
  for (let match = tokens.exec(json); match !== null; match = tokens.exec(json)) {
    const [token] = match;
    if (token === '"') {
      tokens.lastIndex = stringEnd(json, match.index);
    } else if (!/[.eE]/.test(token) && !Number.isSafeInteger(Number(token))) {
      quoted += `${json.slice(copied, match.index)}"${token}"`;
      copied = tokens.lastIndex;
    }
  }
  return copied === 0 ? value : JSONParse(quoted + json.slice(copied));
};

/**
 * Parses JSON into a value that `JSON.stringify` writes with the same numbers.
 * @param {string} json
 * @returns {any}
 */
exports.parseVerbatim = (json) =>
  JSONParse(
    json,
    /** @param {string} _key @param {unknown} value @param {{ source: string }} [context] */
    (_key, value, context) => (typeof value === "number" && context !== undefined ? rawJSON(context.source) : value),
  );

/** @param {unknown} value @returns {string | undefined} what the value is, if JSON would lose its contents */
const describeLoss = (value) => {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : `${value}`;
  if (typeof value === "function" || typeof value === "symbol") return `a ${typeof value}`;
  if (typeof value !== "object" || value === null) return undefined;
  const className = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (PLAIN_CLASSES.includes(className)) return undefined;
  return className === "Error" || Object.keys(value).length === 0 ? `an object of the class ${className}` : undefined;
};

/**
 * Writes a call's arguments. Throws for a value that JSON would replace with `null` or `{}`, or would omit.
 * @param {string} tool
 * @param {unknown} values
 * @returns {{ json: string, hasLiterals: boolean }} `hasLiterals` is set by a BigInt or a raw JSON value
 */
exports.stringify = (tool, values) => {
  let hasLiterals = false;
  /** @this {object} @param {string} key @param {any} value @returns {unknown} */
  function replace(key, value) {
    /** @param {string} what @param {string} remedy */
    const refusal = (what, remedy) => new TypeError(`${tool}: the argument "${key}" is ${what}, which JSON cannot hold; ${remedy}`);
    if (typeof value === "string") return value.toWellFormed();
    if (typeof value === "bigint" || isRawJSON(value)) {
      hasLiterals = true;
      return typeof value === "bigint" ? rawJSON(`${value}`) : value;
    }
    if (value instanceof Set) return [...value];
    if (value instanceof Map) {
      if ([...value.keys()].every((name) => typeof name === "string")) return Object.fromEntries(value);
      throw refusal("a Map with keys other than strings", "convert it to an object or an array");
    }
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof Blob) {
      throw refusal("binary data", "encode it, for example as base64");
    }
    const loss = value === null && Reflect.get(this, key) instanceof Date ? "an invalid Date" : describeLoss(value);
    if (loss !== undefined) throw refusal(loss, value instanceof Promise ? "await it" : "convert it or omit it");
    return value;
  }
  const json = JSONStringify(values, replace) ?? "null";
  return { json, hasLiterals };
};
