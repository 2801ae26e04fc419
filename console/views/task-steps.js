// A task's steps: the checkpoints from which it can be continued or inspected.

import { button, form, openDialog, submitButton } from "../components/actions.js";
import { emptyState, facts, field, loading, section, showErrorIn } from "../components/basics.js";
import { callTable, outputBlock } from "../components/outcome.js";
import { foldWaits, markSelected, timelineList, timelineRow } from "../components/timeline.js";
import { address, ownerOf, path, updateAddress } from "../lib/address.js";
import { coalesced, post, request } from "../lib/api.js";
import { fill, h, liveList, liveRegion, reveal } from "../lib/dom.js";
import { formatDateTime, shortId } from "../lib/format.js";

const STEPS_PER_PAGE = 50;

/**
 * The buttons that continue or inspect a task at one of its steps.
 * @param {Task} task
 * @param {number} step
 * @param {Me} me
 */
export function stepActions(task, step, me) {
  const id = task.task_id;
  const owner = ownerOf(task, me);
  const resume = () =>
    openDialog({
      title: `Continue from step ${step}?`,
      content: h("p", "", "A new task continues from this checkpoint, and this task is not affected. The calls that were open at the step, and all later ones, are sent again."),
      confirm: "Continue as a new task",
      async action(signal, idempotencyKey) {
        const created = await post(path`/api/tasks/${id}/steps/${step}/resume`, undefined, { query: { owner }, idempotencyKey, signal });
        location.hash = address("tasks", created.task_id);
      },
    });
  function inspect() {
    const name = h("input", { type: "text", required: true, value: `task-${shortId(id)}-step-${step}` });
    openDialog({
      title: `Open step ${step} in a session`,
      content: field("Name of the new session", name, "The program is paused in the session, where you can read and change its variables."),
      confirm: "Create session",
      async action(signal) {
        await post("/api/sessions", { name: name.value, from: { task: id, step } }, { query: { owner }, signal });
        location.hash = address("sessions", name.value, { owner });
      },
    });
  }
  return me.role !== "viewer" && h("div", "actions", button("Open in a session", inspect), button("Continue from here", resume, { icon: "fork" }));
}

/** @param {Step} step @returns {import("../components/timeline.js").TimelineRow} */
function rowOf(step) {
  const detail = step.output.trim().split("\n").at(-1)?.replace(/^\[[A-Z]+\] /, "").slice(0, 200);
  return { key: String(step.step), title: `Step ${step.step}`, detail, time: step.committed_at };
}

/** The API names a timer by its due time. @param {string} wait */
function describeWait(wait) {
  return /^\d{4}-\d\d-\d\dT/.test(wait) ? `a timer until ${formatDateTime(wait)}` : wait;
}

/**
 * @param {Task} task
 * @param {View} view
 * @returns {TaskPanel}
 */
export function stepsPanel(task, { query, signal, me }) {
  /** @type {Step[]} */
  let steps = [];
  let count = -1;
  let selected = Number(query.get("row"));
  /** The last step of the page, or undefined if the page follows the latest steps. */
  let pageEnd = selected > 0 && selected <= (task.steps ?? 0) - STEPS_PER_PAGE ? selected : undefined;

  const list = timelineList();
  const status = h("div", "stack", loading());
  const details = h("div", "card stack details");
  const earlier = button("Earlier steps", () => turnTo(steps[0].step - 1), { kind: "small", repeats: true });
  const later = button("Later steps", () => turnTo((pageEnd ?? 0) + STEPS_PER_PAGE), { kind: "small", repeats: true });
  const stepNumber = h("input", { type: "number", required: true, min: 1, "aria-label": "Step number", placeholder: "Step number" });
  const finder = h("div", "inline-form", form(goToStep, stepNumber, submitButton("Go to step", "")));
  const panes = h("div", { class: "split", hidden: true }, h("div", "stack", finder, earlier, list, later), details);
  const showRows = liveList(list, (/** @type {import("../components/timeline.js").TimelineRow} */ row) => timelineRow(row, select));
  const showDetails = liveRegion(details, (/** @type {Step} */ step) => [
    h("header", "row", h("h2", "grow", `Step ${step.step}`), stepActions(task, step.step, me)),
    facts([
      ["Saved", formatDateTime(step.committed_at)],
      ["Waiting for", step.waits_for.map(describeWait).join(", ")],
    ]),
    step.output && section("Output since the previous step", outputBlock(step.output)),
    step.calls.length > 0 && section("Calls that ended since the previous step", callTable(step.calls)),
  ]);

  function showSelection() {
    const step = steps.find((candidate) => candidate.step === selected) ?? steps.at(-1);
    if (step) showDetails(step);
    markSelected(list, String(step?.step));
  }

  /** @param {string} key */
  function select(key) {
    selected = Number(key);
    updateAddress({ row: key });
    showSelection();
    reveal(details);
  }

  const load = coalesced(async () => {
    const page = await request(path`/api/tasks/${task.task_id}/steps`, { query: { cursor: pageEnd && pageEnd + 1, limit: STEPS_PER_PAGE }, signal });
    steps = page.steps;
    const reason = count > 0 ? "The steps on this page are no longer retained." : "A task saves a step before a long wait or a call with side effects.";
    fill(status, steps.length === 0 && emptyState("layers", "No steps", reason));
    panes.hidden = count === 0;
    finder.hidden = count <= STEPS_PER_PAGE;
    stepNumber.max = String(count);
    earlier.hidden = page.next_cursor === undefined;
    later.hidden = pageEnd === undefined;
    showRows(foldWaits(steps.map(rowOf)));
    showSelection();
  });

  /** @param {number} end */
  function turnTo(end) {
    pageEnd = end < count ? end : undefined;
    return load();
  }

  async function goToStep() {
    const number = stepNumber.valueAsNumber;
    await turnTo(number + STEPS_PER_PAGE - 1);
    // A page of large steps is short, and keeps only its last steps.
    if (steps[0]?.step > number) await turnTo(number);
    if (!steps.some((step) => step.step === number)) throw new Error(`Step ${number} is no longer retained.`);
    select(String(number));
  }

  return {
    content: [status, panes],
    update({ steps: taken = 0 }) {
      const isOutdated = taken !== count && (pageEnd === undefined || steps.length === 0);
      count = taken;
      if (isOutdated) load().catch(showErrorIn(status));
    },
  };
}
