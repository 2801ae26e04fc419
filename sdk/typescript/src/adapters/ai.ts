// The adapter for the AI SDK. That framework pauses only before a tool runs, so a second tool asks for each approval.

import {
  convertToModelMessages,
  type FlexibleSchema,
  jsonSchema,
  type ModelMessage,
  type Schema,
  type Tool,
  type ToolSet,
  type UIMessage,
} from "ai";
import type { CodeTool, ResumeOptions } from "../code-tool.ts";
import { entriesOf } from "../encoding.ts";
import { exclusively } from "../queue.ts";
import { errorReply, type Reply, withPreface } from "../reply.ts";
import type { PythonSession, Session } from "../sessions.ts";
import type { Tools as LibraryTools } from "../tools.ts";
import {
  CANCEL_CODE,
  type Confirmation,
  confirmationsOf,
  describes,
  isConfirmation,
  textWithConfirmation,
  withEndNote,
} from "./ai-approvals.ts";
import { isRefusedDecision, lateDenialNotice, reportDenials, resumeWithDenials } from "./ai-denials.ts";
import { ConversationHistory, transcript } from "./ai-history.ts";
import { type CodeOutput, liveOutputs, modelOutput } from "./ai-output.ts";
import { convertTool, type OuterCall } from "./ai-tools.ts";
import { type AdapterOptions, checkOptions, combined, notRun, runAfterEarlierCode, TASK_GONE } from "./shared.ts";

export type { CodeOutput, Confirmation };

const CONFIRM_DESCRIPTION =
  "Asks the person to approve a call for which code is waiting, and then returns that code's result. " +
  "Use it only when a result tells you to, with the JSON from that result's last line, unchanged. " +
  "A denial does not undo the code's earlier calls, and may come too late. " +
  "If it states no outcome, run the code `0` to get that before you tell the user what happened.";
const NOT_ASKED =
  "No person has approved this call, so the code still waits. Do not retry: " +
  'the application\'s toolApproval must return "user-approval" for confirm_call.';
const MISMATCH = "Nothing was approved, because the input differs from the call that waits.";
const STOPPED = "The person stopped the code. Its calls may have taken effect, so check them or ask before you repeat any.";
const STRING = { type: "string" } as const;

/** The tools for the model. `CodeTools<"run_python">` are those of a Python session. */
export type CodeTools<Name extends string = "run_js"> = {
  [Key in Name | "confirm_call"]: Tool<Key extends "confirm_call" ? Confirmation : { code: string }, CodeOutput>;
};

type ContextOf<Inner> = Inner extends { contextSchema?: FlexibleSchema<infer Context> } ? Context : unknown;

export interface CodeToolsOptions<Tools extends ToolSet = ToolSet> extends AdapterOptions<NoInfer<keyof Tools & string>> {
  /** The application's tools, which code can call in addition to the session's. */
  tools?: Tools;
  /** The `context` of each of those tools. */
  toolsContext?: NoInfer<{ [Name in keyof Tools]?: ContextOf<Tools[Name]> }>;
  /** The request's messages. With them, waiting code gets a denial at once, and the outcome is appended to its `reason` in place. */
  messages?: ModelMessage[] | UIMessage[];
  /** Stops the code that continues after such a denial. */
  abortSignal?: AbortSignal;
}

