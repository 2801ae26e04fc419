// Shows a JSON value as an expandable tree, a table or a picture.

import { oneLine, PrintedValue } from "../lib/console-text.js";
import { h } from "../lib/dom.js";
import { formatCount, plural } from "../lib/format.js";
import { isRawNumber, primitiveText } from "../lib/json.js";
import { button } from "./actions.js";
import { disclosure } from "./basics.js";
import { clipped } from "./code.js";
import { table } from "./table.js";

/** The number of children or rows that are rendered at a time. */
const BATCH = 100;
const COLUMNS_MAX = 20;
const PREVIEW_CHARS_MAX = 60;
const PICTURE_TYPES = ["image/png", "image/jpeg", "image/gif", "image/webp", "image/svg+xml"];

/**
 * @param {unknown} value
 * @returns {value is Record<string, Json>}
 */
export function isRecord(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !isRawNumber(value) && !(value instanceof PrintedValue);
}

/**
 * A one-line summary of a value.
 * @param {Json} value
 */
export function preview(value) {
  const text = value instanceof PrintedValue ? oneLine(value.text) : (JSON.stringify(value, null, 1)?.slice(0, 400).replace(/\n\s*/g, " ") ?? "");
  return text.length > PREVIEW_CHARS_MAX ? `${text.slice(0, PREVIEW_CHARS_MAX)}…` : text;
}

/**
 * Escapes the characters that hide or reorder text, so that an approver reads what will be sent.
 * @param {string} text
 */
export function showInvisible(text) {
  return text.replace(/[^\P{Cc}\n\t]|[^\P{Cf}\u200d]/gu, (char) => `\\u{${char.codePointAt(0)?.toString(16)}}`);
}

/**
 * @param {PrintedValue} value
 * @param {number} openLevels
 * @param {Child} label
 */
function printedNode(value, openLevels, label) {
  const { text, entries } = value;
  if (!entries?.length) return h("div", "leaf", label, h("span", /^['"`]/.test(text) ? "token-string" : "token-number", entries ? oneLine(text) : showInvisible(text)));
  const kind = value.label || (text.endsWith("]") ? "Array" : "Object");
  const summary = [label, h("span", "when-open muted", kind), h("span", "when-closed muted", preview(value))];
  return disclosure(summary, () => printedChildren(value, entries.length > 12 ? 0 : openLevels - 1), { open: openLevels > 0 });
}

/**
 * @param {PrintedValue} container
 * @param {number} [openLevels]
 * @returns {HTMLElement}
 */
export function printedChildren({ entries = [] }, openLevels = 0) {
  return h("div", "tree", entries.map(([key, child]) => treeNode(child, openLevels, key || undefined)));
}

/**
 * @param {Json} value
 * @param {number} openLevels The number of levels that start expanded.
 * @param {string} [key]
 * @returns {HTMLElement}
 */
function treeNode(value, openLevels, key) {
  const label = key !== undefined && h("span", "key", `${showInvisible(key)}: `);
  if (value instanceof PrintedValue) return printedNode(value, openLevels, label);
  if (typeof value === "string") return h("div", "leaf", label, h("span", "token-string", `"${showInvisible(value)}"`));
  if (typeof value !== "object" || value === null || isRawNumber(value)) return h("div", "leaf", label, h("span", "token-number", primitiveText(value ?? "null")));
  const entries = Object.entries(value);
  const [open, close, noun] = Array.isArray(value) ? ["[", "]", "item"] : ["{", "}", "field"];
  if (!entries.length) return h("div", "leaf", label, open, close);
  const summary = [label, h("span", "when-open muted", `${open} ${plural(entries.length, noun)} ${close}`), h("span", "when-closed muted", preview(value))];
  /** @type {(start: number) => HTMLElement[]} */
  const children = (start) => {
    const levels = entries.length > 12 && Number.isFinite(openLevels) ? 0 : openLevels - 1;
    const nodes = entries.slice(start, start + BATCH).map(([name, child]) => treeNode(child, levels, name));
    const left = entries.length - start - BATCH;
    if (left <= 0) return nodes;
    const more = button(`Show more (${formatCount(left)} left)`, () => more.replaceWith(...children(start + BATCH)), { kind: "quiet small" });
    return [...nodes, more];
  };
  return disclosure(summary, () => children(0), { open: openLevels > 0 });
}

/**
 * @param {Json} value
 * @param {number} [openLevels]
 */
export function valueTree(value, openLevels = 2) {
  return h("div", "tree", treeNode(value, openLevels));
}

/**
 * The columns of a list of similar records, or undefined for any other value.
 * @param {Json} value
 */
function columnsOf(value) {
  if (!Array.isArray(value) || value.length < 2 || !value.every(isRecord)) return undefined;
  const names = [...new Set(value.slice(0, BATCH).flatMap(Object.keys))];
  return names.length > 0 && names.length <= COLUMNS_MAX ? names : undefined;
}

/** @param {Json} value */
function cellView(value) {
  if (value === null) return h("span", "muted", "null");
  // A number is never shortened.
  return typeof value === "string" || isRawNumber(value) ? primitiveText(value) : preview(value);
}

/**
 * @param {string} label
 * @param {string[]} titles
 * @param {Json[][]} rows
 */
export function dataTable(label, titles, rows) {
  const columns = titles.map((title, index) => ({
    title,
    class: rows.every((row) => /^-?[\d.,]*$/.test(JSON.stringify(row[index] ?? "").replaceAll('"', ""))) ? "numeric" : "",
    cell: (/** @type {Json[]} */ row) => cellView(row[index]),
  }));
  const element = table(label, columns, rows);
  element.classList.add("data");
  return element;
}

/**
 * A picture. It is loaded from a `data:` URL into an `img`, where an SVG image can neither run scripts nor reach the
 * console's origin.
 * @param {Picture} picture
 * @param {string} description
 */
export function pictureView({ media_type, base64 }, description) {
  const type = PICTURE_TYPES.includes(media_type) ? media_type : "image/png";
  return h("img", { class: "picture", alt: description, src: `data:${type};base64,${base64}` });
}

/**
 * The most readable form of a result.
 * @param {Json} value
 * @returns {Child}
 */
export function valueView(value) {
  if (typeof value === "string") {
    const text = () => clipped(value, "text", (part) => part);
    if (!/^\s*<svg\s[^>]*xmlns=/.test(value)) return value ? text() : valueTree(value);
    const source = `data:image/svg+xml,${encodeURIComponent(value.toWellFormed())}`;
    return [h("img", { class: "picture", alt: "The result, an SVG image", src: source }), disclosure("Source", text)];
  }
  const names = columnsOf(value);
  if (!names) return valueTree(value);
  const rows = value.slice(0, BATCH).map((/** @type {Json} */ row) => names.map((name) => (Object.hasOwn(row, name) ? row[name] : undefined)));
  const summary = value.length > BATCH ? `All ${plural(value.length, "row")} as a tree` : `${plural(value.length, "row")} as a tree`;
  return [dataTable("Result", names, rows), disclosure(summary, () => valueTree(value, 1))];
}
