// The rows of a timeline, which tasks and agents share.

import { h } from "../lib/dom.js";
import { formatClock, formatDuration, plural } from "../lib/format.js";
import { button } from "./actions.js";

/** A longer gap between two rows gets a row of its own, whose height does not depend on the duration. */
const LONG_WAIT_MS = 5000;

/**
 * @typedef {object} TimelineRow
 * @property {string} key Identifies the row in the address.
 * @property {string} title
 * @property {string} [detail]
 * @property {string} [time]
 * @property {string} [tone]
 * @property {number} [resumeAt] The step or turn from which "Continue from here" starts.
 * @property {number} [waitedMs] The length of the wait before this row.
 * @property {number} [stepsOmitted] The number of steps before this row that are not on the page.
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

/** An empty timeline. The arrow keys, Home and End move the focus between its rows. */
export function timelineList() {
  const list = h("ol", { class: "timeline", "aria-label": "Timeline" });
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
 * @param {{ select: (key: string) => void, resume?: (at: number) => unknown }} handlers
 */
export function timelineRow({ key, title, detail, time, tone = "neutral", resumeAt, waitedMs, stepsOmitted }, { select, resume }) {
  const clock = time && h("time", { datetime: time, title: new Date(time).toLocaleString() }, formatClock(time));
  const text = [h("span", "row-title", h("span", "strong", title), clock), detail && h("span", "row-detail", detail)];
  const opener = h("button", { type: "button", class: "opener", "data-key": key, onclick: () => select(key) }, text);
  const resumer = resume && resumeAt !== undefined && button("Continue from here", () => resume(resumeAt), { icon: "fork", kind: "quiet small icon-only" });
  const gap = stepsOmitted ? `${plural(stepsOmitted, "step")} not shown` : waitedMs && `${formatDuration(waitedMs)} later`;
  return h("li", "", gap && h("p", "wait", gap), h("div", `timeline-row ${tone}`, opener, resumer));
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
