// What the framework adapters have in common.

import { type CodeToolOptions, NOT_RUN } from "../code-tool.ts";
import { ConflictError } from "../errors.ts";
import type { Reply } from "../reply.ts";
import type { ToolContext } from "../tools.ts";

const OPTIONS = ["tools", "needs_approval", "images", "approver", "durable", "wait_ms", "limits"];
const IMAGES_WITHHELD = "The application received the images, but you cannot see them.";
export const TASK_GONE =
  "The code's task no longer exists, or is not in this session. Its calls may have taken effect, so check them before you repeat any.";

export interface AdapterOptions<Name extends string> extends Omit<CodeToolOptions, "tools"> {
  /** The names of further `tools` whose calls need approval. An agent's own policy does not see the calls that code makes. */
  needs_approval?: readonly Name[];
  /** Whether the model gets images. Set it to false for the Chat Completions API, whose tool results are only text. */
  images?: boolean;
}

/** Refuses options that would be ignored, because they may be meant to require an approval. */
export function checkOptions(options: AdapterOptions<string>, toolNames: string[], ownOptions: string[] = []): void {
  const known = [...OPTIONS, ...ownOptions];
  const unknown = Object.keys(options).find((option) => !known.includes(option));
  if (unknown !== undefined) throw new TypeError(`codeTools has no option ${unknown}; its options are ${known.join(", ")}`);
  const { needs_approval = [] } = options;
  if (!Array.isArray(needs_approval) || !needs_approval.every((name) => toolNames.includes(name))) {
    throw new TypeError(`needs_approval must be an array of names from the option tools, which has: ${toolNames.join(", ")}`);
  }
  const repeated = toolNames.find((name, index) => toolNames.indexOf(name) !== index);
  if (repeated !== undefined) throw new TypeError(`two tools are named ${repeated}; rename one of them`);
}

/** The tool call id that a framework's tool gets. It is the same for every attempt, so it can be an idempotency key. */
export function innerCallId({ task_id, execution_id, call_id }: ToolContext): string {
  return `${task_id ?? execution_id}-${call_id}`;
}

/** A reply's text for a model that gets no images. The server's text says that they are shown. */
export function textWithoutImages({ text, images }: Pick<Reply, "text" | "images">): string {
  return images.length === 0 ? text : `${text}\n\n${IMAGES_WITHHELD}`;
}

interface RunSteps {
  /** Runs the model's new code. */
  run(): Promise<Reply>;
  /** Lists the session's unfinished tasks. */
  unfinished(): Promise<string[]>;
  /** Advances one of those as far as possible. */
  advance(taskId: string): Promise<Reply>;
}

/** Runs new code after the tasks in `earlier`, and after any that block the session. The reply reports how they ended. */
export async function runAfterEarlierCode(earlier: string[], steps: RunSteps, isRetry = false): Promise<Reply> {
  const [taskId, ...others] = earlier;
  if (taskId !== undefined) {
    const reply = await steps.advance(taskId);
    return reply.waiting ? notRun(reply) : combined(reply, await runAfterEarlierCode(others, steps, isRetry));
  }
  try {
    return await steps.run();
  } catch (error) {
    if (isRetry || !(error instanceof ConflictError && error.code === "session_waiting")) throw error;
    return runAfterEarlierCode(await steps.unfinished(), steps, true);
  }
}

/** The reply to code that was refused, with the approvals of the code that waits. */
export function notRun(waiting: Reply): Reply {
  return { ...waiting, text: `${NOT_RUN}\n\nThe earlier code:\n${waiting.text}`, is_error: true };
}

export function combined(earlier: Reply, reply: Reply): Reply {
  return {
    ...reply,
    text: `The earlier code that was waiting has ended:\n${earlier.text}\n\nThe new code:\n${reply.text}`,
    images: [...earlier.images, ...reply.images],
    files: { ...earlier.files, ...reply.files },
  };
}