/** Returns the tools with which a model runs code in a session, and asks a person to approve the code's calls. */
export function codeTools<Tools extends ToolSet>(
  session: PythonSession,
  options?: CodeToolsOptions<Tools>,
): Promise<CodeTools<"run_python">>;
export function codeTools<Tools extends ToolSet>(session: Session, options?: CodeToolsOptions<Tools>): Promise<CodeTools>;
export async function codeTools(session: Session, options: CodeToolsOptions = {}): Promise<ToolSet> {
  const { images = true, messages: given = [], abortSignal, needs_approval: _, ...settings } = options;
  const messages = areUiMessages(given) ? await convertToModelMessages(given) : given;
  const toolsFor = await convertTools(options);
  const codeTool = await session.codeTool({ ...settings, tools: toolsFor({ toolCallId: "", messages, context: undefined }) });
  await reportDenials(codeTool, new ConversationHistory(messages), areUiMessages(given) ? given : [], { abortSignal });

  function define<Input>(handle: (call: ModelCall, input: Input) => Promise<Reply>) {
    return {
      execute: (input: Input, call: OuterCall) =>
        liveOutputs(async (on_output) => {
          const modelCall = new ModelCall(codeTool.withTools(toolsFor(call)), call, on_output);
          // Parallel calls must reach the session in the model's order, although each makes other requests first.
          const reply = await exclusively(`ai ${session.id}`, call.abortSignal, () => handle(modelCall, input));
          return { ...reply, text: textWithConfirmation(reply, modelCall.canDecide) };
        }),
      toModelOutput: ({ output }: { output: CodeOutput }) => modelOutput(output, images),
    };
  }

  return {
    [codeTool.name]: {
      description: codeTool.description,
      inputSchema: jsonSchema(codeTool.input_schema),
      ...define((call, input) => call.run(input)),
    },
    confirm_call: {
      description: CONFIRM_DESCRIPTION,
      inputSchema: confirmationSchema(),
      // A strict schema cannot have an object with arbitrary fields.
      strict: false,
      needsApproval: true,
      ...define<Confirmation>((call, input) => call.confirm(input)),
    },
  };
}

/** Converts the `tools` of these options for `js.worker`. They run outside a conversation, and so get no messages. */
export function workerTools<Tools extends ToolSet>(options: CodeToolsOptions<Tools>): Promise<LibraryTools>;
export async function workerTools(options: CodeToolsOptions): Promise<LibraryTools> {
  return (await convertTools(options))({ toolCallId: "", messages: [], context: undefined });
}

async function convertTools(options: CodeToolsOptions): Promise<(call: OuterCall) => LibraryTools> {
  const { tools = {}, toolsContext = {}, needs_approval = [] } = options;
  const entries = entriesOf(tools, "tools");
  checkOptions(options, Object.keys(tools), ["toolsContext", "messages", "abortSignal"]);
  const binders = await Promise.all(
    entries.map(async ([name, tool]) => {
      const bind = await convertTool(name, tool, { context: toolsContext[name], needsApproval: needs_approval.includes(name) });
      return (call: OuterCall) => [name, bind(call)] as const;
    }),
  );
  return (call) => Object.fromEntries(binders.map((bind) => bind(call)));
}

/** One call by the model to either tool. */
class ModelCall {
  /** Whether it is worth asking the person for an approval. */
  canDecide: boolean;
  readonly #codeTool: CodeTool;
  readonly #call: OuterCall;
  readonly #history: ConversationHistory;
  readonly #controls: ResumeOptions;

  constructor(codeTool: CodeTool, call: OuterCall, on_output: (line: string) => void) {
    this.canDecide = codeTool.can_decide;
    this.#codeTool = codeTool;
    this.#call = call;
    this.#history = new ConversationHistory(call.messages);
    this.#controls = { abortSignal: call.abortSignal, on_output };
  }

  async run(input: unknown): Promise<Reply> {
    // The framework does not pass the response's id. The messages that led to it are the same for all of its calls.
    const turn = transcript(this.#call.messages);
    return runAfterEarlierCode(await this.#earlierTasks(turn), {
      run: () => this.#start(input, turn),
      unfinished: () => this.#codeTool.unfinished(),
      advance: (taskId) => this.#report(taskId),
    });
  }

