// The list of tasks.

import { badge, emptyState, pageHeader, tabs, timeAgo } from "../components/basics.js";
import { pagedList } from "../components/table.js";
import { address } from "../lib/address.js";
import { h } from "../lib/dom.js";
import { formatCount, humanize, shortId } from "../lib/format.js";

const FILTERS = ["", "running", "queued", "scheduled", "succeeded", "failed", "cancelled", "dead"];

/**
 * A task's status, with the states of a running task told apart.
 * @param {Task} task
 */
export function displayStatus({ status, waiting, cancelling }) {
  if (cancelling) return "cancelling";
  if (waiting?.approvals?.length || waiting?.signals?.some((ask) => ask.question)) return "needs_input";
  return status === "running" && waiting?.parked ? "waiting" : status;
}

/** @param {View} view */
export function tasksView({ root, query, signal }) {
  const status = query.get("status") ?? "";
  const scope = { owner: query.get("owner"), parent: query.get("parent") };
  const filters = FILTERS.map((it) => ({ label: humanize(it || "all"), href: address("tasks", undefined, { ...scope, status: it }), isCurrent: it === status }));
  const start = h("a", { class: "button primary", href: address("playground") }, "Create one in the playground");
  const list = pagedList({
    label: "Tasks",
    path: "/api/tasks",
    query: { ...scope, status },
    cursor: "cursor",
    read: (page) => [/** @type {Task[]} */ (page.tasks), page.next_cursor],
    columns: [
      { title: "Task", class: "primary mono", cell: (task) => h("a", { href: address("tasks", task.task_id) }, task.summary || shortId(task.task_id)) },
      { title: "Status", cell: (task) => badge(displayStatus(task)) },
      { title: "Steps", class: "numeric optional", cell: (task) => task.steps && formatCount(task.steps) },
      { title: "Session", class: "optional muted", cell: (task) => task.session },
      { title: "Created", class: "numeric optional muted", cell: (task) => timeAgo(task.created_at) },
    ],
    empty: status
      ? emptyState("clock", `No ${status} tasks`, "Tasks appear here as soon as they have this status.")
      : emptyState("clock", "No tasks yet", "A task is code that survives restarts, and can wait for a timer or a person for days.", start),
    signal,
  });
  const summary = (scope.owner && `Owned by ${scope.owner}`) || (scope.parent && `Created by the schedule ${shortId(scope.parent)}`);
  root.append(pageHeader("Tasks", { summary }), tabs("Status", filters), list);
}
