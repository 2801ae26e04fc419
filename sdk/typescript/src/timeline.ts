// Finds the approval of a call in a task's timeline, which is the only record of closed approvals.

import { segment } from "./encoding.ts";
import { ApiError } from "./errors.ts";
import type { Transport } from "./transport.ts";

/** The node reads a step for every few events, and the call is usually in the last one. */
const PAGE_EVENTS = 10;

interface TimelineEvent {
  id: string;
  kind: string;
  state: string;
  subject: string;
}

export interface ApprovedCall {
  approvalIds: string[];
  /** The call's state in the timeline. */
  state: string;
}

/** Looks a call up by its own id or that of an approval. Both end with the call's number. A 0.4.0 node has no timeline. */
export async function findApprovedCall(transport: Transport, taskId: string, id: string): Promise<ApprovedCall | "unapproved" | "unknown"> {
  const suffix = id.slice(id.lastIndexOf("-"));
  const path = `/api/tasks/${segment(taskId)}/timeline`;
  let call: TimelineEvent | undefined;
  let cursor: string | undefined;
  try {
    do {
      const page = await transport.get<{ events: TimelineEvent[]; next_cursor?: string }>(path, { limit: PAGE_EVENTS, cursor });
      const events = page.events.filter((event) => event.id.endsWith(suffix)).reverse();
      call ??= events.find((event) => event.id === `call${suffix}`);
      // An earlier attempt of the task may have used the number for another tool.
      const approvals = events.filter(
        ({ kind, state, subject }) => kind === "approval" && state === "succeeded" && subject === call?.subject,
      );
      if (call && approvals.length > 0)
        return { approvalIds: approvals.map((event) => event.id.replace("approval-", "a")), state: call.state };
      cursor = page.next_cursor;
    } while (cursor);
  } catch (error) {
    if (error instanceof ApiError && error.code === "not_found") return "unknown";
    throw error;
  }
  return "unapproved";
}
