// Lets code call the tools of LangChain as a graph would.

import { ToolMessage } from "@langchain/core/messages";
import { Runnable, type RunnableConfig, type RunnableToolLike } from "@langchain/core/runnables";
import type { StructuredToolInterface } from "@langchain/core/tools";
import { toJsonSchema } from "@langchain/core/utils/json_schema";
import { interopParseAsync, isInteropZodSchema } from "@langchain/core/utils/types";
import { isCommand, isGraphInterrupt } from "@langchain/langgraph";
import { ArgumentsError, validatedByClient } from "../schema.ts";
import { needsApproval, type ToolContext, type ToolWithContext } from "../tools.ts";
import { innerCallId } from "./shared.ts";

const INTERRUPTED = "a tool that code calls can't use interrupt(); remove that, and list the tool in the needs_approval of codeTools";

export type LangChainTool = StructuredToolInterface | RunnableToolLike;

/** Returns a function that binds the tool to the configuration of the model's call. */
export function convertTool(tool: LangChainTool, isListed: boolean): (config: RunnableConfig) => ToolWithContext {
  const input_schema = inputSchema(tool.schema);
  return (config) => ({
    description: tool.description,
    input_schema,
    get needs_approval() {
      return isListed || needsApproval(...flagHolders(tool));
    },
    with_context: true,
    execute: async (args, context) => resultOf(await invoke(tool, args, config, context)),
  });
}

/** The places where a tool, or a runnable inside it, can ask for approval. */
function flagHolders(runnable: unknown): unknown[] {
  // `tool()` keeps the options that it does not know only in `lc_kwargs`.
  const { lc_kwargs, metadata, extras, func, bound, steps } = Object(runnable);
  const inner = [bound, ...Object.values(steps ?? {})].filter(Runnable.isRunnable);
  return [runnable, lc_kwargs, metadata, extras, func, ...inner.flatMap(flagHolders)];
}

/** The tool applies a zod schema itself, and a conversion must not run twice. */
function inputSchema(schema: LangChainTool["schema"]): object {
  return isInteropZodSchema(schema) ? validatedByClient(toJsonSchema(schema, { io: "input", unrepresentable: "any" })) : schema;
}

async function invoke(tool: LangChainTool, args: object, outer: RunnableConfig, context: ToolContext): Promise<unknown> {
  const toolCall = { type: "tool_call", id: innerCallId(context), name: tool.name, args };
  // With a tool call's id in its configuration, `invoke` would turn the result into text. So only the function gets it.
  const config = { ...outer, signal: context.signal, toolCall: undefined, toolCallId: toolCall.id, runName: undefined, runId: undefined };
  let hasStarted = false;
  const call = (input: unknown, manager: unknown, inner: object) => {
    hasStarted = true;
    return Object(tool)._call(input, manager, { ...inner, toolCall });
  };
  // A subclass's own `invoke` may use private fields, which a proxy lacks.
  const isStandard = hasStandardInvoke(tool);
  const callee = isStandard ? new Proxy(tool, { get: (_, key) => (key === "_call" ? call : Reflect.get(tool, key)) }) : tool;
  const input = isStandard ? { ...toolCall, id: undefined } : await bareInput(tool, args);
  try {
    return await (callee as StructuredToolInterface).invoke(input, config);
  } catch (error) {
    if (isStandard && !hasStarted && error instanceof Error && "output" in error) throw new ArgumentsError(error.message);
    throw isGraphInterrupt(error) || Object(error).lc_error_code === "MISSING_CHECKPOINTER" ? new Error(INTERRUPTED) : error;
  }
}

/** A tool from `asTool()` applies its schema only to a tool call, whereas a subclass of `StructuredTool` always does. */
async function bareInput(tool: LangChainTool, args: object): Promise<unknown> {
  if ("call" in tool || !isInteropZodSchema(tool.schema)) return args;
  return interopParseAsync(tool.schema, args).catch((error: Error) => {
    throw new ArgumentsError(error.message);
  });
}

/** Whether `invoke` is that of `StructuredTool`. An application may load another copy of that class, as with `require()`. */
function hasStandardInvoke(holder: object): boolean {
  const parent = Object.getPrototypeOf(holder);
  return Object.hasOwn(holder, "invoke") ? Object.hasOwn(holder, "call") && !("call" in parent) : hasStandardInvoke(parent);
}

function resultOf(output: unknown): unknown {
  if (isCommand(output)) throw new Error("the tool ran, but code can't apply the Command that it returned; give it to the model directly");
  if (!ToolMessage.isInstance(output)) return output;
  if (output.status === "error") throw new Error(output.text);
  return output.content;
}
