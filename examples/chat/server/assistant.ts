// Streams the model's response. The model writes code, and the code calls the application's tools.

import { appendFile } from "node:fs/promises";
import { convertToModelMessages, generateId, isStepCount, isToolUIPart, streamText, tool, toUIMessageStream } from "ai";
import type { Session } from "mcp-v8-client";
import { codeTools } from "mcp-v8-client/ai";
import { z } from "zod";
import { load, save } from "./history.ts";
import { model } from "./model.ts";
import type { Message } from "./protocol.ts";

const instructions = `You analyse CSV files and pay invoices. Compute every figure with code, and answer briefly, without Markdown.
To show a chart, end the code with an SVG string. To offer a download, end it with a File.
If code waits for an approval, use confirm_call at once.`;

const pay = tool({
  description: "Pays a supplier.",
  inputSchema: z.object({ supplier: z.string(), amount: z.number().positive() }),
  needsApproval: true,
  execute: async (payment) => {
    await appendFile("data/payments.jsonl", `${JSON.stringify(payment)}\n`);
    return `Paid ${payment.amount} to ${payment.supplier}.`;
  },
});

export async function* respond(session: Session, abortSignal: AbortSignal) {
  const history = await load();
  // The model needs a decision about each of its parallel calls.
  if (history.at(-1)?.parts.some((part) => isToolUIPart(part) && part.state === "approval-requested")) return;

  // With `messages`, a denial reaches the waiting code at once, and the model learns how that code ended.
  const tools = await codeTools(session, { tools: { pay }, messages: history, abortSignal });
  const messages = await convertToModelMessages<Message>(history, {
    tools,
    convertDataPart: ({ data }) => ({ type: "text", text: `Uploaded: /workspace/${data}` }),
  });
  const { stream } = streamText({ model, instructions, messages, tools, abortSignal, stopWhen: isStepCount(12) });
  yield* toUIMessageStream({
    stream,
    originalMessages: history,
    generateMessageId: generateId,
    onStepEnd: ({ messages }) => save(messages),
    onEnd: ({ messages }) => save(messages),
    onError: String,
    redactToolErrors: false,
  });
}
