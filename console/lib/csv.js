/**
 * Parses CSV (RFC 4180) and stops after `rowsMax` rows. An unclosed quote extends to the end of the text.
 * @param {string} text
 * @param {string} separator
 * @param {number} rowsMax
 */
export function parseCsv(text, separator, rowsMax) {
  /** @type {string[][]} */
  const rows = [];
  /** @type {string[]} */
  let row = [];
  let field = "";
  let isQuoted = false;
  for (let at = 0; at < text.length && rows.length < rowsMax; at++) {
    const char = text[at];
    if (isQuoted) {
      if (char !== '"') field += char;
      else if (text[at + 1] === '"') field += text[++at];
      else isQuoted = false;
    } else if (char === '"' && field === "") {
      isQuoted = true;
    } else if (char === separator || char === "\n") {
      row.push(field);
      field = "";
      if (char === "\n") {
        rows.push(row);
        row = [];
      }
    } else if (char !== "\r") {
      field += char;
    }
  }
  if (field !== "" || row.length) rows.push([...row, field]);
  return rows;
}
