// Finds the approval of a call in a task's timeline, which is the only record of closed approvals.

import { segment } from "./encoding.ts";
import { exclusively } from "./queue.ts";
import type { Transport } from "./transport.ts";

/** The node reads a step for every few events, and the call is usually in the last one. */
const PAGE_EVENTS = 10;
const CACHE_ENTRIES_MAX = 10_000;

interface TimelineEvent {
  id: string;
  kind: string;
  state: string;
  subject: string;
}

/** Approval ids by call. A decision is final, and without a cache each of many parallel calls would read the whole timeline. */
const approvedCalls = new Map<string, string>();
/** The tools that a task has called without an approval. Their later calls are looked up on only one page. */
const ungatedTools = new Set<string>();

/** Returns the id of the approval that let a call through, if there is one. */
export function findApproval(transport: Transport, taskId: string, tool: string, callId: string): Promise<string | undefined> {
  const toolKey = `${taskId} ${tool}`;
  const cached = (subject: string) => approvedCalls.get(callKey(taskId, subject, callId));
  return exclusively(`timeline ${taskId}`, undefined, async () => {
    if (approvedCalls.size > CACHE_ENTRIES_MAX) approvedCalls.clear();
    if (ungatedTools.size > CACHE_ENTRIES_MAX) ungatedTools.clear();
    if (cached(`tool ${tool}`)) return cached(`tool ${tool}`);
    let subject: string | undefined;
    for await (const events of pages(transport, taskId)) {
      for (const event of events.filter(isApproval)) approvedCalls.set(callKey(taskId, event.subject, event.id), approvalIdOf(event));
      // The subject has the code's spelling of the name.
      subject ??= events.find((event) => event.id === `call-${callNumber(callId)}`)?.subject;
      if (subject && cached(subject)) return cached(subject);
      if (ungatedTools.has(toolKey)) break;
    }
    ungatedTools.add(toolKey);
    return undefined;
  });
}

/** Returns the state of an approval's call, or undefined unless it was approved. */
export async function approvedCallState(transport: Transport, taskId: string, approvalId: string): Promise<string | undefined> {
  let call: TimelineEvent | undefined;
  for await (const events of pages(transport, taskId)) {
    call ??= events.find((event) => event.id === `call-${callNumber(approvalId)}`);
    const decision = events.find((event) => approvalIdOf(event) === approvalId);
    if (decision) return isApproval(decision) ? call?.state : undefined;
  }
  return undefined;
}

/** Returns those of the ids that no approval of the task has had. */
export async function unrecordedApprovals(transport: Transport, taskId: string, approvalIds: string[]): Promise<string[]> {
  const unrecorded = new Set(approvalIds);
  for await (const events of pages(transport, taskId)) {
    for (const event of events) if (event.kind === "approval") unrecorded.delete(approvalIdOf(event));
    if (unrecorded.size === 0) break;
  }
  return [...unrecorded];
}

/** Yields the newest events first. */
async function* pages(transport: Transport, taskId: string): AsyncGenerator<TimelineEvent[]> {
  const path = `/api/tasks/${segment(taskId)}/timeline`;
  let cursor: string | undefined;
  do {
    const page = await transport.get<{ events: TimelineEvent[]; next_cursor?: string }>(path, { limit: PAGE_EVENTS, cursor });
    yield page.events.reverse();
    cursor = page.next_cursor;
  } while (cursor);
}

function isApproval({ kind, state }: TimelineEvent): boolean {
  return kind === "approval" && state === "succeeded";
}

function approvalIdOf({ id }: TimelineEvent): string {
  return id.replace("approval-", "a");
}

/** The ids of a call, of its approvals and of their events end with the same number. */
function callNumber(id: string): string {
  return id.slice(id.lastIndexOf("-") + 1);
}

/** Includes the subject, because an earlier attempt of the task may have used the number for another tool. */
function callKey(taskId: string, subject: string, id: string): string {
  return `${taskId} ${subject} ${callNumber(id)}`;
}
