// Checks what the compiler infers for users of the adapters. This file is not run.

import { ToolNode } from "@langchain/langgraph/prebuilt";
import { generateText, type InferUITools, ToolLoopAgent, tool } from "ai";
import { createDeepAgent } from "deepagents";
import { createAgent, tool as langChainTool } from "langchain";
import { connect } from "mcp-v8-client";
import { type CodeTools, codeTools, workerTools } from "mcp-v8-client/ai";
import { codeTools as langChainTools } from "mcp-v8-client/langchain";
import { z } from "zod";

const js = connect("http://127.0.0.1:8080");
const session = await js.session();
const python = await (await js.session("a", { language: "python" })).fork();
const schema = z.object({ cents: z.int() });
const pay = tool({ inputSchema: schema, contextSchema: z.object({ user: z.string() }), execute: ({ cents }) => cents });

const tools = await codeTools(session, { tools: { pay }, needs_approval: ["pay"], toolsContext: { pay: { user: "ann" } } });
const { staticToolResults } = await generateText({ model: "openai/gpt-5", prompt: "", tools });
for (const result of staticToolResults) {
  if (result.toolName === "run_js") result.input.code satisfies string;
  else result.input.approval_id satisfies string;
  result.output.images[0].base64 satisfies string;
  // @ts-expect-error The output has no such field.
  result.output.stdout;
}
"waiting" satisfies InferUITools<CodeTools>["run_js"]["output"]["status"];
new ToolLoopAgent({ model: "openai/gpt-5", tools: await codeTools(python), activeTools: ["run_python"] });
// @ts-expect-error A Python session has run_python.
(await codeTools(python)).run_js;
// @ts-expect-error There is no such tool.
await codeTools(session, { tools: { pay }, needs_approval: ["pya"] });
// @ts-expect-error The context does not match its schema.
await codeTools(session, { tools: { pay }, toolsContext: { pay: { user: 1 } } });
js.worker(await workerTools({ tools: { pay }, needs_approval: ["pay"], toolsContext: { pay: { user: "ann" } } }));

const existing = [langChainTool(({ cents }) => cents, { name: "pay", schema }), langChainTool((text: string) => text, { name: "echo" })];
createAgent({ model: "openai:gpt-5", tools: await langChainTools(session, { tools: existing }) });
createDeepAgent({ tools: [...existing, ...(await langChainTools(session))] });
const [runPython] = await langChainTools(python);
new ToolNode([runPython]);
runPython.name satisfies "run_python";
await runPython.invoke({ code: "1" });
// @ts-expect-error The input has no such field.
await runPython.invoke({ script: "1" });
