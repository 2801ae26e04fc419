// Converts between values and the JSON of tool calls, without losing digits or contents.

const { JSONParse, Number } = internal.primordials;
const { rawJSON } = /** @type {JSON & { rawJSON(text: string): object }} */ (JSON);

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

/**
 * Writes a call's arguments. Throws for a value that JSON would replace with `null` or `{}`, or would omit.
 * @param {string} tool
 * @param {unknown} values
 * @returns {{ json: string, hasLiterals: boolean }} `hasLiterals` is set by a BigInt or a raw JSON value
 */
exports.stringify = (tool, values) => {
  const { json, hasLiterals } = internal.exactJson(values, ({ key }) => `${tool}: the argument "${key}"`);
  return { json: json ?? "null", hasLiterals };
};
