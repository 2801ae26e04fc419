// Declares functions as tools, and answers the calls that code makes to them.

import { InvalidRequestError } from "./errors.ts";
import { POLL_TIMEOUT_MS, type Transport } from "./transport.ts";

const MESSAGE_CHARS_MAX = 4096;

/** A function that code calls as `await tools.NAME({...})`. */
export interface Tool {
  // biome-ignore lint/suspicious/noExplicitAny: the function declares the type that its schema describes
  execute(args: any): unknown;
  description?: string;
  /** The JSON Schema of the arguments. Without one, code can pass any object. */
  input_schema?: object;
  output_schema?: object;
  /** A task repeats a call whose result was lost, without asking. */
  safe?: boolean;
  /** Only tasks can call the function, and each call waits for an approver. */
  needs_approval?: boolean;
}

export type Tools = Record<string, Tool | Tool["execute"]>;

export interface Call {
  call_id: string;
  tool: string;
  arguments: unknown;
}

export function declarations(tools: Tools): object[] {
  return Object.entries(tools).map(([name, tool]) => (typeof tool === "function" ? { name } : { ...tool, name, execute: undefined }));
}

/** Describes a thrown value. Some libraries throw plain objects, whose other fields may hold credentials. */
function describe(error: unknown): string {
  if (typeof error !== "object" || error === null || error instanceof Error) return String(error);
  const { name, code, message } = error as Record<string, unknown>;
  if (typeof message === "string") return `${name ?? code ?? "Error"}: ${message}`;
  return error.toString?.() ?? "Error";
}

/** Runs one call of the execution or task at the path `parent`, and posts its result. */
export async function answer(transport: Transport, tools: Tools, parent: string, call: Call, claim?: string): Promise<unknown> {
  const path = `${parent}/calls/${call.call_id}/result`;
  const post = (outcome: object) => transport.post(path, { claim, ...outcome }, { timeoutMs: POLL_TIMEOUT_MS });
  const postError = (message: string) => post({ error: message.slice(0, MESSAGE_CHARS_MAX).replace(/\p{Surrogate}/gu, "\ufffd") });
  const tool = tools[call.tool];
  let result: unknown;
  try {
    result = await (typeof tool === "function" ? tool(call.arguments) : tool.execute(call.arguments));
  } catch (error) {
    return postError(describe(error));
  }
  try {
    return await post({ result });
  } catch (error) {
    if (!(error instanceof InvalidRequestError || error instanceof TypeError)) throw error;
    return postError(`the function ran, but its result can't be sent: ${error.message}`);
  }
}
