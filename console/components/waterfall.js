// A task's events as bars on a shared time axis.

import { h, liveList } from "../lib/dom.js";
import { formatClock, formatDuration, humanize } from "../lib/format.js";
import { moveFocusWithArrows } from "./timeline.js";

/** A period in which no event starts or ends is drawn at most this many times as long as the median one... */
const GAP_FACTOR_MAX = 10;
/** ...but one of this length is always drawn to scale. */
const UNSHORTENED_MS = 500;
const TICK_MS = 1000;

/** @param {TimelineEvent} event */
function toneOf({ kind, state, status = 0, in_doubt }) {
  if (state === "failed" || status >= 400) return "bad";
  if (state === "waiting" || state === "unknown" || in_doubt) return "warn";
  if (state !== "succeeded") return "neutral";
  if (kind === "call") return "busy";
  return ["approval", "question", "signal"].includes(kind) ? "good" : "neutral";
}

/**
 * Maps times to positions from 0 to 1. Long gaps are shortened, or a wait of days would leave no room for the calls.
 * @param {number[]} timesMs
 */
function timeScale(timesMs) {
  const times = [...new Set(timesMs)].sort((a, b) => a - b);
  const gaps = times.slice(1).map((time, index) => time - times[index]);
  const medianMs = gaps.toSorted((a, b) => a - b)[Math.floor((gaps.length - 1) / 2)] ?? 0;
  const gapMsMax = Math.max(UNSHORTENED_MS, medianMs * GAP_FACTOR_MAX);
  const offsets = new Map([[times[0], 0]]);
  let total = 0;
  gaps.forEach((gap, index) => {
    total += Math.min(gap, gapMsMax);
    offsets.set(times[index + 1], total);
  });
  return {
    position: (/** @type {number} */ timeMs) => (offsets.get(timeMs) ?? 0) / (total || 1),
    isShortened: gaps.some((gap) => gap > gapMsMax),
  };
}

/**
 * The text of a row. A request's host goes last, so that a narrow row still shows its path and status.
 * @param {TimelineEvent} event
 * @returns {[title: string, context?: string]}
 */
function describe({ kind, summary, subject }) {
  const request = kind === "call" && /^(\S+) \w+:\/\/([^/]+)(\/.*)$/.exec(summary);
  if (request) return [`${request[1]} ${request[3]}`, request[2]];
  return kind === "question" ? [summary, subject] : [summary];
}

/**
 * @param {object} options
 * @param {(event: TimelineEvent) => Child} options.details The content below the selected row.
 * @param {(event: TimelineEvent | undefined) => void} options.onSelect
 * @param {AbortSignal} options.signal
 */
export function waterfall({ details, onSelect, signal }) {
  const list = h("ol", { class: "waterfall", "aria-label": "Timeline" });
  const scaleNote = h("p", { class: "help", hidden: true }, "Long waits are drawn shorter.");
  /** @type {TimelineEvent[]} */
  let events = [];
  /** @type {string | undefined} */
  let selectedId;

  /** @param {TimelineEvent | undefined} event */
  function select(event) {
    selectedId = event?.id;
    update(events);
    onSelect(event);
  }

  const showRows = liveList(list, (/** @type {{ event: TimelineEvent, isSelected: boolean }} */ { event, isSelected }) => {
    const [title, context] = describe(event);
    const row = h(
      "button",
      { type: "button", "data-key": event.id, "aria-expanded": String(isSelected), onclick: () => select(isSelected ? undefined : event) },
      h("time", { class: "muted optional", datetime: event.started_at }, formatClock(event.started_at)),
      h("span", "event-kind optional", humanize(event.kind)),
      h("span", "event-title", h("span", event.side_effect ? "strong" : "", title), context && h("span", "muted", ` ${context}`)),
      h("span", "track", h("span", event.ended_at ? "bar" : "bar unfinished")),
      h("span", "elapsed muted"),
    );
    return h("li", toneOf(event), row, isSelected && h("div", "stack event-details", details(event)));
  });

  function layOut() {
    const nowMs = Date.now();
    const spans = events.map(({ state, started_at, ended_at }) => {
      const startMs = state === "pending" ? nowMs : Date.parse(started_at);
      return [startMs, Math.max(startMs, ended_at ? Date.parse(ended_at) : nowMs)];
    });
    const { position, isShortened } = timeScale(spans.flat());
    scaleNote.hidden = !isShortened;
    list.querySelectorAll(".elapsed").forEach((elapsed, index) => {
      const [startMs, endMs] = spans[index];
      elapsed.textContent = endMs > startMs ? formatDuration(endMs - startMs) : "";
      elapsed.parentElement?.style.setProperty("--from", String(position(startMs)));
      elapsed.parentElement?.style.setProperty("--to", String(position(endMs)));
    });
  }

  /** @param {TimelineEvent[]} next */
  function update(next) {
    events = next;
    showRows(events.map((event) => ({ event, isSelected: event.id === selectedId })));
    list.hidden = events.length === 0;
    layOut();
  }

  moveFocusWithArrows(list);
  update([]);
  const ticker = setInterval(() => events.some((event) => !event.ended_at) && layOut(), TICK_MS);
  signal.addEventListener("abort", () => clearInterval(ticker));
  return { elements: [list, scaleNote], update };
}
