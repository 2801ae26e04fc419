// Parses the text that the sandbox's console prints. Unlike JSON, that text has the contents of a Map or a Set.

import { isRawNumber, orderedRecord } from "./json.js";

const DEPTH_MAX = 32;
/** Longer text is not parsed, which bounds the cost of backtracking. */
const CHARS_MAX = 256 << 10;
const QUOTED = /'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\\n]|\\.)*`/.source;
const STRING = new RegExp(`(?:${QUOTED})(?: \\+\\n *(?:${QUOTED}))*(?:\\.{3} \\d+ more characters?)?`, "y");
const KEY = new RegExp(`([\\w$]+|${QUOTED}|\\[?Symbol\\(.{0,200}?\\)\\]?|\\[\\w+\\]): `, "y");
const ERROR = /\w*(?:Error|Exception)\b.*(?:\n +at .*[^,{\s])+/y;
const LABEL = /(?:<ref \*\d+> )?(?:[\w$]+(?:\(\d+\))? )?(?:\[\w[^\]\n]{0,200}\] )?(?=[[{][\s\]}])/y;
const ATOM = /(?!['"`]).+?(?=,\s|\n| [\]}]| => |$)/y;

/** A value as the console printed it. */
export class PrintedValue {
  /**
   * @param {string} text
   * @param {string} [label] What precedes a container's bracket, such as `Map(2)`.
   * @param {[string, PrintedValue][]} [entries] A container's children. The key is empty if a child has none.
   */
  constructor(text, label = "", entries = undefined) {
    this.text = text;
    this.label = label;
    this.entries = entries;
  }

  /** Stands for the value in the preview of a JSON value that contains it. */
  toJSON() {
    return this.label || this.text;
  }
}

/**
 * The start of printed text, on one line.
 * @param {string} text
 */
export function oneLine(text) {
  return text.slice(0, 600).replaceAll("[Object: null prototype] ", "").replace(/\s*\n\s*/g, " ");
}

/**
 * Returns undefined unless the text is one complete value.
 * @param {string} text
 */
export function parsePrinted(text) {
  let position = 0;
  const take = (/** @type {RegExp} */ pattern) => {
    pattern.lastIndex = position;
    const match = pattern.exec(text);
    position += match?.[0].length ?? 0;
    return match;
  };

  /** @type {(depth: number) => PrintedValue | undefined} */
  function readValue(depth) {
    const start = position;
    const prefix = take(ERROR) ?? take(LABEL);
    const opening = prefix && take(/ ?([[{])\s*/y);
    if (!opening) return prefix || take(STRING) || take(ATOM) ? new PrintedValue(text.slice(start, position)) : undefined;
    const label = oneLine(prefix[0].split("\n")[0]).trim();
    const isArray = opening[1] === "[";
    const isCollection = isArray || /\(\d+\)/.test(label);
    /** @type {[string, PrintedValue][]} */
    const entries = [];
    while (!take(/\s*[\]}]/y)) {
      if (depth === DEPTH_MAX || (entries.length > 0 && !take(/,\s+/y))) return undefined;
      let key = isCollection ? "" : (take(KEY)?.[1].replace(/^['"`](.*).$/, "$1") ?? "");
      let child = readValue(depth + 1);
      if (child && take(/ => /y)) {
        key = oneLine(child.text);
        child = readValue(depth + 1);
      }
      if (!child) return undefined;
      // After a gap or an omission, an item's position is no longer its index.
      const hasIndex = isArray && entries.at(-1)?.[0] !== "" && !/^(?:<\d+ empty|\.{3} )/.test(child.text);
      entries.push([hasIndex ? String(entries.length) : key, child]);
    }
    return new PrintedValue(text.slice(start, position), label, entries);
  }

  const value = text.length <= CHARS_MAX ? readValue(0) : undefined;
  return position === text.length ? value : undefined;
}

/**
 * Replaces the parts of a result that JSON cannot hold with their printed forms. The rest stays JSON, because the
 * printed text omits deep and long parts.
 * @param {Json} json
 * @param {PrintedValue | undefined} printed
 * @returns {Json}
 */
export function restoreLostValues(json, printed) {
  if (!printed || isRawNumber(json)) return json;
  if (json === null) return printed.text === "null" ? json : printed;
  // Only a date prints as its JSON string without quotes.
  if (typeof json !== "object") return json === printed.text ? printed : json;
  const isSpecial = /^\w*(?:Error|Exception)\b|^\w+\(\d+\) \{/.test(printed.text);
  if (isSpecial || Object.keys(json).length === 0) return ["{}", "[]"].includes(oneLine(printed.text)) ? json : printed;
  if (!printed.entries) return json;
  // A printed key that is missing or has an escape is not the key itself, and may spell another one.
  const children = new Map(printed.entries.filter(([key]) => key && !key.includes("\\")));
  if (Array.isArray(json)) return json.map((item, index) => restoreLostValues(item, children.get(String(index))));
  return orderedRecord(Object.entries(json).map(([key, item]) => [key, restoreLostValues(item, children.get(key))]));
}

/**
 * Parses the output of `console.table` into rows, of which the first has the titles. Returns undefined for other text,
 * and if a value contains the column separator.
 * @param {string} text
 */
export function parsePrintedTable(text) {
  const [top, titles, rule, ...body] = text.split("\n");
  if (!/^┌[─┬]+┐$/.test(top) || !/^├[─┼]+┤$/.test(rule) || !/^└[─┴]+┘$/.test(body.pop() ?? "")) return undefined;
  const rows = [titles, ...body].map((line) => (/^│.*│$/.test(line) ? line.slice(1, -1).split("│") : []));
  const columns = top.split("┬").length;
  return rows.every((row) => row.length === columns) ? rows.map((row) => row.map((cell) => cell.trim())) : undefined;
}
