// One task or schedule: its header, actions and details, around a panel that follows the task's changes.

import { button, copyText, openDialog } from "../components/actions.js";
import { badge, facts, metaItems, notice, pageHeader, section, tabs, timeAgo } from "../components/basics.js";
import { address, ownerOf, path } from "../lib/address.js";
import { post, request } from "../lib/api.js";
import { fill, h, liveRegion } from "../lib/dom.js";
import { formatDateTime, formatDuration, shortId } from "../lib/format.js";
import { follow } from "../lib/stream.js";
import { scheduleActions, schedulePanel } from "./schedule.js";
import { stepsPanel } from "./task-steps.js";
import { timelinePanel } from "./task-timeline.js";
import { displayStatus, stateSummary } from "./tasks.js";

/** The number of latest steps whose output is streamed. Earlier output is shown with its step. */
const OUTPUT_STEPS = 200;
/** The warning before a task runs again names at most this many calls. */
const EFFECTS_MAX = 5;

/**
 * @param {Task} task
 * @param {AbortSignal} signal
 */
async function sideEffectWarning({ task_id }, signal) {
  /** @type {{ events: TimelineEvent[], next_cursor?: string }} */
  const { events, next_cursor } = await request(path`/api/tasks/${task_id}/timeline`, { signal });
  const calls = events.filter((event) => event.side_effect);
  return notice(
    "warn",
    h("p", "strong", "This task may have had side effects, and a new run repeats them."),
    calls.slice(-EFFECTS_MAX).map((call) => h("p", "mono", call.summary)),
    (next_cursor || calls.length > EFFECTS_MAX) && h("p", "", "See the timeline for earlier calls."),
  );
}

/**
 * @param {Task} task
 * @param {AbortSignal} viewSignal Keeps the dialog from opening over another task's page.
 */
async function confirmRerun(task, viewSignal) {
  openDialog({
    title: "Run this task again?",
    content: [h("p", "", "A new task runs the same code with the same input, from the first line."), task.called_out && (await sideEffectWarning(task, viewSignal))],
    confirm: task.called_out ? "Run again anyway" : "Run again",
    kind: task.called_out ? "danger" : "primary",
    async action(signal, idempotencyKey) {
      const created = await post(path`/api/tasks/${task.task_id}/rerun`, undefined, { query: { force: task.called_out }, idempotencyKey, signal });
      location.hash = address("tasks", created.task_id);
    },
  });
}

/**
 * @param {Task} task
 * @param {Me} me
 * @param {AbortSignal} viewSignal
 */
function taskActions(task, me, viewSignal) {
  if (task.finished_at) return !task.cron && button("Run again", () => confirmRerun(task, viewSignal), { icon: "undo" });
  const noun = task.cron ? "schedule" : "task";
  const consequence = task.cron
    ? "The schedule creates no more tasks, and cannot be resumed. The tasks that it has created are not affected."
    : "Whatever the program is waiting for is rejected with an AbortError. From then on, only its clean-up code can have side effects.";
  const cancel = () =>
    openDialog({
      title: `Cancel this ${noun}?`,
      content: h("p", "", consequence),
      confirm: `Cancel the ${noun}`,
      kind: "danger",
      action: (signal) => post(path`/api/tasks/${task.task_id}/cancel`, undefined, { query: { owner: ownerOf(task, me) }, signal }),
    });
  return [task.cron && scheduleActions(task.task_id, Boolean(task.paused)), button(`Cancel ${noun}`, cancel, { icon: "stop" })];
}

/** @param {Task} task */
function headline(task) {
  const items = task.cron
    ? [[h("code", "", task.cron), ` ${task.time_zone ?? "UTC"}`], stateSummary(task)]
    : [["Created ", timeAgo(task.created_at)], task.duration_ms !== undefined && `Took ${formatDuration(task.duration_ms)}`];
  return [badge(displayStatus(task)), metaItems(...items)];
}

/**
 * @param {Task} task
 * @param {Me} me
 */
function taskFacts(task, me) {
  return facts([
    ["Id", h("code", "", task.task_id)],
    ["Created", formatDateTime(task.created_at)],
    ["Owner", task.belongs_to],
    ["Session", task.session && h("a", { href: address("sessions", task.session, { owner: ownerOf(task, me) }) }, task.session)],
    ["Retries", task.retries > 0 && `Up to ${task.retries}`],
    ["Node", task.node],
    ["Deadline", !task.finished_at && task.deadline && timeAgo(task.deadline)],
    ["Labels", Object.entries(task.labels ?? {}).map(([name, value]) => `${name}=${value}`).join(", ")],
  ]);
}

/** @param {View} view */
export async function taskView(view) {
  const { root, query, signal, me } = view;
  /** @type {Task} */
  let task = await request(path`/api/tasks/${view.id}`, { signal });
  const id = task.task_id;
  const showsSteps = query.get("tab") === "steps" || Number(query.get("row")) > 0;
  const panel = task.cron ? schedulePanel(task) : (showsSteps ? stepsPanel : timelinePanel)(task, view);
  const summary = h("div", "meta");
  const actions = h("div", "actions");
  const details = h("div", "card");
  const showActions = liveRegion(actions, () => me.role !== "viewer" && taskActions(task, me, signal));
  const showDetails = liveRegion(details, () => taskFacts(task, me));

  function render() {
    fill(summary, headline(task));
    // Pause becomes Resume, and should keep the focus.
    const focused = [...actions.children].indexOf(document.activeElement ?? actions);
    showActions([task.finished_at, task.paused]);
    actions.querySelectorAll("button")[focused]?.focus();
    showDetails([task.node, task.deadline, task.belongs_to, task.finished_at]);
    panel.update(task);
  }

  const header = pageHeader(task.name ?? `${task.cron ? "Schedule" : "Task"} ${shortId(id)}`, {
    parent: task.parent ? ["Schedule", address("tasks", task.parent)] : ["Tasks", address("tasks")],
    summary: [summary, button("Copy id", () => copyText(id), { icon: "copy", kind: "quiet small" })],
    actions,
  });
  const parts = tabs("Parts of the task", [
    { label: "Timeline", href: address("tasks", id), isCurrent: !showsSteps },
    { label: "Steps", href: address("tasks", id, { tab: "steps" }), isCurrent: showsSteps },
  ]);
  fill(root, header, !task.cron && parts, panel.content, !showsSteps && section("Details", details));
  render();
  await follow(path`/api/tasks/${id}/events`, { query: { output_steps: panel.onOutput ? OUTPUT_STEPS : 1 }, signal }, (name, data) => {
    if (name === "output") {
      panel.onOutput?.(data);
    } else if (JSON.stringify(data) !== JSON.stringify(task)) {
      task = data;
      render();
    }
  });
}
