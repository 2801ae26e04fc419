// Reads delimited text as spreadsheets export it. A library would replace only `parseCsv`. The console has no build step
// to include one, and parsing on the node would need a route, and a request for each change of the separator.

/** The usual separators. Where two fit equally well, the earlier one wins, because values often contain commas. */
export const SEPARATORS = new Map([
  ["\t", "Tab"],
  [";", "Semicolon"],
  ["|", "Vertical bar"],
  [",", "Comma"],
]);
/** The first line with which a file tells Excel its separator. */
const SEPARATOR_LINE = /^sep=(.)(?:\r\n?|\n)/i;
const SAMPLE_ROWS = 50;
const NUMBER = /^[-+]?[\d.]+$/;

/**
 * Parses CSV (RFC 4180) and stops after `rowsMax` rows. An unclosed quote extends to the end of the text.
 * @param {string} text
 * @param {string} separator With the empty string, each row is one field.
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
    } else if (char === '"' && (field === "" || field === " ")) {
      field = "";
      isQuoted = true;
    } else if (char === separator) {
      row.push(field);
      field = "";
    } else if (char === "\n" || char === "\r") {
      if (char === "\r" && text[at + 1] === "\n") at++;
      rows.push([...row, field]);
      row = [];
      field = "";
    } else {
      field += char;
    }
  }
  if (field !== "" || row.length) rows.push([...row, field]);
  return rows;
}

/** The number of a row's fields up to its last value. @param {string[]} row */
const extent = (row) => row.findLastIndex((field) => field.trim() !== "") + 1;

/**
 * The most frequent of some numbers, preferring the larger, and how often it occurs.
 * @param {number[]} numbers
 */
function mode(numbers) {
  const counted = [...new Set(numbers)].map((value) => ({ value, count: numbers.filter((number) => number === value).length }));
  return counted.sort((first, second) => second.count - first.count || second.value - first.value)[0] ?? { value: 0, count: 0 };
}

/**
 * The position of the column titles. The rows above them, such as a report's title, fill at most half of the columns.
 * @param {string[][]} rows
 */
function titlesIndex(rows) {
  const width = mode(rows.map(extent).filter(Boolean)).value;
  return Math.max(0, rows.findIndex((row) => 2 * extent(row) > width));
}

/**
 * The separator that splits the most rows into equally many fields, or the empty string for a single column.
 * @param {string} text
 */
function guessSeparator(text) {
  let best = { separator: "", count: 0 };
  for (const separator of SEPARATORS.keys()) {
    const rows = parseCsv(text, separator, SAMPLE_ROWS).filter(extent);
    const { count } = mode(rows.map((row) => row.length).filter((length) => length > 1));
    const start = titlesIndex(rows);
    // Numbers below a line without separators are one column with decimal commas. They are not titles.
    const splitsNumbers = start > 0 && rows[start].every((field) => NUMBER.test(field));
    if (count > best.count && rows[start].length > 1 && !splitsNumbers) best = { separator, count };
  }
  return best.separator;
}

/**
 * Splits a file into the lines above its table, its column titles and its rows. No value is left out, however uneven
 * the rows are.
 * @param {string} text
 * @param {{ separator?: string, rowsMax: number, isCut: boolean }} options `isCut` means that the file continues.
 */
export function readTable(text, { separator, rowsMax, isCut }) {
  const [declaration = "", declared] = SEPARATOR_LINE.exec(text) ?? [];
  const body = text.slice(declaration.length);
  const used = separator ?? declared ?? guessSeparator(body);
  const limit = SAMPLE_ROWS + rowsMax;
  const parsed = parseCsv(body, used, limit);
  const hasMore = isCut || parsed.length === limit;
  // The last row may end inside a value.
  if (isCut && parsed.length > 1) parsed.pop();
  // In a single column, a blank line is a missing value.
  const all = parsed.slice(0, parsed.findLastIndex(extent) + 1).filter((row) => !used || row.length > 1 || extent(row));
  const start = titlesIndex(all.slice(0, SAMPLE_ROWS));
  const [titles = [], ...rows] = all.slice(start);
  const width = Math.max(extent(titles), ...rows.map(extent));
  return {
    separator: used,
    preamble: all.slice(0, start).filter(extent).map((row) => row.slice(0, extent(row)).join(used)),
    titles: Array.from({ length: width }, (_, index) => titles[index] ?? ""),
    rows: rows.slice(0, rowsMax),
    isPartial: hasMore || rows.length > rowsMax,
  };
}
