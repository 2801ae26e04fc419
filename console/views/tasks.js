// The list of tasks, in which a schedule is one row.

import { badge, emptyState, metaItems, pageHeader, tabs, timeAgo, toneOf } from "../components/basics.js";
import { icon } from "../components/icons.js";
import { searchField } from "../components/search.js";
import { pagedList } from "../components/table.js";
import { address } from "../lib/address.js";
import { h } from "../lib/dom.js";
import { formatDateTime, formatDuration, humanize, shortId } from "../lib/format.js";

const FILTERS = ["", "waiting", "running", "queued", "scheduled", "succeeded", "failed", "cancelled", "dead"];
/** The other tabs select a status, and include the tasks that schedules created. @type {Record<string, Query>} */
const QUERIES = {
  "": { group_schedules: true },
  waiting: { waiting: true },
  running: { status: "running", waiting: false },
  scheduled: { status: "scheduled", group_schedules: true },
};
/** @type {Record<string, import("../components/icons.js").IconName>} */
const RUN_ICONS = { succeeded: "check", failed: "close", dead: "close", cancelled: "stop" };

/**
 * A task's status, with the states of a running task told apart.
 * @param {Task} task
 */
export function displayStatus({ status, waiting, cancelling, paused }) {
  if (cancelling) return "cancelling";
  if (paused) return "paused";
  if (waiting?.approvals?.length || waiting?.signals?.some((ask) => ask.question)) return "needs_input";
  return status === "running" && (waiting?.parked || waiting?.signals?.length) ? "waiting" : status;
}

/** @param {Task} task */
export function taskTitle(task) {
  return task.name || task.summary || shortId(task.task_id);
}

/** The results of a schedule's latest tasks, oldest first. @param {ScheduledRun[]} runs */
function recentRuns(runs) {
  const links = runs.toReversed().map((run) => {
    const label = [`${humanize(run.status)} at ${formatDateTime(run.run_at)}`, run.error ?? run.result_text].filter(Boolean).join(": ");
    return h("a", { class: toneOf(run.status), href: address("tasks", run.task_id), title: label, "aria-label": label }, icon(RUN_ICONS[run.status] ?? "clock"));
  });
  return h("div", "recent-runs", links);
}

/** What a task waits for or failed with, in a few words. @param {Task} task @returns {Child} */
export function stateSummary({ status, waiting, run_at, paused, failed_attempts }) {
  if (status === "scheduled") return !paused && ["Next ", timeAgo(run_at)];
  if (status === "queued") return ["Due ", timeAgo(run_at)];
  if (status === "failed" || status === "dead") return failed_attempts?.at(-1)?.message;
  if (waiting?.approvals?.length) return "Waits for approval";
  const [ask] = waiting?.signals ?? [];
  if (ask) return ask.question ?? `Waits for signal ${ask.name}`;
  if (waiting?.client_calls?.length) return `Waits for its client to answer ${waiting.client_calls[0].tool}`;
  if (waiting?.calls?.length) return `Waits for ${waiting.calls[0]}`;
  return waiting?.hindrance ?? (waiting?.until && ["Wakes ", timeAgo(waiting.until)]);
}

/** @param {Task} task */
function titleCell(task) {
  const labels = Object.entries(task.labels ?? {}).map(([name, value]) => `${name}=${value}`);
  const identity = task.parent ? formatDateTime(task.created_at) : h("code", "", task.cron ?? shortId(task.task_id));
  return [
    h("a", { class: !task.name && "mono", href: address("tasks", task.task_id) }, taskTitle(task)),
    h("div", "task-context help", metaItems(identity, stateSummary(task), task.session && `Session ${task.session}`, ...labels)),
  ];
}

/** @type {import("../components/table.js").Column<Task>[]} */
const COLUMNS = [
  { title: "Task", class: "primary", cell: titleCell },
  { title: "Status", cell: (task) => h("div", "task-status", badge(displayStatus(task)), task.runs && recentRuns(task.runs)) },
  { title: "Duration", class: "numeric optional", cell: (task) => task.duration_ms !== undefined && formatDuration(task.duration_ms) },
  { title: "Created", class: "numeric optional muted", cell: (task) => timeAgo(task.created_at) },
];

/**
 * @param {string} status
 * @param {string} words
 */
function emptyList(status, words) {
  if (words) return emptyState("clock", "No matching tasks", `No ${status} task has “${words}” in its name, id, code, session or labels.`);
  if (status === "scheduled") return emptyState("clock", "No schedules", ["Create one with ", h("code", "", "mcp-v8 task create --cron"), "."]);
  if (status) return emptyState("clock", `No ${status} tasks`, "Tasks appear here as soon as they have this status.");
  const start = h("a", { class: "button primary", href: address("playground") }, "Create one in the playground");
  return emptyState("clock", "No tasks yet", "A task is code that survives restarts, and can wait for a timer or a person for days.", start);
}

/** @param {View} view */
export function tasksView(view) {
  const { root, query } = view;
  const status = query.get("status") ?? "";
  const scope = { owner: query.get("owner"), parent: query.get("parent") };
  const search = searchField(view, "Search tasks", (text, signal) => {
    const words = text.trim();
    const filters = FILTERS.map((filter) => ({
      label: filter === "scheduled" ? "Schedules" : humanize(filter || "all"),
      href: address("tasks", undefined, { ...scope, status: filter, search: words }),
      isCurrent: filter === status,
    }));
    const list = pagedList({
      label: "Tasks",
      path: "/api/tasks",
      query: { ...(QUERIES[status] ?? { status }), ...(scope.parent && { group_schedules: undefined }), ...scope, search: words },
      read: (page) => /** @type {Task[]} */ (page.tasks),
      columns: COLUMNS,
      empty: emptyList(status, words),
      signal,
    });
    return h("div", "stack roomy", tabs("Status", filters), list);
  });
  const schedule = scope.parent && h("a", { href: address("tasks", scope.parent) }, `Created by the schedule ${shortId(scope.parent)}`);
  root.append(pageHeader("Tasks", { summary: schedule || (scope.owner && `Owned by ${scope.owner}`), actions: search.input }), search.results);
}
