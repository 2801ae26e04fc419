// One task: a timeline of its steps, and the details of the selected row.

import { button, copyText, form, openDialog, submitButton } from "../components/actions.js";
import { badge, facts, field, metaItems, notice, pageHeader, section, showErrorIn, timeAgo, toneOf, withCode } from "../components/basics.js";
import { codeBlock } from "../components/code.js";
import { callTable, liveLog, outcomeView, outputBlock } from "../components/outcome.js";
import { taskRequests } from "../components/requests.js";
import { foldWaits, markSelected, timelineList, timelineRow } from "../components/timeline.js";
import { address, ownerOf, path, updateAddress } from "../lib/address.js";
import { coalesced, post, randomId, request } from "../lib/api.js";
import { fill, h, liveList, liveRegion, reveal } from "../lib/dom.js";
import { capitalize, formatDuration, humanize, plural, shortId } from "../lib/format.js";
import { follow } from "../lib/stream.js";
import { displayStatus } from "./tasks.js";

const STEPS_PER_PAGE = 50;
/** The number of latest steps whose output is streamed. Earlier output is shown with its step. */
const OUTPUT_STEPS = 200;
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

/** @param {Task} task */
function waitSummary({ waiting, status, run_at }) {
  if (status === "queued" || status === "scheduled") return `Due ${new Date(run_at).toLocaleString()}`;
  const reasons = [
    ...(waiting?.approvals ?? []).map((approval) => `approval of ${approval.tool}`),
    ...(waiting?.signals ?? []).map((ask) => `signal ${ask.name}`),
    ...(waiting?.calls ?? []),
  ];
  if (reasons.length) return `Waits for ${reasons.join(", ")}`;
  return waiting?.until && `Until ${new Date(waiting.until).toLocaleString()}`;
}

/**
 * @param {Task} task
 * @param {Step[]} steps
 * @param {number} stepsAfter The number of steps on later pages.
 */
function rowsOf(task, steps, stepsAfter) {
  const status = displayStatus(task);
  /** @type {import("../components/timeline.js").TimelineRow[]} */
  const events = [
    ...steps.map((step, index) => ({
      key: String(step.step),
      title: `Step ${step.step}`,
      detail: step.output.trim().split("\n").at(-1)?.replace(/^\[[A-Z]+\] /, "").slice(0, 200) || step.waits_for.join(", "),
      time: step.committed_at,
      resumeAt: step.step,
      stepsOmitted: index === 0 ? step.step - 1 : 0,
    })),
    ...(task.failed_attempts ?? []).map((it) => ({ key: `attempt-${it.attempt}`, title: `Attempt ${it.attempt} failed`, detail: it.message, time: it.finished_at, tone: "bad" })),
  ];
  events.sort((a, b) => Date.parse(a.time ?? "") - Date.parse(b.time ?? ""));
  const detail = task.finished_at ? (task.report?.error?.message ?? task.report?.result_text)?.slice(0, 200) : waitSummary(task);
  return foldWaits([
    { key: "start", title: "Created", detail: task.summary, time: task.created_at },
    ...events,
    { key: "latest", title: humanize(status), detail, time: task.finished_at, tone: toneOf(status), stepsOmitted: stepsAfter },
  ]);
}

/**
 * @param {Task} task
 * @param {Me} me
 */
function startDetails(task, me) {
  return [
    h("h2", "", "Code"),
    codeBlock(task.code ?? ""),
    facts([
      ["Id", button(task.task_id, () => copyText(task.task_id), { icon: "copy", kind: "quiet small mono", title: "Copy the id" })],
      ["Owner", task.belongs_to],
      ["Session", task.session && h("a", { href: address("sessions", task.session, { owner: ownerOf(task, me) }) }, task.session)],
      ["Schedule", task.cron && [h("code", "", task.cron), ` ${task.time_zone ?? "UTC"}`]],
      ["Created by", task.parent && h("a", { href: address("tasks", task.parent) }, `Schedule ${shortId(task.parent)}`)],
      ["Attempts", `${task.attempts}, with up to ${task.retries} retries`],
      ["Node", task.node],
      ["Deadline", task.deadline && timeAgo(task.deadline)],
      ["Labels", Object.entries(task.labels ?? {}).map(([name, value]) => `${name}=${value}`).join(", ")],
    ]),
  ];
}

