// A task's source, state, timeline and output.

import { button } from "../components/actions.js";
import { facts, loading, notice, section, showErrorIn, withCode } from "../components/basics.js";
import { liveLog, outcomeView } from "../components/outcome.js";
import { taskRequests } from "../components/requests.js";
import { sourceView } from "../components/source.js";
import { waterfall } from "../components/waterfall.js";
import { path } from "../lib/address.js";
import { coalesced, request } from "../lib/api.js";
import { fill, h, liveRegion } from "../lib/dom.js";
import { capitalize, formatDateTime } from "../lib/format.js";
import { stepActions } from "./task-steps.js";
import { stateSummary } from "./tasks.js";

const EVENTS_PER_PAGE = 50;
/** The number of output bytes that the page retains. */
const OUTPUT_BYTES_MAX = 1 << 20;

/** A task's recent output. Offsets are in UTF-8 bytes, and a new page replaces everything from its start on. */
class OutputBuffer {
  #start = 0;
  #bytes = new Uint8Array();

  /** @param {{ start_byte: number, data: string }} page */
  apply({ start_byte, data }) {
    const kept = this.#bytes.subarray(0, Math.max(0, start_byte - this.#start));
    const added = new TextEncoder().encode(data);
    const joined = new Uint8Array(kept.length + added.length);
    joined.set(kept);
    joined.set(added, kept.length);
    this.#bytes = joined.subarray(-OUTPUT_BYTES_MAX);
    this.#start = start_byte + added.length - this.#bytes.length;
    return new TextDecoder().decode(this.#bytes);
  }
}

/**
 * The line of the task's own code at which it failed.
 * @param {Task} task
 */
function failedLine({ finished_at, report, session }) {
  const error = finished_at ? report?.error : undefined;
  // In a session, inner frames may be in the code of earlier runs, whose scripts have the same name.
  const outermost = session && [...(error?.stack ?? "").matchAll(/^ +at (?:async )?main\.[jt]s:(\d+):\d+$/gm)].at(-1);
  return outermost ? Number(outermost[1]) : error?.line;
}

/** @param {Task} task */
function stateDetails(task) {
  const { waiting, report, finished_at } = task;
  const unknownCalls = (task.unknown_calls ?? []).map((call) => `The outcome of ${call} is unknown.`);
  const warnings = [waiting?.hindrance, waiting?.note, ...unknownCalls, ...(task.warnings ?? [])];
  const hasRequests = waiting?.approvals?.length || waiting?.signals?.length;
  const hasResult = report && (report.error || report.picture || !["undefined", "None"].includes(report.result_text ?? "undefined"));
  return [
    !finished_at && !hasRequests && !waiting?.hindrance && h("p", "muted", stateSummary(task) || "The code is running."),
    finished_at && !hasResult && h("p", "muted", "The task ended without a result."),
    // The timeline lists the calls.
    report && outcomeView({ ...report, calls: [] }),
    warnings.map((warning) => warning && notice("warn", withCode(capitalize(warning)))),
  ];
}

/** @param {TimelineEvent} event */
function eventFacts({ kind, subject, started_at, ended_at, until, line, side_effect }) {
  return facts([
    ["Call", (kind === "call" || kind === "approval") && h("code", "", subject)],
    ["Side effects", side_effect && "Possible"],
    ["Line", line],
    ["Started", formatDateTime(started_at)],
    ["Ended", ended_at !== started_at && ended_at && formatDateTime(ended_at)],
    [kind === "sleep" ? "Due" : "Expires", !ended_at && until && formatDateTime(until)],
  ]);
}

/**
 * @param {Task} initial
 * @param {View} view
 * @returns {TaskPanel}
 */
export function timelinePanel(initial, view) {
  const { signal, me } = view;
  let task = initial;
  /** The cursor of each page after the first, up to the current one. @type {string[]} */
  const cursors = [];
  /** @type {{ events: TimelineEvent[], next_cursor?: string }} */
  let page = { events: [] };
  /** @type {TimelineEvent | undefined} */
  let selected;

  const source = sourceView(task.code ?? "", task.language);
  const requests = taskRequests(view);
  const state = h("div", "card stack");
  const stateTitle = h("span");
  const showState = liveRegion(state, stateDetails);
  const status = h("div", "stack", loading());
  const bars = waterfall({
    details: (event) => [eventFacts(event), event.step !== undefined && stepActions(task, event.step, me)],
    onSelect(event) {
      selected = event;
      markLines();
    },
    signal,
  });
  const earlier = button("Earlier events", () => turn(() => page.next_cursor && cursors.push(page.next_cursor)), { kind: "small", repeats: true });
  const later = button("Later events", () => turn(() => cursors.pop()), { kind: "small", repeats: true });
  const pager = h("nav", { class: "pager", "aria-label": "Pages of the timeline", hidden: true }, earlier, later);
  const log = liveLog();
  const logSection = section("Output", log.element);
  logSection.hidden = true;
  const output = new OutputBuffer();

  function markLines() {
    const marks = [
      { line: selected?.line ?? 0, tone: "busy", label: "Selected" },
      { line: task.waiting?.line ?? 0, tone: "warn", label: "Waiting" },
      { line: failedLine(task) ?? 0, tone: "bad", label: "Failed" },
    ];
    source.mark(marks.filter((mark) => mark.line > 0));
  }

  const load = coalesced(async () => {
    page = await request(path`/api/tasks/${task.task_id}/timeline`, { query: { cursor: cursors.at(-1), limit: EVENTS_PER_PAGE }, signal });
    bars.update(page.events);
    pager.hidden = !page.next_cursor && cursors.length === 0;
    earlier.disabled = !page.next_cursor;
    later.disabled = cursors.length === 0;
    const emptyText = task.finished_at ? "No calls or waits were recorded." : "Calls and waits appear here when the task saves a step or ends.";
    fill(status, page.events.length === 0 && h("p", "card muted", pager.hidden ? emptyText : "This page has no events."));
  });

  /** @param {() => unknown} move */
  function turn(move) {
    move();
    return load();
  }

  /** @param {string} text */
  function showOutput(text) {
    // A hidden log could not scroll to its end.
    logSection.hidden = false;
    log.replace(text);
  }

  return {
    content: [
      h("div", "task-overview", section(stateTitle, requests.elements, state), section("Source", source.element)),
      section("Timeline", pager, status, bars.elements),
      logSection,
    ],
    update(latest) {
      task = latest;
      stateTitle.textContent = task.finished_at ? "Result" : "Now";
      requests.update(task);
      showState(task);
      markLines();
      if (cursors.length === 0) load().catch(showErrorIn(status));
      // The report has the output even after the node that ran the task has dropped it.
      if (task.finished_at && task.report?.output) showOutput(task.report.output);
    },
    onOutput(outputPage) {
      if (!(task.finished_at && task.report?.output)) showOutput(output.apply(outputPage));
    },
  };
}
