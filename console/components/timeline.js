// The rows of a task's steps.

import { h } from "../lib/dom.js";
import { formatClock, formatDateTime, formatDuration } from "../lib/format.js";

/** A longer gap between two rows gets a row of its own, whose height does not depend on the duration. */
const LONG_WAIT_MS = 5000;

/**
 * @typedef {object} TimelineRow
 * @property {string} key Identifies the row in the address.
 * @property {string} title
 * @property {string} [detail]
 * @property {string} [time]
 * @property {number} [waitedMs] The length of the wait before this row.
 */

/**
 * Marks the rows that follow a long wait.
 * @param {TimelineRow[]} rows
 */
export function foldWaits(rows) {
  return rows.map((row, index) => {
    const waitedMs = Date.parse(row.time ?? "") - Date.parse(rows[index - 1]?.time ?? "");
    return waitedMs >= LONG_WAIT_MS ? { ...row, waitedMs } : row;
  });
}

export function timelineList() {
  return moveFocusWithArrows(h("ol", { class: "timeline", "aria-label": "Steps" }));
}

/** Lets the arrow keys, Home and End move the focus between the rows of a list. @param {HTMLElement} list */
export function moveFocusWithArrows(list) {
  list.addEventListener("keydown", (event) => {
    const row = document.activeElement?.closest("li");
    const target = { ArrowUp: row?.previousElementSibling, ArrowDown: row?.nextElementSibling, Home: list.firstElementChild, End: list.lastElementChild }[event.key];
    if (!target || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    target.querySelector("button")?.focus();
  });
  return list;
}

/**
 * @param {TimelineRow} row
 * @param {(key: string) => void} select
 */
export function timelineRow({ key, title, detail, time, waitedMs }, select) {
  const clock = time && h("time", { datetime: time, title: formatDateTime(time) }, formatClock(time));
  const text = [h("span", "row-title", h("span", "strong", title), clock), detail && h("span", "row-detail", detail)];
  const opener = h("button", { type: "button", class: "opener", "data-key": key, onclick: () => select(key) }, text);
  return h("li", "", waitedMs && h("p", "wait", `${formatDuration(waitedMs)} later`), h("div", "timeline-row neutral", opener));
}

/**
 * Marks the selected row.
 * @param {Element} timeline
 * @param {string} key
 */
export function markSelected(timeline, key) {
  for (const opener of timeline.querySelectorAll(".opener")) {
    opener.setAttribute("aria-current", String(opener.getAttribute("data-key") === key));
  }
}
