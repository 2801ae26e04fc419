// Checks what the compiler infers for users of the library. This file is not run.

import { local, type StandardSchema, type ToolContext, type Tools, tool } from "mcp-v8-client";

declare const input_schema: StandardSchema<{ day: Date }>;

tool({ input_schema, execute: ({ day }) => day.getFullYear() });
// @ts-expect-error The schema has no such field.
tool({ input_schema, execute: ({ month }) => month });
// @ts-expect-error The function disagrees with the schema.
tool({ input_schema, execute: ({ day }: { day: string }) => day });

tool({ input_schema, with_context: true, execute: ({ day }, { signal }) => signal.aborted || day.getFullYear() });
tool({ with_context: true, execute: ({ day }, { call_id }) => call_id + day });
// @ts-expect-error The function would get no context.
tool({ input_schema, execute: (_: unknown, context: ToolContext) => context });

const tools: Tools = {
  plain: ({ day }) => day,
  described: { description: "", execute: ({ day }) => day },
  withContext: { with_context: true, execute: ({ day }, { call_id }) => call_id + day },
};
await using js = await local();
await js.run("1", { tools });