/** @param {Task} task */
function stateDetails(task) {
  const unknownCalls = (task.unknown_calls ?? []).map((call) => `The outcome of ${call} is unknown.`);
  const movedOn = task.session_moved_on ? "The session changed while the task ran, so it does not contain the task's state." : undefined;
  const warnings = [task.waiting?.hindrance, task.waiting?.note, movedOn, ...unknownCalls, ...(task.warnings ?? [])];
  return [
    h("h2", "", task.finished_at ? "Result" : humanize(displayStatus(task))),
    !task.finished_at && h("p", "muted", waitSummary(task) || "The code is running."),
    task.report && outcomeView(task.report),
    task.finished_at && !task.report && h("p", "muted", "The task ended without a result."),
    warnings.map((warning) => warning && notice("warn", withCode(capitalize(warning)))),
    task.cron && h("a", { href: address("tasks", undefined, { parent: task.task_id }) }, "Tasks that this schedule created"),
  ];
}

/** @param {View} view */
export async function taskView(view) {
  const { root, id, query, signal, me } = view;
  const base = path`/api/tasks/${id}`;
  const canWrite = me.role !== "viewer";
  /** @type {Task} */
  let task = await request(base, { signal });
  const owner = ownerOf(task, me);
  /** @type {Step[]} */
  let steps = [];
  let selected = query.get("row") ?? "latest";
  /** The last step of the page, or undefined if the page follows the latest steps. */
  let pageEnd = Number(selected) <= (task.steps ?? 0) - STEPS_PER_PAGE ? Number(selected) : undefined;

  /** @param {number} step */
  const resume = (step) =>
    openDialog({
      title: `Continue from step ${step}?`,
      content: h("p", "", "A new task continues from this checkpoint, and this task is not affected. Calls that come after the step are sent again."),
      confirm: "Continue as a new task",
      async action() {
        const created = await post(`${base}/steps/${step}/resume`, undefined, { query: { owner }, idempotencyKey: randomId() });
        location.hash = address("tasks", created.task_id);
      },
    });

  /** @param {number} step */
  function inspect(step) {
    const name = h("input", { type: "text", required: true, value: `task-${shortId(id)}-step-${step}` });
    openDialog({
      title: `Open step ${step} in a session`,
      content: field("Name of the new session", name, "The program is paused in the session, where you can read and change its variables."),
      confirm: "Create session",
      async action() {
        await post("/api/sessions", { name: name.value, from: { task: id, step } }, { query: { owner } });
        location.hash = address("playground", undefined, { session: name.value, owner });
      },
    });
  }

  const cancel = () =>
    openDialog({
      title: "Cancel this task?",
      content: h("p", "", "Whatever the program is waiting for is rejected with an AbortError, so that it can clean up."),
      confirm: "Cancel the task",
      kind: "danger",
      action: () => post(`${base}/cancel`, undefined, { query: { owner } }),
    });

  /** @param {Step} step */
  const stepDetails = (step) => [
    h(
      "header",
      "row",
      h("h2", "grow", `Step ${step.step}`),
      canWrite && h("div", "actions", button("Open in a session", () => inspect(step.step)), button("Continue from here", () => resume(step.step), { icon: "fork" })),
    ),
    facts([
      ["Saved", new Date(step.committed_at).toLocaleString()],
      ["Waited for", step.waits_for.join(", ")],
      ["Heap", h("code", { title: step.heap }, shortId(step.heap))],
    ]),
    step.output && section("Output since the previous step", outputBlock(step.output)),
    step.calls.length > 0 && section("Calls", callTable(step.calls)),
  ];

  const summary = h("div", "meta");
  const actions = h("div", "actions");
  const requests = taskRequests(view);
  const timeline = timelineList();
  const stepErrors = h("div", "stack");
  const details = h("div", "stack");
  const log = liveLog();
  const logSection = section("Output", log.element);
  const detailPane = h("div", "card stack roomy details", details, logSection);
  const earlier = button("Earlier steps", () => turnTo(steps[0].step - 1), { kind: "small" });
  const later = button("Later steps", () => turnTo((pageEnd ?? 0) + STEPS_PER_PAGE), { kind: "small" });
  const stepNumber = h("input", { type: "number", required: true, min: 1, "aria-label": "Step number", placeholder: "Step number" });
  const stepFinder = h("div", "inline-form", form(goToStep, stepNumber, submitButton("Go to step", "")));
  const output = new OutputBuffer();
  let hasOutput = false;
  let hasEarlier = false;

  /** @param {string} key */
  function select(key) {
    selected = key;
    updateAddress({ row: key === "latest" ? undefined : key });
    render();
    reveal(detailPane);
  }

  const showRows = liveList(timeline, (/** @type {import("../components/timeline.js").TimelineRow} */ row) => timelineRow(row, { select, resume: canWrite ? resume : undefined }));
  const showActions = liveRegion(actions, (/** @type {boolean} */ isOpen) => isOpen && button("Cancel task", cancel, { icon: "stop" }));
  const showDetails = liveRegion(details, (/** @type {{ step?: Step, attempt?: FailedAttempt, start?: Task, state?: Task }} */ it) => {
    if (it.step) return stepDetails(it.step);
    if (it.attempt) return [h("h2", "", `Attempt ${it.attempt.attempt}`), notice("bad", it.attempt.message), facts([["Error code", it.attempt.code], ["Node", it.attempt.node]])];
    return it.start ? startDetails(it.start, me) : stateDetails(task);
  });

  function render() {
    const duration = task.finished_at && `took ${formatDuration(Date.parse(task.finished_at) - Date.parse(task.created_at))}`;
    fill(summary, badge(displayStatus(task)), metaItems(["created ", timeAgo(task.created_at)], duration, task.steps ? plural(task.steps, "step") : ""));
    showActions(canWrite && !task.finished_at);
    requests.update(task);
    showRows(rowsOf(task, steps, pageEnd === undefined ? 0 : (task.steps ?? 0) - pageEnd));
    markSelected(timeline, selected);
    stepFinder.hidden = (task.steps ?? 0) <= STEPS_PER_PAGE;
    stepNumber.max = String(task.steps);
    earlier.hidden = !hasEarlier;
    later.hidden = pageEnd === undefined;
    const step = steps.find((it) => String(it.step) === selected);
    const attempt = task.failed_attempts?.find((it) => `attempt-${it.attempt}` === selected);
    showDetails(step || attempt ? { step, attempt } : selected === "start" ? { start: task } : { state: task });
    logSection.hidden = !hasOutput || selected !== "latest";
  }

  /** @param {string} text */
  function showOutput(text) {
    hasOutput = true;
    // A hidden log could not scroll to its end.
    logSection.hidden = selected !== "latest";
    log.replace(text);
  }

  const loadSteps = coalesced(async () => {
    const page = await request(`${base}/steps`, { query: { before: pageEnd && pageEnd + 1, limit: STEPS_PER_PAGE }, signal });
    fill(stepErrors);
    steps = page.steps;
    hasEarlier = page.next_before !== undefined;
    render();
  });

  /** @param {number} end */
  function turnTo(end) {
    pageEnd = end < (task.steps ?? 0) ? end : undefined;
    return loadSteps();
  }

  async function goToStep() {
    const step = stepNumber.valueAsNumber;
    await turnTo(step + STEPS_PER_PAGE - 1);
    // A page of large steps is short, and keeps only its last steps.
    if (steps[0]?.step > step) await turnTo(step);
    if (!steps.some((it) => it.step === step)) throw new Error(`Step ${step} is no longer retained.`);
    select(String(step));
  }

  root.append(
    pageHeader(`Task ${shortId(id)}`, { parent: ["Tasks", address("tasks")], summary, actions }),
    ...requests.elements,
    h("div", "split", h("div", "stack", stepFinder, earlier, stepErrors, timeline, later), detailPane),
  );
  render();
  let stepsLoaded = 0;
  await follow(`${base}/events`, { query: { output_steps: OUTPUT_STEPS }, signal }, (name, data) => {
    if (name === "output") {
      showOutput(output.apply(data));
    } else {
      task = data;
      const count = task.steps ?? 0;
      if (count !== stepsLoaded && (pageEnd === undefined || !steps.length)) loadSteps().catch(showErrorIn(stepErrors));
      stepsLoaded = count;
      // The report has the output even after the node that ran the task has dropped it.
      if (name === "end" && task.report?.output) showOutput(task.report.output);
    }
    render();
  });
}
