// The definition of the tool with which a model runs code.

import type { Declaration } from "./tools.ts";
import type { Transport } from "./transport.ts";

export interface Definition {
  name: string;
  description: string;
  input_schema: { type: "object"; properties: { code: { type: "string" } }; required: string[]; additionalProperties: false };
  needs_task: boolean;
}

/** `fields` are the request fields that each run will have. */
export function fetchDefinition(transport: Transport, fields: object, tools: Declaration[]): Promise<Definition> {
  return transport.post("/api/code-tool", { ...fields, tools });
}
