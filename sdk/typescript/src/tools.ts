// Declares functions as tools.

import { entriesOf } from "./encoding.ts";
import { inputJsonSchema, outputJsonSchema, type StandardSchema } from "./schema.ts";

/** The names of the setting here and in the frameworks. */
const APPROVAL_FIELDS = ["needs_approval", "needsApproval", "requireApproval"];
const SIMILAR_APPROVAL_FIELD = /^(needs?|requires?)_?ap+rov/i;
const FRAMEWORK_SCHEMA_FIELDS = ["inputSchema", "parameters", "schema"];
const ADAPTER_HINT = "pass a framework's tools to codeTools from mcp-v8-client/ai or mcp-v8-client/langchain, or to their workerTools";

interface ToolSettings {
  description?: string;
  /** A JSON Schema or a Standard Schema of the arguments. Without one, code can pass any object. */
  input_schema?: object;
  output_schema?: object;
  /** A task repeats a call whose result was lost, without asking. */
  safe?: boolean;
  /** Only tasks can call the function, and each call waits for an approver. Any value but `undefined` and `false` counts. */
  needs_approval?: boolean;
  /** The function gets a `ToolContext` as its second argument. */
  with_context?: boolean;
}

// biome-ignore lint/suspicious/noExplicitAny: the function declares the type that its schema describes
type AnyArguments = any;

/** A function that code calls as `await tools.NAME({...})`. */
export interface Tool<Args = AnyArguments> extends Omit<ToolSettings, "with_context"> {
  with_context?: false;
  execute(args: Args): unknown;
}

/** A tool whose function also gets the call's signal and ids. */
export interface ToolWithContext<Args = AnyArguments> extends ToolSettings {
  with_context: boolean;
  execute(args: Args, context: ToolContext): unknown;
}

export interface ToolContext {
  /** Aborts if the code is stopped or ends during the call. */
  signal: AbortSignal;
  /** Unique within the task or execution, and the same for every attempt. */
  call_id: string;
  /** Set if the code runs as a task. */
  task_id?: string;
  /** Set otherwise. */
  execution_id?: string;
}

export type Tools = Record<string, Tool | ToolWithContext | (Tool["execute"] & Pick<Tool, "with_context">)>;

/** A tool as the HTTP API takes it. */
export type Declaration = Omit<ToolSettings, "with_context"> & { name: string };

type WithJsonSchema = { input_schema?: Record<string, unknown> & { "~standard"?: never } };

/** Returns its argument. The type of the function's arguments is inferred from a Standard Schema. */
export function tool<Args>(definition: ToolWithContext<Args> & { with_context: true; input_schema: StandardSchema<Args> }): ToolWithContext;
export function tool(definition: ToolWithContext & { with_context: true } & WithJsonSchema): ToolWithContext;
export function tool<Args>(definition: Tool<Args> & { input_schema: StandardSchema<Args> }): Tool;
export function tool(definition: Tool & WithJsonSchema): Tool;
export function tool(definition: Tool | ToolWithContext): Tool | ToolWithContext {
  return definition;
}

/** A function can have the same settings as an object. */
export function settingsOf(tool: Tools[string]): ToolSettings {
  return tool as ToolSettings;
}

/** Whether any of the objects or functions asks for approval, also through a getter, a prototype, its class or a predicate. */
export function needsApproval(...holders: unknown[]): boolean {
  const classes = holders.map((holder) => Object(holder).constructor);
  return [...holders, ...classes].map(Object).some((holder) => {
    const fields = [...APPROVAL_FIELDS, ...propertyNames(holder).filter((name) => SIMILAR_APPROVAL_FIELD.test(name))];
    return fields.some((field) => ![undefined, false].includes(holder[field]));
  });
}

export function toolNeedsApproval(tool: Tools[string]): boolean {
  return needsApproval(tool, Object(tool).execute);
}

/** Only the adapters have the option `needs_approval`. Ignoring it elsewhere would run the tools unapproved. */
export function refuseApprovalOption(options: object): void {
  if (needsApproval(options)) throw new TypeError("needs_approval is not an option here; set needs_approval: true on each tool");
}

function propertyNames(holder: object | null): string[] {
  return holder ? [...Object.getOwnPropertyNames(holder), ...propertyNames(Object.getPrototypeOf(holder))] : [];
}

/** Adds tools to those of a session. Replacing one could remove its approval. */
export function mergeTools(sessionTools: Tools, added: Tools): Tools {
  for (const [name, tool] of entriesOf(added, "tools")) {
    if (Object.hasOwn(sessionTools, name) && sessionTools[name] !== tool) {
      throw new TypeError(`the session already has a tool named ${name}; rename one of them`);
    }
  }
  return { ...sessionTools, ...added };
}

export function declarations(tools: Tools): Declaration[] {
  return entriesOf(tools, "tools").map(([name, tool]) => declare(name, tool));
}

/** Refuses a framework's tool, whose function would run without its validator. */
export function checkTool(name: string, tool: Tools[string]): void {
  if (typeof tool === "function") return;
  if (typeof tool?.execute !== "function") throw new TypeError(`the tool ${name} has no execute function; add one, or ${ADAPTER_HINT}`);
  const foreignField = !tool.input_schema && FRAMEWORK_SCHEMA_FIELDS.find((field) => field in tool);
  if (foreignField) throw new TypeError(`the tool ${name} has ${foreignField}; rename that to input_schema, or ${ADAPTER_HINT}`);
}

function declare(name: string, tool: Tools[string]): Declaration {
  checkTool(name, tool);
  const { description, input_schema, output_schema, safe } = settingsOf(tool);
  // A plain object's unknown fields are passed on, so that the server reports a misspelt one. An instance's are its state.
  const fields = Object.getPrototypeOf(tool) === Object.prototype ? Object.entries(tool) : [];
  return {
    ...Object.fromEntries(fields.filter(([field]) => !["execute", "with_context", ...APPROVAL_FIELDS].includes(field))),
    name,
    description,
    input_schema: inputJsonSchema(name, input_schema),
    output_schema: outputJsonSchema(output_schema),
    safe,
    needs_approval: toolNeedsApproval(tool) || undefined,
  };
}
