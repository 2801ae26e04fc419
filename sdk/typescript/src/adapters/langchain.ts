// The adapter for LangChain, LangGraph and deepagents. Code that waits for a person interrupts the graph.

import { AIMessage, ToolMessage } from "@langchain/core/messages";
import { pickRunnableConfigKeys } from "@langchain/core/runnables";
import { AsyncLocalStorageProviderSingleton } from "@langchain/core/singletons";
import { DynamicStructuredTool, type ToolRunnableConfig, type ToolSchemaBase } from "@langchain/core/tools";
import { type BaseCheckpointSaver, INTERRUPT, interrupt, type LangGraphRunnableConfig } from "@langchain/langgraph";
import { areDecisions, DECISIONS_USAGE, type Decisions, UnknownApprovalError } from "../code-task.ts";
import type { CodeTool, ResumeOptions } from "../code-tool.ts";
import { type EncodedContents, encodeFiles } from "../encoding.ts";
import { exclusively } from "../queue.ts";
import { errorReply, type Reply } from "../reply.ts";
import type { PythonSession, Session } from "../sessions.ts";
import type { Tools } from "../tools.ts";
import type { Approval, AwaitedSignal } from "../types.ts";
import { convertTool, type LangChainTool } from "./langchain-tools.ts";
import { type AdapterOptions, checkOptions, runAfterEarlierCode, TASK_GONE, textWithoutImages } from "./shared.ts";

const CHECKPOINTER = "__pregel_checkpointer";
const TASK_RUNNER = "__pregel_call";
const SCRATCHPAD = "__pregel_scratchpad";
const RESUME_USAGE = `resume with { decisions: {...} }; ${DECISIONS_USAGE}`;
const NOT_TOOLS =
  "tools must be an array of LangChain tools that have a name and a function; " +
  "call asTool() on a runnable, such as the result of withConfig(), and pass plain functions to the session";
const CANNOT_WAIT =
  "the code was cancelled when it had to wait for a person, which needs a graph with a checkpointer and a ToolNode; " +
  "its earlier calls have taken effect";

type CallConfig = ToolRunnableConfig & LangGraphRunnableConfig & { state?: { messages?: unknown[] } | unknown[] };

export interface CodeToolsOptions extends AdapterOptions<string> {
  /** The application's tools, which code can call in addition to the session's. */
  tools?: readonly LangChainTool[];
}

/** The value of an interrupt. Continue with `new Command({ resume: { decisions } })`. */
export interface ApprovalRequest {
  task_id: string;
  approvals: Approval[];
  questions: AwaitedSignal[];
  /** Absent if the code is from an earlier turn. */
  tool_call_id?: string;
  /** Set if the previous answer was invalid. */
  error?: string;
}

/** A line of console output in the graph's `custom` stream. */
export interface OutputChunk {
  type: "code_output";
  tool_call_id?: string;
  text: string;
}

/** The `artifact` of a tool message. */
export interface CodeArtifact {
  files: Record<string, EncodedContents>;
  /** Set if the option `images` keeps them from the model. */
  images?: Reply["images"];
}

/** The tools for the model. `CodeTools<"run_python">` are those of a Python session. */
export type CodeTools<Name extends string = "run_js"> = [
  DynamicStructuredTool<ToolSchemaBase, { code: string }, { code: string }, ToolMessage | ToolMessage["content"], unknown, Name>,
];

/** Returns the tool with which a model runs code in a session. */
export function codeTools(session: PythonSession, options?: CodeToolsOptions): Promise<CodeTools<"run_python">>;
export function codeTools(session: Session, options?: CodeToolsOptions): Promise<CodeTools>;
export async function codeTools(session: Session, options: CodeToolsOptions = {}): Promise<CodeTools<string>> {
  const { images = true, needs_approval: _, ...settings } = options;
  const toolsFor = convertTools(options);
  const codeTool = await session.codeTool({ ...settings, tools: toolsFor({}) });
  const { name, description, input_schema } = codeTool;
  return [
    new DynamicStructuredTool({
      name,
      description,
      schema: input_schema,
      verboseParsingErrors: true,
      async func({ code }: { code: string }, manager, given) {
        const config: CallConfig = { ...given, callbacks: manager?.getChild() };
        const call = new GraphCall(codeTool.withTools(toolsFor(withoutCheckpointer(config))), config);
        // Parallel calls must reach the session in the model's order, although each reads the checkpoint first.
        const reply = await exclusively(`langchain ${session.id}`, config.signal, () => call.run(code));
        return toolMessage(reply, name, config.toolCall?.id, images);
      },
    }),
  ];
}

