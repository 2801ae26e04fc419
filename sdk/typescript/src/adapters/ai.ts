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
import { errorReply, type Reply } from "../reply.ts";
import type { PythonSession, Session } from "../sessions.ts";
import { ApprovalHistory, type Confirmation, describes, isConfirmation } from "./ai-approvals.ts";
import { type CodeOutput, liveOutputs, modelOutput } from "./ai-output.ts";
import { convertTool, type OuterCall } from "./ai-tools.ts";
import { type AdapterOptions, checkOptions, notRun, runAfterEarlierCode, TASK_GONE } from "./shared.ts";

export type { CodeOutput, Confirmation };

const CONFIRM_DESCRIPTION =
  "Asks the person to approve a call for which code is waiting, and then returns that code's result. " +
  "Use it only when a result tells you to, with the JSON from that result's last line, unchanged. " +
  "A denial throws in the code, and the result of your next code says how that ended.";
const NOT_ASKED =
  "No person has approved this call, so the code still waits. Do not retry: " +
  'the application\'s toolApproval must return "user-approval" for confirm_call.';
const MISMATCH = "Nothing was approved, because the input differs from the call that waits.";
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
  /** The request's messages. With them, waiting code gets a denial at once, and not only before the model's next code. */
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
  const { tools = {}, toolsContext = {}, needs_approval = [], images = true, messages: given = [], abortSignal, ...settings } = options;
  const messages = areUiMessages(given) ? await convertToModelMessages(given) : given;
  const entries = entriesOf(tools, "tools");
  checkOptions(options, Object.keys(tools), ["toolsContext", "messages", "abortSignal"]);
  const binders = await Promise.all(
    entries.map(async ([name, tool]) => {
      const bind = await convertTool(name, tool, { context: toolsContext[name], needsApproval: needs_approval.includes(name) });
      return (call: OuterCall) => [name, bind(call)] as const;
    }),
  );
  const toolsFor = (call: OuterCall) => Object.fromEntries(binders.map((bind) => bind(call)));
  const codeTool = await session.codeTool({ ...settings, tools: toolsFor({ toolCallId: "", messages, context: undefined }) });
  await passDenials(codeTool, new ApprovalHistory(messages), abortSignal);

  function define<Input>(handle: (call: ModelCall, input: Input) => Promise<Reply>) {
    return {
      execute: (input: Input, call: OuterCall) =>
        liveOutputs((on_output) => {
          const modelCall = new ModelCall(codeTool.withTools(toolsFor(call)), call, on_output);
          // Parallel calls must reach the session in the model's order, although each makes other requests first.
          return exclusively(`ai ${session.id}`, call.abortSignal, () => handle(modelCall, input));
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

/** One call by the model to either tool. */
class ModelCall {
  readonly #codeTool: CodeTool;
  readonly #call: OuterCall;
  readonly #history: ApprovalHistory;
  readonly #controls: ResumeOptions;

  constructor(codeTool: CodeTool, call: OuterCall, on_output: (line: string) => void) {
    this.#codeTool = codeTool;
    this.#call = call;
    this.#history = new ApprovalHistory(call.messages);
    this.#controls = { abortSignal: call.abortSignal, on_output };
  }

  async run(input: unknown): Promise<Reply> {
    // The framework does not pass the response's id. The messages that led to it are the same for all of its calls.
    const turn = transcript(this.#call.messages);
    const reply = await runAfterEarlierCode(await this.#earlierTasks(turn), {
      run: () => this.#codeTool.execute(input, { ...this.#controls, turn, key: this.#call.toolCallId }),
      unfinished: () => this.#codeTool.unfinished(),
      advance: (taskId) => this.#advance(taskId),
    });
    // If the request is a repeat, the model has never seen what the other code waits for.
    return reply.blocked_by ? notRun(await this.#advance(reply.blocked_by)) : reply;
  }

  async confirm(input: Confirmation): Promise<Reply> {
    // An agent's `toolApproval` overrides `needsApproval`, so being called proves nothing.
    if (!this.#history.approves(this.#call.toolCallId, input)) return errorReply(NOT_ASKED);
    if (!(await this.#codeTool.owns(input.task_id))) {
      // The model may have mistyped the id.
      const [taskId] = await this.#earlierTasks(transcript(this.#call.messages));
      const reply = taskId ? await this.#advance(taskId) : errorReply(TASK_GONE);
      return reply.waiting ? { ...reply, text: MISMATCH, is_error: true } : reply;
    }
    const reply = await this.#advance(input.task_id);
    const approval = reply.approvals.find(({ approval_id }) => approval_id === input.approval_id);
    // A repeated request finds its approval closed, and only learns how the code went on.
    if (!approval) return reply;
    if (!describes(input, approval)) return { ...reply, approvals: [approval], text: MISMATCH, is_error: true };
    return this.#codeTool.resume(input.task_id, { [input.approval_id]: true }, this.#controls);
  }

  /** Returns the conversation's tasks whose end the model has not seen. */
  async #earlierTasks(conversation: string): Promise<string[]> {
    if (!this.#codeTool.durable) return [];
    const taskIds = new Set((await this.#codeTool.unfinished()).filter((taskId) => conversation.includes(taskId)));
    for (const taskId of this.#history.newlyDenied) {
      if (await this.#codeTool.owns(taskId)) taskIds.add(taskId);
    }
    return [...taskIds];
  }

  #advance(taskId: string): Promise<Reply> {
    return this.#codeTool.resume(taskId, this.#history.denials(taskId), this.#controls);
  }
}

async function passDenials(codeTool: CodeTool, history: ApprovalHistory, abortSignal: AbortSignal | undefined): Promise<void> {
  for (const taskId of history.newlyDenied.size > 0 ? await codeTool.unfinished() : []) {
    if (history.newlyDenied.has(taskId)) await codeTool.resume(taskId, history.denials(taskId), { abortSignal });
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

function transcript(messages: ModelMessage[]): string {
  return JSON.stringify(messages, (_, value) => {
    if (ArrayBuffer.isView(value)) return value.byteLength;
    return typeof value === "bigint" ? String(value) : value;
  });
}
