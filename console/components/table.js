// Tables: static ones, and lists that are paged and live.

import { fill, h, liveList } from "../lib/dom.js";
import { followList } from "../lib/stream.js";
import { button } from "./actions.js";
import { loading, showErrorIn } from "./basics.js";

const PAGE_ROWS = 50;

/**
 * @template T
 * @typedef {{ title: string, cell: (row: T) => Child, class?: string }} Column The class `optional` hides a column on
 *   phones, `numeric` aligns it to the right, and `primary` gives it the remaining width.
 */

/**
 * A table, and a function that replaces its rows.
 * @template T
 * @param {string} label
 * @param {Column<T>[]} columns
 * @param {(row: T) => string} [identify]
 */
export function liveTable(label, columns, identify) {
  const body = h("tbody");
  const head = h("thead", "", h("tr", "", columns.map((column) => h("th", { scope: "col", class: column.class }, column.title))));
  const element = h("div", { class: "table", tabindex: 0, role: "group", "aria-label": label }, h("table", "", head, body));
  const render = (/** @type {T} */ row) => h("tr", "", columns.map((column) => h("td", column.class ?? "", column.cell(row))));
  return { element, update: liveList(body, render, identify) };
}

/**
 * @template T
 * @param {string} label
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 */
export function table(label, columns, rows) {
  let position = 0;
  const { element, update } = liveTable(label, columns, () => String(position++));
  update(rows);
  return element;
}

/**
 * A list from the API that shows one page at a time, and updates that page as it changes.
 * @template T
 * @param {object} options
 * @param {string} options.label
 * @param {string} options.path
 * @param {Query} [options.query]
 * @param {(page: Json) => T[]} options.read Returns a page's rows.
 * @param {Column<T>[]} options.columns
 * @param {Child} options.empty
 * @param {AbortSignal} options.signal
 */
export function pagedList({ label, path, query, read, columns, empty, signal }) {
  const rows = liveTable(label, columns);
  const content = h("div", "", loading());
  /** The cursor of each page after the first, up to the current one. @type {string[]} */
  const cursors = [];
  /** @type {string | undefined} */
  let nextCursor;
  let pageReader = new AbortController();
  const previous = button("Previous", () => turn(() => cursors.pop()), { repeats: true });
  const next = button("Next", () => turn(() => nextCursor && cursors.push(nextCursor)), { repeats: true });
  const position = h("span", "muted");
  const pager = h("nav", { class: "pager", "aria-label": `Pages of ${label.toLowerCase()}`, hidden: true }, position, previous, next);

  /** @param {Json} page */
  function show(page) {
    const items = read(page);
    nextCursor = page.next_cursor;
    rows.update(items);
    pager.hidden = !nextCursor && !cursors.length;
    previous.disabled = !cursors.length;
    next.disabled = !nextCursor;
    position.textContent = `Page ${cursors.length + 1}`;
    if (!items.length) fill(content, pager.hidden ? empty : h("p", "loading", "Nothing on this page matches."));
    else if (!content.contains(rows.element)) fill(content, rows.element);
  }

  /** @param {() => unknown} move */
  function turn(move) {
    move();
    nextCursor = undefined;
    pageReader.abort();
    pageReader = new AbortController();
    const pageQuery = { ...query, limit: PAGE_ROWS, cursor: cursors.at(-1) };
    followList(path, { query: pageQuery, signal: AbortSignal.any([signal, pageReader.signal]) }, show).catch(showErrorIn(content));
  }

  turn(() => {});
  return h("div", "stack", content, pager);
}
