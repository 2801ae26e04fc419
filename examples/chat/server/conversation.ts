// Keeps the conversation and its session in step.

import { generateId, isToolUIPart } from "ai";
import { HTTPException } from "hono/http-exception";
import { local } from "mcp-v8-client";
import { closeCalls, load, save } from "./history.ts";
import type { Decision, Message, Part, Prompt } from "./protocol.ts";

// With "refuse", no other run can discard the variables of code that waits for an approval.
const js = await local("data/node");
export const session = await js.session("chat");

/** Starts a turn. An uploaded file goes into the session, and the model gets only its name. */
export async function addPrompt({ text, file }: Prompt): Promise<void> {
  await cancelCode();
  const { commits } = await session.info();
  const parts: Part[] = [{ type: "text", text }];
  if (file) {
    await session.files.write(file.name, file.text);
    parts.push({ type: "data-upload", data: file.name });
  }
  await save([...(await load()).map(closeCalls), { id: generateId(), role: "user", parts, metadata: { commits } }]);
}

/** Records a decision about a stored call, so the browser cannot change what it approves. */
export async function addDecision({ id, approved }: Decision): Promise<void> {
  const messages = await load();
  const calls = messages.at(-1)?.parts.filter(isToolUIPart);
  const call = calls?.find((part) => part.state === "approval-requested" && part.approval.id === id);
  if (!call) throw new Error("This call no longer waits for a decision. Check its outcome in the conversation.");
  // A denial gets its final state at once. The AI SDK converts the two states differently, which invalidates signed reasoning.
  Object.assign(call, { state: approved ? "approval-responded" : "output-denied", approval: { ...call.approval, approved } });
  await save(messages);
}

/** Returns the conversation, the variables and the files to their state before a user's message. */
export async function rewind(id: string): Promise<Message[]> {
  const messages = await load();
  const index = messages.findIndex((message) => message.id === id);
  const commits = messages[index]?.metadata?.commits;
  if (commits === undefined) throw new HTTPException(404, { message: "This turn no longer exists. Reload the page." });
  await cancelCode();
  await session.reset(commits);
  await save(messages.slice(0, index));
  return load();
}

/** Code that waits would otherwise block the session, or outlive a reset. */
async function cancelCode(): Promise<void> {
  const codeTool = await session.codeTool();
  for (const taskId of await codeTool.unfinished()) await codeTool.cancel(taskId);
}