/** Converts the `tools` of these options for `js.worker`. They run outside a graph, and so get no state or context. */
export async function workerTools(options: CodeToolsOptions): Promise<Tools> {
  return convertTools(options)(withoutCheckpointer({}));
}

function convertTools(options: CodeToolsOptions): (config: CallConfig) => Tools {
  const { tools = [], needs_approval = [] } = options;
  if (!Array.isArray(tools) || !tools.every((tool) => typeof tool?.invoke === "function" && tool.name)) {
    throw new TypeError(NOT_TOOLS);
  }
  const names = tools.map((tool) => tool.name);
  checkOptions(options, names);
  const binders = tools.map((tool) => convertTool(tool, needs_approval.includes(tool.name)));
  return (config) => Object.fromEntries(binders.map((bind, index) => [names[index], bind(config)]));
}

/** One tool call in a graph. After each interrupt, LangGraph runs it again from the start with all earlier answers. */
class GraphCall {
  readonly #codeTool: CodeTool;
  readonly #config: CallConfig;
  readonly #callId: string | undefined;
  readonly #checkpointer: BaseCheckpointSaver | undefined;
  readonly #controls: ResumeOptions;

  constructor(codeTool: CodeTool, config: CallConfig) {
    this.#codeTool = codeTool;
    this.#config = config;
    this.#callId = config.toolCall?.id;
    this.#checkpointer = config.configurable?.[CHECKPOINTER];
    const on_output = (text: string) => config.writer?.({ type: "code_output", tool_call_id: this.#callId, text } satisfies OutputChunk);
    this.#controls = { abortSignal: config.signal, on_output };
  }

  async run(code: string): Promise<Reply> {
    const request = await this.#lastRequest();
    if (request) return this.#ask(request);
    return runAfterEarlierCode([], {
      run: () => this.#start(code),
      unfinished: () => this.#codeTool.unfinished(),
      advance: async (taskId) => {
        const reply = await this.#resume(taskId, {});
        return reply.waiting && this.#canWait() ? this.#ask(requestOf(reply)) : reply;
      },
    });
  }

  async #start(code: string): Promise<Reply> {
    const reply = await this.#isolated(() => this.#codeTool.run(code, { ...this.#controls, key: this.#callId, turn: this.#turn() }));
    if (!reply.waiting) return reply;
    if (this.#canWait()) return this.#ask(requestOf(reply, this.#callId));
    await this.#codeTool.cancel(reply.task_id);
    throw new Error(CANNOT_WAIT);
  }

  /** Without the call's id, the code would start again when the graph resumes. */
  #canWait(): boolean {
    return Boolean(this.#checkpointer && this.#callId);
  }

  /** Interrupts the graph until the code has ended. */
  async #ask(first: ApprovalRequest): Promise<Reply> {
    for (let request = first; ; ) {
      const { decisions } = Object(interrupt(request));
      // LangGraph would replay an invalid answer forever if it threw an error, so it gets another interrupt.
      const isValid = areDecisions(decisions);
      if (!(await this.#codeTool.owns(request.task_id))) return errorReply(TASK_GONE);
      let problem = isValid ? undefined : RESUME_USAGE;
      const reply = await this.#resume(request.task_id, isValid ? decisions : {}).catch((error) => {
        if (!(error instanceof UnknownApprovalError)) throw error;
        problem = error.message;
        return this.#resume(request.task_id, {});
      });
      if (!reply.waiting) return reply;
      request = { ...requestOf(reply, request.tool_call_id), ...(problem ? { error: problem } : {}) };
    }
  }

  #resume(taskId: string, decisions: Decisions): Promise<Reply> {
    return this.#isolated(() => this.#codeTool.resume(taskId, decisions, this.#controls));
  }

