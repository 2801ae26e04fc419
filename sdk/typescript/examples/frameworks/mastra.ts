// A Mastra agent that is suspended while its code waits for an approval. It needs OPENAI_API_KEY and Node.js 24.

import { createInterface } from "node:readline/promises";
import { openai } from "@ai-sdk/openai";
import { Mastra } from "@mastra/core";
import { Agent } from "@mastra/core/agent";
import { InMemoryStore } from "@mastra/core/storage";
import { createTool } from "@mastra/core/tools";
import { type Approval, type Decisions, local, tool } from "mcp-v8-client";
import { z } from "zod";

const refund = tool({
  description: "Refunds an order.",
  input_schema: z.object({ order: z.int() }),
  needs_approval: true,
  execute: ({ order }) => `refunded ${order}`,
});

await using js = await local();
const codeTool = await (await js.session("support", { tools: { refund } })).codeTool();
using terminal = createInterface({ input: process.stdin, output: process.stdout });

async function ask(approvals: Approval[]): Promise<Decisions> {
  const decisions: Decisions = {};
  for (const call of approvals) {
    const action = call.kind === "call" ? "Allow" : "It may have run already. Repeat";
    decisions[call.approval_id] = (await terminal.question(`${action} ${call.tool} ${JSON.stringify(call.arguments)}? [y/N] `)) === "y";
  }
  return decisions;
}

const runJs = createTool({
  id: codeTool.name,
  description: codeTool.description,
  inputSchema: z.object({ code: z.string() }),
  outputSchema: z.object({ text: z.string(), images: z.array(z.object({ media_type: z.string(), base64: z.string() })) }),
  suspendSchema: z.object({ task_id: z.string(), approvals: z.array(z.unknown()) }),
  resumeSchema: z.object({ decisions: z.record(z.string(), z.union([z.boolean(), z.string()])) }),
  async execute({ code }, { agent, abortSignal, writer }) {
    const controls = { abortSignal, on_output: (line: string) => writer?.write(line) };
    // The stored payload names the task, so the code never starts twice. Each decision names its approval.
    const reply = agent?.suspendPayload
      ? await codeTool.resume(agent.suspendPayload.task_id, agent.resumeData?.decisions, controls)
      : await codeTool.run(code, controls);
    if (reply.waiting) return agent?.suspend({ task_id: reply.task_id, approvals: reply.approvals });
    return { text: reply.text, images: reply.images };
  },
  toModelOutput: ({ text, images }) => ({
    type: "content",
    value: [{ type: "text", text }, ...images.map((image) => ({ type: "image-data", mediaType: image.media_type, data: image.base64 }))],
  }),
});

const instructions = "You handle refunds.";
const support = new Agent({ id: "support", name: "Support", instructions, model: openai("gpt-5"), tools: { [codeTool.name]: runJs } });
// With a persistent store and a directory for local(), another process can resume the run.
const agent = new Mastra({ agents: { support }, storage: new InMemoryStore() }).getAgent("support");

let result = await agent.generate(process.argv[2] ?? "Refund order 17");
while (result.finishReason === "suspended") {
  const { toolCallId, suspendPayload } = result.suspendPayload;
  result = await agent.resumeGenerate({ decisions: await ask(suspendPayload.approvals) }, { runId: result.runId, toolCallId });
}
console.log(result.text);
