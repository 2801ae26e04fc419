// The parts of the task view that only a schedule has: its controls and its recent results.

import { button, toast } from "../components/actions.js";
import { badge, emptyState, section } from "../components/basics.js";
import { sourceView } from "../components/source.js";
import { liveTable } from "../components/table.js";
import { address, path } from "../lib/address.js";
import { post, randomId } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { formatDateTime, formatDuration } from "../lib/format.js";

/** @type {import("../components/table.js").Column<ScheduledRun>[]} */
const COLUMNS = [
  { title: "Time", cell: (run) => h("a", { href: address("tasks", run.task_id) }, formatDateTime(run.run_at)) },
  { title: "Status", cell: (run) => badge(run.status) },
  { title: "Result", class: "primary mono optional", cell: (run) => run.error ?? (run.result_text !== "undefined" && run.result_text) },
  { title: "Duration", class: "numeric optional", cell: (run) => run.duration_ms !== undefined && formatDuration(run.duration_ms) },
];

/**
 * @param {string} id
 * @param {boolean} isPaused
 */
export function scheduleActions(id, isPaused) {
  async function runNow() {
    await post(path`/api/tasks/${id}/trigger`, undefined, { idempotencyKey: randomId() });
    toast("Task created");
  }
  const toggle = () => post(path`/api/tasks/${id}/${isPaused ? "resume" : "pause"}`, undefined);
  return [button("Run now", runNow, { icon: "play", kind: "primary" }), button(isPaused ? "Resume" : "Pause", toggle)];
}

/**
 * @param {Task} schedule
 * @returns {TaskPanel}
 */
export function schedulePanel(schedule) {
  const runs = liveTable("Recent runs", COLUMNS);
  const empty = emptyState("clock", "No recent runs", "Each run of this schedule appears here with its result.");
  const all = h("p", "", h("a", { href: address("tasks", undefined, { parent: schedule.task_id }) }, "All runs"));
  return {
    content: [section("Recent runs", runs.element, empty, all), section("Source", sourceView(schedule.code ?? "", schedule.language).element)],
    update(task) {
      runs.update(task.runs ?? []);
      runs.element.hidden = !task.runs;
      empty.hidden = Boolean(task.runs);
    },
  };
}
