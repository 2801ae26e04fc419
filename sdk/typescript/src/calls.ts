// Answers the calls that code makes to tools.

import { ApiError, InvalidRequestError } from "./errors.ts";
import { ArgumentsError, validate } from "./schema.ts";
import { settingsOf, type ToolContext, type Tools } from "./tools.ts";
import { POLL_TIMEOUT_MS, type Transport } from "./transport.ts";

const MESSAGE_CHARS_MAX = 4096;
const CAUSES_MAX = 3;
export const UNAPPROVED = "the call was not run: the tool now needs approval, which this code cannot request; make the call in new code";

export interface Call {
  call_id: string;
  tool: string;
  arguments: unknown;
  attempt: number;
}

interface CallOrigin {
  /** The path of the execution or task. */
  path: string;
  context: Omit<ToolContext, "call_id">;
  /** Aborts when this client starts to cancel the code. */
  cancellation?: AbortSignal;
  /** The token with which a task's call was claimed. */
  claim?: string;
  retryMs?: number;
  /** Throws if the function must not run. */
  authorize(): void | Promise<void>;
  /** Called once the function has returned or thrown. */
  onReturn(): void;
}

/** Runs one call, and posts its result. */
export async function answer(transport: Transport, tools: Tools, call: Call, origin: CallOrigin): Promise<void> {
  const { path, context, cancellation, claim, retryMs, onReturn } = origin;

  async function post(outcome: object): Promise<void> {
    // The outcome could arrive before the cancellation, and the code would then continue.
    if (cancellation?.aborted) return;
    await transport.post(`${path}/calls/${call.call_id}/result`, { claim, ...outcome }, { timeoutMs: POLL_TIMEOUT_MS, retryMs });
  }

  let result: unknown;
  try {
    result = await invoke(tools[call.tool], call.arguments, { ...context, call_id: call.call_id }, origin.authorize).finally(onReturn);
  } catch (thrown) {
    if (!(thrown instanceof ArgumentsError)) return post(failure(describe(thrown)));
    return post({ ...failure(thrown.message), invalid_arguments: true });
  }
  try {
    await post({ result });
  } catch (error) {
    // A getter or a `toJSON` method can throw anything.
    if (error instanceof ApiError && !(error instanceof InvalidRequestError)) throw error;
    await post(failure(`the function ran, but its result can't be sent: ${error instanceof Error ? error.message : describe(error)}`));
  }
}

async function invoke(tool: Tools[string], args: unknown, context: ToolContext, authorize: CallOrigin["authorize"]): Promise<unknown> {
  await authorize();
  const { input_schema, with_context } = settingsOf(tool);
  const input = await validate(input_schema, args);
  context.signal.throwIfAborted();
  // An existing function may have an optional second parameter with another meaning.
  const parameters = with_context ? [input, context] : [input];
  return typeof tool === "function" ? Reflect.apply(tool, undefined, parameters) : Reflect.apply(tool.execute, tool, parameters);
}

function failure(message: string): { error: string } {
  return { error: message.slice(0, MESSAGE_CHARS_MAX).replace(/\p{Surrogate}/gu, "\ufffd") };
}

/** Describes a thrown value and its causes. Some libraries throw plain objects, whose other fields may hold credentials. */
function describe(thrown: unknown, depth = 0): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  const { name, code, status, message, cause, error, errors } = thrown as Record<string, unknown>;
  const label = [name, code, status].find((field) => typeof field === "string" || typeof field === "number") ?? "Error";
  const hasOwnText = typeof thrown.toString === "function" && thrown.toString !== Object.prototype.toString;
  const fields = typeof message === "string" ? `${label}: ${message}` : String(label);
  const causes = depth < CAUSES_MAX ? [cause, error, errors].flat().filter(Boolean).slice(0, CAUSES_MAX) : [];
  return [hasOwnText ? String(thrown) : fields, ...causes.map((inner) => describe(inner, depth + 1))].join("; caused by ");
}
