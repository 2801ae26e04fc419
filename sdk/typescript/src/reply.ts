// What a model gets back for its code. The server renders it, except on a 0.4.0 node.

import { failureText } from "./encoding.ts";
import type { ModelReply } from "./records.ts";
import type { Approval, AwaitedSignal, Contents, Run, TaskInfo } from "./types.ts";

const EDGE_CHARS = 12 << 10;
// biome-ignore lint/suspicious/noControlCharactersInRegex: a colour sequence starts with the escape character
const COLOUR_SEQUENCE = /\x1b\[[0-9;]*m/g;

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

export function runReply(run: Run): Reply {
  return { ...(run.model_reply ?? fallback(run)), files: run.files ?? {}, approvals: [], questions: [], waiting: false };
}

export function finishedReply({ task_id, status, report, model_reply, warnings = [], unknown_calls = [] }: TaskInfo): Reply {
  const doubts = unknown_calls.map((call) => `this call may or may not have taken effect: ${call}`);
  const run = { output: "", ...report, status: status === "succeeded" ? "completed" : status, model_reply };
  return { ...runReply({ ...run, warnings: [...(run.warnings ?? []), ...warnings, ...doubts] }), task_id };
}

export function waitingReply({ task_id, waiting }: TaskInfo, approvals: Approval[]): Reply {
  const text = `The code waits for a person, and will continue as task ${task_id}. Do not send it again.`;
  const questions = waiting?.signals?.filter((signal) => signal.question) ?? [];
  return { text, is_error: false, images: [], files: {}, approvals, questions, waiting: true, task_id };
}

function fallback(run: Run): ModelReply {
  const picture = run.picture_png ?? run.picture;
  const images = picture && picture.media_type !== "image/svg+xml" ? [picture] : [];
  const is_error = run.status !== "completed";
  const sections = [
    run.error ? failureText(run.error) : is_error && `The code ended with the status ${run.status}.`,
    run.result_text !== undefined && `Result:\n${images.length > 0 ? "(an image)" : resultText(run)}`,
    run.output && `Console:\n${run.output.replace(/\n$/, "")}`,
    run.files && `Files: ${Object.keys(run.files).join(", ")}`,
    ...(run.warnings ?? []).map((warning) => `Warning: ${warning}`),
  ];
  const text = bounded(sections.filter(Boolean).join("\n\n").replace(COLOUR_SEQUENCE, ""));
  // Model APIs reject half of a surrogate pair.
  return { text: text.replace(/\p{Surrogate}/gu, "\ufffd"), is_error, images };
}

function resultText({ result, result_text }: Run): string | undefined {
  if (typeof result === "string") return result;
  const json = JSON.stringify(result ?? {});
  return json === "{}" ? result_text : json;
}

function bounded(text: string): string {
  const omitted = text.length - 2 * EDGE_CHARS;
  return omitted > 0 ? `${text.slice(0, EDGE_CHARS)}\n[... ${omitted} characters omitted ...]\n${text.slice(-EDGE_CHARS)}` : text;
}
