// An agent of the OpenAI Agents SDK whose code asks for approvals. It needs OPENAI_API_KEY and Node.js 24.

import { createInterface } from "node:readline/promises";
import { Agent, tool as agentTool, run } from "@openai/agents";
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

// The SDK's `needsApproval` pauses only before a tool starts, so it cannot show the calls that the code will make.
const runJs = agentTool({
  name: codeTool.name,
  description: codeTool.description,
  parameters: z.object({ code: z.string() }),
  async execute({ code }, _context, details) {
    const controls = { abortSignal: details?.signal, on_output: console.log };
    let reply = await codeTool.run(code, controls);
    while (reply.waiting && reply.approvals.length > 0) reply = await codeTool.resume(reply.task_id, await ask(reply.approvals), controls);
    const images = reply.images.map((image) => ({ type: "image", image: `data:${image.media_type};base64,${image.base64}` }));
    return [{ type: "text", text: reply.text }, ...images];
  },
});

const result = await run(new Agent({ name: "Support", tools: [runJs] }), process.argv[2] ?? "Refund order 17");
console.log(result.finalOutput);