  #isolated(job: () => Promise<Reply>): Promise<Reply> {
    return AsyncLocalStorageProviderSingleton.runWithConfig(pickRunnableConfigKeys(withoutCheckpointer(this.#config)), job);
  }

  /** Prefers the id of the model's message, because `updateState` gives a paused graph a new checkpoint. */
  #turn(): string {
    const { state, configurable, executionInfo } = this.#config;
    const response = (Array.isArray(state) ? state : state?.messages)?.findLast((message) => AIMessage.isInstance(message));
    if (this.#checkpointer && response?.id) return `${configurable?.thread_id} ${response.id}`;
    return executionInfo?.checkpointId ?? configurable?.checkpoint_ns ?? crypto.randomUUID();
  }

  /** Reads this call's last interrupt. Without it, code whose task has expired would start again. */
  async #lastRequest(): Promise<ApprovalRequest | undefined> {
    if (!this.#codeTool.durable || !this.#canWait()) return undefined;
    const { thread_id, checkpoint_ns: taskNamespace = "", checkpoint_map } = this.#config.configurable ?? {};
    const checkpoint_ns = taskNamespace.split("|").slice(0, -1).join("|");
    const address = { thread_id, checkpoint_ns, checkpoint_id: checkpoint_map?.[checkpoint_ns] };
    const writes = (await this.#checkpointer?.getTuple({ configurable: address }))?.pendingWrites ?? [];
    const requests = writes
      .flatMap(([, channel, interrupts]) => (channel === INTERRUPT ? interrupts : []))
      .map((item) => Object(item).value);
    return requests.find((request) => request?.tool_call_id === this.#callId && request.approvals);
  }
}

/** Makes `interrupt()` fail in the functions that code calls. It would otherwise return the answer to another question. */
function withoutCheckpointer(config: CallConfig): CallConfig {
  const outer = config.configurable?.[SCRATCHPAD];
  // A subgraph with its own checkpointer would inherit the answer, and would find an earlier call's state under the same number.
  const scratchpad = outer && { ...outer, nullResume: undefined, subgraphCounter: Math.ceil(Math.random() * 2 ** 52) };
  const overrides = { [CHECKPOINTER]: undefined, [TASK_RUNNER]: runTask, [SCRATCHPAD]: scratchpad };
  const isolated = { ...config, configurable: { ...config.configurable, ...overrides } };
  return "config" in config ? Object.assign(isolated, { config: withoutCheckpointer(config.config as CallConfig) }) : isolated;
}

/** Runs a `task()` directly. LangGraph stores results by position, so after a resume it would return that of an earlier call. */
async function runTask(task: (...args: unknown[]) => unknown, _name: string, args: unknown[]): Promise<unknown> {
  return task(...args);
}

function requestOf({ task_id, approvals, questions }: Reply & { waiting: true }, tool_call_id?: string): ApprovalRequest {
  return { task_id, approvals, questions, ...(tool_call_id && { tool_call_id }) };
}

function toolMessage(reply: Reply, name: string, callId: string | undefined, sendsImages: boolean): ToolMessage | ToolMessage["content"] {
  const { text, images, files, is_error } = reply;
  const blocks = images.map(({ media_type, base64 }) => ({ type: "image", mimeType: media_type, data: base64 }));
  const content = sendsImages && blocks.length > 0 ? [{ type: "text", text }, ...blocks] : textWithoutImages(reply);
  if (!callId) return content;
  const artifact: CodeArtifact = { files: encodeFiles(files), ...(sendsImages ? {} : { images }) };
  return new ToolMessage({ name, tool_call_id: callId, content, artifact, status: is_error ? "error" : "success" });
}
