// Reads from an AI SDK conversation what the person has decided, and which results the model has seen.

import { isDeepEqualData, type ModelMessage, type ToolApprovalRequest, type ToolApprovalResponse, type ToolResultPart } from "ai";
import type { Decisions } from "../code-task.ts";
import { CANCEL_CODE, type Confirmation, isConfirmation, TASK_NOTE } from "./ai-approvals.ts";

/** An answer to a request for the approval of `confirm_call`. */
export interface Answer {
  toolCallId: string;
  input: Confirmation;
  response: ToolApprovalResponse;
  result?: ToolResultPart;
  /** Whether it is in the last message, so that the model has yet to respond to it. */
  isNew: boolean;
}

export class ConversationHistory {
  readonly #answers: Answer[] = [];
  readonly #waitingTasks = new Set<string>();
  readonly #endedTasks = new Set<string>();

  constructor(messages: ModelMessage[]) {
    const inputs = new Map<string, unknown>();
    const requests = new Map<string, ToolApprovalRequest & { input: unknown }>();
    // Some providers reuse tool call ids, so each part refers to the latest one before it.
    for (const [index, { content }] of messages.entries()) {
      for (const part of typeof content === "string" ? [] : content) {
        if (part.type === "tool-call") inputs.set(part.toolCallId, part.input);
        if (part.type === "tool-result") this.#readResult(part, inputs.get(part.toolCallId));
        if (part.type === "tool-approval-request") requests.set(part.approvalId, { ...part, input: inputs.get(part.toolCallId) });
        if (part.type !== "tool-approval-response") continue;
        const request = requests.get(part.approvalId);
        // An agent's policy may deny a call, but nobody has seen one that it approves.
        if (!isConfirmation(request?.input) || (request.isAutomatic && part.approved === true)) continue;
        this.#answers.push({ toolCallId: request.toolCallId, input: request.input, response: part, isNew: index === messages.length - 1 });
      }
    }
  }

  /** Whether a person has approved this input of this tool call. */
  approves(toolCallId: string, input: Confirmation): boolean {
    return this.#answers.some(
      (answer) => answer.response.approved === true && answer.toolCallId === toolCallId && isDeepEqualData(answer.input, input),
    );
  }

  /** Whether the framework is about to run `confirm_call` for a task. */
  willConfirm(taskId: string): boolean {
    return this.#answers.some(({ input, response, result, isNew }) => input.task_id === taskId && response.approved && isNew && !result);
  }

  /** Returns the denials of calls, for one task or for all. */
  denials(taskId?: string): Answer[] {
    const denials = this.#answers.filter(({ input, response }) => response.approved !== true && input.tool !== CANCEL_CODE);
    return denials.filter(({ input }) => taskId === undefined || input.task_id === taskId);
  }

  /** Returns the denials of a task's calls for the node. A denial is final, as it is there. */
  decisions(taskId: string): Decisions {
    return Object.fromEntries(this.denials(taskId).map(({ input, response }) => [input.approval_id, response.reason || false]));
  }

  hasSeenEnd(taskId: string): boolean {
    return this.#endedTasks.has(taskId);
  }

  /** Returns the tasks that still wait as far as the model knows. */
  waitingTasks(): string[] {
    return [...this.#waitingTasks].filter((taskId) => !this.hasSeenEnd(taskId));
  }

  #readResult(part: ToolResultPart, input: unknown): void {
    const answer = this.#answers.findLast((candidate) => candidate.toolCallId === part.toolCallId && candidate.input === input);
    if (answer) answer.result = part;
    const notes = [...JSON.stringify(part.output, omitBinary).matchAll(TASK_NOTE)];
    for (const [, taskId, state] of notes) (state === "waits" ? this.#waitingTasks : this.#endedTasks).add(taskId);
    if (answer?.response.approved && notes.length === 0 && isSuccess(part.output)) this.#endedTasks.add(answer.input.task_id);
  }
}

export function transcript(messages: ModelMessage[]): string {
  return JSON.stringify(messages, omitBinary);
}

function omitBinary(_key: string, value: unknown): unknown {
  if (ArrayBuffer.isView(value)) return value.byteLength;
  return typeof value === "bigint" ? String(value) : value;
}

function isSuccess(output: ToolResultPart["output"]): boolean {
  return output.type === "json" ? Object(output.value).status === "completed" : ["text", "content"].includes(output.type);
}
