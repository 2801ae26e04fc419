// Delivers denials to waiting code, and tells the model their effect. The AI SDK does not call a denied tool.

import { isToolUIPart, type UIMessage } from "ai";
import { type Decisions, UnknownApprovalError } from "../code-task.ts";
import type { CodeTool, ResumeOptions } from "../code-tool.ts";
import { AccessError, NotFoundError } from "../errors.ts";
import { type Reply, withPreface } from "../reply.ts";
import { textWithConfirmation, withEndNote } from "./ai-approvals.ts";
import type { Answer, ConversationHistory } from "./ai-history.ts";

const DENIED = "The person denied the call.";
const OUTCOME_HEADING = "\n\nOutcome of the denial:\n";
const CANCELLED = "The code was cancelled, because the application may not deny its call. Its earlier calls have taken effect.";

/** Advances a task with the conversation's denials. */
export async function resumeWithDenials(
  codeTool: CodeTool,
  history: ConversationHistory,
  taskId: string,
  controls: ResumeOptions,
): Promise<Reply> {
  try {
    return await resumeWithKnown(codeTool, taskId, history.decisions(taskId), { ...controls, veto: true });
  } catch (error) {
    if (!isRefusedDecision(error) || history.denials(taskId).length === 0) throw error;
    // The denial stays in the conversation, so every later request would fail too. A task's author may always cancel it.
    console.warn(`mcp-v8: task ${taskId} is cancelled, because its denial failed: ${error.message}`);
    await codeTool.cancel(taskId);
    return withPreface(CANCELLED, await codeTool.resume(taskId, {}, controls));
  }
}

/** The model copies approval ids, and can get one wrong. That denial stays in the conversation, so it must not throw. */
async function resumeWithKnown(codeTool: CodeTool, taskId: string, decisions: Decisions, options: ResumeOptions): Promise<Reply> {
  try {
    return await codeTool.resume(taskId, decisions, options);
  } catch (error) {
    if (!(error instanceof UnknownApprovalError)) throw error;
    const known = Object.entries(decisions).filter(([approvalId]) => !error.approvalIds.includes(approvalId));
    const notice = `The denial of ${error.approvalIds.join(", ")} had no effect, because the task has no such approval.`;
    return withPreface(notice, await codeTool.resume(taskId, Object.fromEntries(known), options));
  }
}

/** The task does not exist for a key that belongs to another owner and is no approver's. */
export function isRefusedDecision(error: unknown): error is Error {
  return error instanceof AccessError || error instanceof NotFoundError;
}

/** Returns a correction if a denied call had been approved elsewhere, unless the denial already has one. */
export async function lateDenialNotice(codeTool: CodeTool, denial: Answer): Promise<string> {
  const { task_id, approval_id, tool } = denial.input;
  const state = hasOutcome(denial) ? undefined : await codeTool.approvedCallState(task_id, approval_id);
  if (state === undefined) return "";
  const effect = state === "succeeded" ? "The call ran despite the denial." : "The denial stopped the call only if it had not started.";
  return `An approver had already approved ${tool} (${approval_id}). ${effect}`;
}

/** Delivers the denials, and appends their outcomes to their reasons, which are all that the framework shows the model. */
export async function reportDenials(
  codeTool: CodeTool,
  history: ConversationHistory,
  uiMessages: UIMessage[],
  controls: ResumeOptions,
): Promise<void> {
  const advanced = new Set<string>();
  for (const denial of history.denials().reverse()) {
    const taskId = denial.input.task_id;
    if (hasOutcome(denial) || !(await codeTool.owns(taskId))) continue;
    let result = "";
    if (!advanced.has(taskId) && !history.hasSeenEnd(taskId) && !history.willConfirm(taskId)) {
      advanced.add(taskId);
      const reply = await resumeWithDenials(codeTool, history, taskId, controls);
      if (denial.isNew || !reply.waiting) result = resultText(reply, codeTool.can_decide);
    }
    const outcome = [await lateDenialNotice(codeTool, denial), result].filter(Boolean).join("\n");
    if (outcome) setReason(denial, uiMessages, `${denial.response.reason || DENIED}${OUTCOME_HEADING}${outcome}`);
  }
}

function hasOutcome({ response }: Answer): boolean {
  return response.reason?.includes(OUTCOME_HEADING) ?? false;
}

function resultText(reply: Reply, canDecide: boolean): string {
  if (reply.waiting) return textWithConfirmation(reply, canDecide);
  const isOnlyText = reply.images.length + Object.keys(reply.files).length === 0;
  return isOnlyText ? withEndNote(reply).text : `${reply.text}\nThe result of your next code will have the images and files.`;
}

/** Frozen messages stay as they are, and the result of the model's next code then has the outcome. */
function setReason({ response, result }: Answer, uiMessages: UIMessage[], reason: string): void {
  Reflect.set(response, "reason", reason);
  if (result)
    Reflect.set(
      result,
      "output",
      result.output.type === "execution-denied" ? { ...result.output, reason } : { type: "error-text", value: reason },
    );
  for (const part of uiMessages.flatMap((message) => message.parts)) {
    if (isToolUIPart(part) && part.approval?.id === response.approvalId) Reflect.set(part.approval, "reason", reason);
  }
}
