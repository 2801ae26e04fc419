// The definition of the tool with which a model runs code.

import { ApiError } from "./errors.ts";
import type { Declaration } from "./tools.ts";
import type { Transport } from "./transport.ts";

const INTRODUCTION =
  "Runs JavaScript or TypeScript in a sandbox, and returns the console output and the value of the last expression. " +
  "Top-level `await` works. Variables, functions and files (`node:fs`) persist between calls.";

export interface Definition {
  name: string;
  description: string;
  input_schema: { type: "object"; properties: { code: { type: "string" } }; required: string[]; additionalProperties: false };
  needs_task: boolean;
}

/** `fields` are the request fields that each run will have. */
export async function fetchDefinition(transport: Transport, fields: { language?: string }, tools: Declaration[]): Promise<Definition> {
  try {
    return await transport.post("/api/code-tool", { ...fields, tools });
  } catch (error) {
    if (error instanceof ApiError && error.code === "not_found" && fields.language !== "python") return fallback(tools);
    throw error;
  }
}

/** Describes what the client knows by itself, for a 0.4.0 node. */
function fallback(tools: Declaration[]): Definition {
  const functions = tools.map((tool) => [
    `The code can call: await tools.${tool.name}(args)`,
    tool.description,
    tool.needs_approval && "Each call waits for a person's approval, and throws if it is denied.",
    tool.input_schema && `JSON Schema of args: ${JSON.stringify(tool.input_schema)}`,
    tool.output_schema && `JSON Schema of result: ${JSON.stringify(tool.output_schema)}`,
  ]);
  return {
    name: "run_js",
    description: [INTRODUCTION, ...functions.map((lines) => lines.filter(Boolean).join("\n"))].join("\n\n"),
    input_schema: { type: "object", properties: { code: { type: "string" } }, required: ["code"], additionalProperties: false },
    needs_task: tools.some((tool) => tool.needs_approval),
  };
}
