// Ties the approvals in an AI SDK conversation to the calls that wait on the node.

import { isDeepEqualData, type ModelMessage, type ToolApprovalRequest } from "ai";
import type { Decisions } from "../code-task.ts";
import type { Reply } from "../reply.ts";
import type { Approval } from "../types.ts";

/** A model would need minutes to repeat more, and would probably change something. */
const CONFIRMATION_CHARS_MAX = 32_000;
const REPEAT_WARNING = "This call may already have taken effect. Approving sends it again.";

/** The input of `confirm_call`, which is what the person approves. */
export interface Confirmation {
  task_id: string;
  approval_id: string;
  tool: string;
  arguments: unknown;
  /** Set if the call was approved before, and its result was lost. */
  warning?: string;
}

/** An answer to a request for the approval of `confirm_call`. */
interface Answer {
  toolCallId: string;
  input: Confirmation;
  decision: boolean | string;
}

export function isConfirmation(value: unknown): value is Confirmation {
  const { task_id, approval_id, tool } = Object(value);
  return [task_id, approval_id, tool].every((field) => typeof field === "string" && field !== "");
}

function confirmationOf({ task_id, approval_id, tool, arguments: args, kind }: Approval): Confirmation {
  return { task_id, approval_id, tool, arguments: args, ...(kind === "call" ? {} : { warning: REPEAT_WARNING }) };
}

/** Whether the person saw exactly this call. A model may fill in the optional field with an empty value. */
export function describes({ warning, ...input }: Confirmation, approval: Approval): boolean {
  return isDeepEqualData(warning ? { ...input, warning } : input, confirmationOf(approval));
}

/** Returns a reply's text. If the code waits for an approval, the last line is the input for `confirm_call`. */
export function textWithConfirmation({ text, task_id, approvals: [approval], questions: [question] }: Reply): string {
  if (!approval && question) {
    return `${text}\nTask ${task_id} asks: ${question.question}\nTell the user that someone must answer or cancel it in the mcp-v8 console.`;
  }
  if (!approval) return text;
  const line = JSON.stringify(confirmationOf(approval));
  if (line.length <= CONFIRMATION_CHARS_MAX) return `${text}\nTo ask the person, call confirm_call with exactly this input:\n${line}`;
  const remedy = `An approver must decide ${approval.approval_id} in the mcp-v8 console. The code continues before your next code runs.`;
  return `${text}\nThe arguments of ${approval.tool} are too long for confirm_call. ${remedy}`;
}

/** The decisions that a conversation holds. */
export class ApprovalHistory {
  /** The tasks with a denial after the model's last code. The model has not seen how they continued. */
  readonly newlyDenied = new Set<string>();
  readonly #answers: Answer[] = [];

  constructor(messages: ModelMessage[]) {
    const inputs = new Map<string, unknown>();
    const requests = new Map<string, ToolApprovalRequest & { input: unknown }>();
    // Some providers reuse tool call ids, so each part refers to the latest one before it.
    for (const { content } of messages) {
      for (const part of typeof content === "string" ? [] : content) {
        if (part.type === "tool-call") inputs.set(part.toolCallId, part.input);
        if (part.type === "tool-call" && "code" in Object(part.input)) this.newlyDenied.clear();
        if (part.type === "tool-approval-request") requests.set(part.approvalId, { ...part, input: inputs.get(part.toolCallId) });
        if (part.type !== "tool-approval-response") continue;
        const request = requests.get(part.approvalId);
        const decision = part.approved === true || part.reason || false;
        // An agent's policy may deny a call, but nobody has seen one that it approves.
        if (!isConfirmation(request?.input) || (request.isAutomatic && decision === true)) continue;
        this.#answers.push({ toolCallId: request.toolCallId, input: request.input, decision });
        if (decision !== true) this.newlyDenied.add(request.input.task_id);
      }
    }
  }

  /** Whether a person has approved this input of this tool call. */
  approves(toolCallId: string, input: Confirmation): boolean {
    return this.#answers.some(
      (answer) => answer.decision === true && answer.toolCallId === toolCallId && isDeepEqualData(answer.input, input),
    );
  }

  /** Returns the denials of a task's calls. A denial is final, as on the node. */
  denials(taskId: string): Decisions {
    const denied = this.#answers.filter(({ input, decision }) => input.task_id === taskId && decision !== true);
    return Object.fromEntries(denied.map(({ input, decision }) => [input.approval_id, decision]));
  }
}
