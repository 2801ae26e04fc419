// Ties the approvals in an AI SDK conversation to the calls that wait on the node.

import { isDeepEqualData } from "ai";
import type { Reply } from "../reply.ts";
import type { Approval, AwaitedSignal } from "../types.ts";

/** A model would need minutes to repeat more, and would probably change something. */
const CONFIRMATION_CHARS_MAX = 32_000;
const REPEAT_WARNING = "This call may already have taken effect. Approving sends it again.";
const CANCEL_WARNING = "Approving stops the code and repeats nothing. Its calls may already have taken effect.";
const LATER_RESULT = "The result of your next code, even of `0`, will say how it continued.";
/** The `tool` of a confirmation that stops code. No real call has this name, because those of tools contain a dot. */
export const CANCEL_CODE = "cancel_code";
/** The adapter stores nothing, so these notes in its results record what the model knows. */
export const TASK_NOTE = /Task ([0-9a-f]{32}) (waits|has ended)\./g;

/** The input of `confirm_call`, which is what the person approves. */
export interface Confirmation {
  task_id: string;
  approval_id: string;
  tool: string;
  arguments: unknown;
  /** Set if the call was approved before, and its result was lost. */
  warning?: string;
}

export function isConfirmation(value: unknown): value is Confirmation {
  const { task_id, approval_id, tool } = Object(value);
  return [task_id, approval_id, tool].every((field) => typeof field === "string" && field !== "");
}

function confirmationOf({ task_id, approval_id, tool, arguments: args, kind }: Approval): Confirmation {
  return { task_id, approval_id, tool, arguments: args, ...(kind === "call" ? {} : { warning: REPEAT_WARNING }) };
}

function cancellationOf(task_id: string, { id, question }: AwaitedSignal): Confirmation {
  return { task_id, approval_id: id, tool: CANCEL_CODE, arguments: { unanswered_question: question }, warning: CANCEL_WARNING };
}

/** Returns what a person can approve. A chat cannot answer a question of the code, so it offers to stop that code. */
export function confirmationsOf(reply: Reply): Confirmation[] {
  if (!reply.waiting) return [];
  return [...reply.approvals.map(confirmationOf), ...reply.questions.map((question) => cancellationOf(reply.task_id, question))];
}

/** Whether the person saw exactly this call. A model may fill in the optional field with an empty value. */
export function describes({ warning, ...input }: Confirmation, expected: Confirmation): boolean {
  return isDeepEqualData(warning ? { ...input, warning } : input, expected);
}

export function withEndNote(reply: Reply): Reply {
  return reply.waiting ? reply : { ...reply, text: `${reply.text}\nTask ${reply.task_id} has ended.` };
}

/** Returns a reply's text. If the person can decide what the code waits for, the last line is the input for `confirm_call`. */
export function textWithConfirmation(reply: Reply, canDecide: boolean): string {
  const [confirmation] = confirmationsOf(reply);
  return confirmation ? `${reply.text}\nTask ${reply.task_id} waits. ${nextStep(reply, confirmation, canDecide)}` : reply.text;
}

function nextStep({ questions }: Reply, confirmation: Confirmation, canDecide: boolean): string {
  const { tool, approval_id } = confirmation;
  const line = JSON.stringify(confirmation);
  const request = `call confirm_call with exactly this input:\n${line}`;
  if (tool === CANCEL_CODE) {
    return `It asks: ${questions[0].question}\nThat can be answered in the mcp-v8 console. To offer to stop the code instead, ${request}`;
  }
  if (canDecide && line.length <= CONFIRMATION_CHARS_MAX) return `To ask the person, ${request}`;
  const cause = canDecide ? `The arguments of ${tool} are too long for confirm_call.` : `This application cannot approve ${tool}.`;
  return `${cause} An approver must decide ${approval_id} in the mcp-v8 console. ${LATER_RESULT}`;
}
