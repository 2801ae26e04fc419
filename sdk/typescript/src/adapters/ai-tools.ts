// Lets code call the tools of the AI SDK as that framework would.

import { asSchema, type FlexibleSchema, jsonSchema, type Tool, type ToolExecutionOptions } from "ai";
import { validate } from "../schema.ts";
import { needsApproval, type ToolWithContext } from "../tools.ts";
import { innerCallId } from "./shared.ts";

export type OuterCall = ToolExecutionOptions<unknown>;

/** Returns a function that binds the tool to the model's call of the code tool. */
export async function convertTool(
  name: string,
  tool: Tool,
  settings: { context: unknown; needsApproval: boolean },
): Promise<(call: OuterCall) => ToolWithContext> {
  if (typeof tool?.execute !== "function") {
    throw new TypeError(`the tool ${name} has no execute function, so code can't call it; give it to the model directly`);
  }
  if (!tool.inputSchema && ("input_schema" in tool || "parameters" in tool)) {
    throw new TypeError(`the tool ${name} has no inputSchema; create it with tool() from ai, or pass it to the session`);
  }
  const { description, execute } = tool;
  const declaration = {
    description: typeof description === "function" ? description({ context: await contextOf(name, tool, settings.context) }) : description,
    input_schema: await resolveSchema(tool.inputSchema),
    output_schema: tool.outputSchema && (await resolveSchema(tool.outputSchema)),
    safe: tool.replay === "safe",
  };
  return (call) => ({
    ...declaration,
    get needs_approval() {
      return settings.needsApproval || needsApproval(tool, execute);
    },
    with_context: true,
    async execute(input, inner) {
      const context = await contextOf(name, tool, settings.context ?? call.context);
      const options = { ...call, toolCallId: innerCallId(inner), abortSignal: inner.signal, context };
      await tool.onInputStart?.(options);
      await tool.onInputAvailable?.({ ...options, input });
      return finalValue(execute.call(tool, input, options));
    },
  });
}

/** Waits for a lazy schema. If the framework cannot convert it, the library's more lenient conversion applies. */
async function resolveSchema(given: FlexibleSchema): Promise<object> {
  const schema = asSchema(given);
  try {
    return jsonSchema(await schema.jsonSchema, { validate: schema.validate });
  } catch {
    return "~standard" in given ? given : schema;
  }
}

async function contextOf(name: string, { contextSchema }: Tool, context: unknown): Promise<unknown> {
  try {
    return await validate(contextSchema && asSchema(contextSchema), context);
  } catch (cause) {
    throw new TypeError(`the context of ${name} is invalid; pass it to codeTools as toolsContext.${name}`, { cause });
  }
}

/** A tool that streams yields its result last. */
async function finalValue(result: unknown): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return result;
  let last: unknown;
  for await (last of result as AsyncIterable<unknown>);
  return last;
}
