// Collects everything that waits for a person.
//
// It polls instead of streaming: its three lists would take half of a browser's connections to an HTTP/1.1 host.

import { connection, requestOptional } from "./api.js";
import { untilVisible } from "./stream.js";

const ITEMS_MAX = 100;
/** A filtered page covers 10,000 tasks, so this searches the latest 100,000. */
const PAGES_MAX = 10;
const PAUSE_MS = { foreground: 1500, background: 10_000 };
/** Between two polls, wait at least this many times as long as a poll took. */
const PAUSE_FACTOR = 5;

/**
 * Reads up to `ITEMS_MAX` items of a list. A list that this node does not offer is empty.
 * @param {"approvals" | "tasks" | "agents"} name
 * @param {Query} filter
 * @param {AbortSignal} signal
 */
async function readList(name, filter, signal) {
  const items = [];
  /** @type {Query | undefined} */
  let position = {};
  for (let pages = 0; position && pages < PAGES_MAX && items.length < ITEMS_MAX; pages++) {
    /** @type {Json} */
    const page = await requestOptional(`/api/${name}`, { query: { ...filter, ...position, limit: ITEMS_MAX }, signal });
    if (!page) break;
    items.push(...page[name]);
    position = page.next_cursor && { cursor: page.next_cursor };
  }
  return { items, isPartial: Boolean(position?.cursor) };
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Inbox>}
 */
export async function readInbox(signal) {
  const lists = await Promise.all([
    readList("approvals", {}, signal),
    readList("tasks", { has_question: true }, signal),
    readList("agents", { status: "waiting" }, signal),
  ]);
  /** @type {[Approval[], Task[], Agent[]]} */
  const [approvals, tasks, waitingAgents] = [lists[0].items, lists[1].items, lists[2].items];
  const questions = tasks.flatMap(questionsOf).filter((question) => question.ask.question);
  // A wait with a task is already listed as that task's approval or question, and an overload needs no person.
  const agents = waitingAgents.filter(({ waiting }) => waiting && !waiting.task_id && ["question", "budget"].includes(waiting.reason));
  const count = approvals.length + questions.length + agents.length;
  return { approvals, questions, agents, count, isPartial: lists.some((list) => list.isPartial) };
}

/**
 * The signals that a task waits for.
 * @param {Task} task
 * @returns {Question[]}
 */
export function questionsOf({ task_id, name, belongs_to, waiting }) {
  return (waiting?.signals ?? []).map((ask) => ({ task_id, name, belongs_to, ask }));
}

/**
 * Passes the inbox to `onInbox` periodically and after each write by this page, until `signal` aborts.
 * @param {"foreground" | "background"} priority
 * @param {AbortSignal} signal
 * @param {(inbox: Inbox) => void} onInbox
 */
export async function watchInbox(priority, signal, onInbox) {
  while (!signal.aborted) {
    await untilVisible(signal);
    const listener = new AbortController();
    const written = new Promise((resolve) => connection.addEventListener("write", resolve, { signal: AbortSignal.any([signal, listener.signal]) }));
    const startMs = performance.now();
    onInbox(await readInbox(signal));
    const pauseMs = Math.max(PAUSE_MS[priority], (performance.now() - startMs) * PAUSE_FACTOR);
    await Promise.race([written, new Promise((resolve) => setTimeout(resolve, Math.min(pauseMs, 30_000)))]);
    listener.abort();
  }
}
