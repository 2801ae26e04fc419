// What a model gets back for its code. The server renders it.

import type { ModelReply } from "./records.ts";
import type { Approval, AwaitedSignal, Contents, Run, TaskInfo } from "./types.ts";

const UNRENDERED = "the code has ended, but the response lacks `model_reply`; a proxy must pass the header `Prefer` to the node";

/** The outcome of a model's code. `text`, `is_error` and `images` are for the model, and the rest is for the application. */
export type Reply = ModelReply & {
  files: Record<string, Contents>;
  approvals: Approval[];
  questions: AwaitedSignal[];
  /** The task of the same turn that waits, if the code was not run because of it. */
  blocked_by?: string;
} & ({ waiting: false; task_id?: string } | { waiting: true; task_id: string });

export function errorReply(text: string): Reply {
  return { text, is_error: true, images: [], files: {}, approvals: [], questions: [], waiting: false };
}

export function withPreface(preface: string, reply: Reply): Reply {
  return preface ? { ...reply, text: `${preface}\n\n${reply.text}` } : reply;
}

export function runReply({ model_reply, files = {} }: Pick<Run, "model_reply" | "files">): Reply {
  if (!model_reply) throw new Error(UNRENDERED);
  return { ...model_reply, files, approvals: [], questions: [], waiting: false };
}

export function finishedReply({ task_id, report, model_reply }: TaskInfo): Reply {
  return { ...runReply({ model_reply, files: report?.files }), task_id };
}

export function waitingReply({ task_id, waiting }: TaskInfo, approvals: Approval[]): Reply {
  const text = `The code waits for a person, and will continue as task ${task_id}. Do not send it again.`;
  const questions = waiting?.signals?.filter((signal) => signal.question) ?? [];
  return { text, is_error: false, images: [], files: {}, approvals, questions, waiting: true, task_id };
}