  async confirm(input: Confirmation): Promise<Reply> {
    // An agent's `toolApproval` overrides `needsApproval`, so being called proves nothing.
    if (!this.#history.approves(this.#call.toolCallId, input)) return errorReply(NOT_ASKED);
    if (!(await this.#codeTool.owns(input.task_id))) {
      // The model may have mistyped the id.
      const [taskId] = await this.#earlierTasks(transcript(this.#call.messages));
      const reply = taskId ? await this.#report(taskId) : errorReply(TASK_GONE);
      return reply.waiting ? { ...reply, text: MISMATCH, is_error: true } : reply;
    }
    const reply = await this.#withCorrections(input.task_id, await this.#decide(input));
    // In the history, an error without the note may be that of the request.
    return reply.is_error ? withEndNote(reply) : reply;
  }

  async #start(input: unknown, turn: string): Promise<Reply> {
    const reply = await this.#codeTool.execute(input, { ...this.#controls, turn, key: this.#call.toolCallId });
    if (!reply.blocked_by) return reply;
    // If the request is a repeat, the model has never seen what the other code waits for.
    const other = await this.#report(reply.blocked_by);
    return other.waiting ? notRun(other) : combined(other, reply);
  }

  async #decide(input: Confirmation): Promise<Reply> {
    const { task_id, approval_id } = input;
    const reply = await this.#advance(task_id);
    const expected = confirmationsOf(reply).find((confirmation) => confirmation.approval_id === approval_id);
    // A repeated request finds its approval closed, and only learns how the code went on.
    if (!expected) return reply;
    if (!describes(input, expected)) {
      const approvals = reply.approvals.filter((approval) => approval.approval_id === approval_id);
      return { ...reply, approvals, text: MISMATCH, is_error: true };
    }
    if (expected.tool === CANCEL_CODE) {
      // Failing only a lost call would let a retry loop in the code repeat its effect.
      await this.#codeTool.cancel(task_id);
      return withPreface(STOPPED, await this.#advance(task_id));
    }
    try {
      return await this.#codeTool.resume(task_id, { [approval_id]: true }, this.#controls);
    } catch (error) {
      if (!isRefusedDecision(error)) throw error;
      console.warn(`mcp-v8: the approval ${approval_id} failed: ${error.message}`);
      this.canDecide = false;
      return this.#advance(task_id);
    }
  }

  /** Returns the conversation's tasks whose end the model has not seen. */
  async #earlierTasks(conversation: string): Promise<string[]> {
    const unfinished = this.#codeTool.durable ? await this.#codeTool.unfinished() : [];
    const taskIds = new Set([...this.#history.waitingTasks(), ...unfinished.filter((taskId) => conversation.includes(taskId))]);
    // Pruning may have left only the denial.
    for (const { task_id } of this.#history.denials().map((denial) => denial.input)) {
      if (!this.#history.hasSeenEnd(task_id) && (await this.#codeTool.owns(task_id))) taskIds.add(task_id);
    }
    return [...taskIds];
  }

  /** Advances earlier code, and tells the model how it ended. */
  async #report(task_id: string): Promise<Reply> {
    if (!(await this.#codeTool.owns(task_id))) return withEndNote({ ...errorReply(TASK_GONE), task_id });
    return withEndNote(await this.#withCorrections(task_id, await this.#advance(task_id)));
  }

  async #withCorrections(taskId: string, reply: Reply): Promise<Reply> {
    const notices = await Promise.all(this.#history.denials(taskId).map((denial) => lateDenialNotice(this.#codeTool, denial)));
    return withPreface(notices.filter(Boolean).join("\n"), reply);
  }

  #advance(taskId: string): Promise<Reply> {
    return resumeWithDenials(this.#codeTool, this.#history, taskId, this.#controls);
  }
}

function areUiMessages(messages: ModelMessage[] | UIMessage[]): messages is UIMessage[] {
  return messages.some((message) => "parts" in message);
}

function confirmationSchema(): Schema<Confirmation> {
  const args = { type: "object", additionalProperties: true } as const;
  const properties = { task_id: STRING, approval_id: STRING, tool: STRING, arguments: args, warning: STRING };
  const error = new TypeError("expected the JSON from the last line of a result that waits");
  return jsonSchema(
    { type: "object", properties, required: ["task_id", "approval_id", "tool", "arguments"], additionalProperties: false },
    { validate: (value) => (isConfirmation(value) ? { success: true, value } : { success: false, error }) },
  );
}
