// The tool with which a model runs code, for any framework.

import { APPROVER_HINT, type Approver, areDecisions, CodeTask, DECISIONS_USAGE, type Decisions } from "./code-task.ts";
import type { Definition } from "./description.ts";
import { selector } from "./encoding.ts";
import { ConflictError, InvalidRequestError, NotFoundError } from "./errors.ts";
import { exclusively } from "./queue.ts";
import { errorReply, type Reply, runReply } from "./reply.ts";
import type { Session } from "./sessions.ts";
import { OutputReader } from "./task-output.ts";
import { decide } from "./tasks.ts";
import { anySignal } from "./time.ts";
import { approvedCallState } from "./timeline.ts";
import { mergeTools, type Tools } from "./tools.ts";
import type { Transport } from "./transport.ts";
import type { Labels, Limits, TaskInfo, TaskOptions } from "./types.ts";

const WAIT_MS = 600_000;
const TIMER_MS_MAX = 2 ** 31 - 1;
const INTERRUPTED =
  "The code was interrupted, and was not run again. Its calls may have taken effect, so check them before you repeat any.";
export const NOT_RUN =
  "This call was not run, because other code in the session was waiting for a person. Repeat it once you have that code's result.";

export interface CodeToolOptions {
  /** The client that sends decisions, because a task's author cannot. A local node needs none. */
  approver?: Approver;
  /** Run code as a task, which can wait for approvals. By default, it does if any call may need one. */
  durable?: boolean;
  /** A task is cancelled if it neither ends nor asks a person within this time. The default is 10 minutes. */
  wait_ms?: number;
  /** The limits and allowlists of each run. */
  limits?: Limits;
  /** Tools in addition to the session's. */
  tools?: Tools;
}

export interface CallOptions {
  /** Identifies the model's response among all conversations. While code waits, the other calls of its turn are refused. */
  turn?: string;
  /** Identifies the tool call within its turn. Repeating a call with a key continues it, and does not run the code again. */
  key?: string;
  /** Stops the code. */
  signal?: AbortSignal;
  /** The name that the AI SDK and Mastra use for `signal`. */
  abortSignal?: AbortSignal;
  /** Receives each line of output while the code runs, without its newline. */
  on_output?: (text: string) => void;
}

export interface ResumeOptions extends Pick<CallOptions, "on_output"> {
  /** Stops waiting. The code continues. */
  signal?: AbortSignal;
  /** Stops the code. */
  abortSignal?: AbortSignal;
  /** A denial also stops a call to one of the tools that was approved elsewhere, unless it has started. */
  veto?: boolean;
}

const anonymousClients = new WeakMap<Transport, boolean>();

/** Whether a client can decide the approvals of its own tasks. Warns once if it cannot. */
export async function decidesOwnApprovals(transport: Transport): Promise<boolean> {
  if (transport.localNode) return true;
  if (!anonymousClients.has(transport)) {
    const isAnonymous = (await transport.get<{ proof: string }>("/api/me")).proof === "anonymous";
    if (!isAnonymous) console.warn(`mcp-v8: calls need approval, which this client cannot give; ${APPROVER_HINT}`);
    anonymousClients.set(transport, isAnonymous);
  }
  return anonymousClients.get(transport) === true;
}

/** Runs a model's code in a session, and returns replies that are made for a model. */
export class CodeTool {
  readonly name: string;
  readonly description: string;
  readonly input_schema: Definition["input_schema"];
  /** Whether code runs as a task. */
  readonly durable: boolean;
  /** False if calls need approval and the `approver` is missing. */
  readonly can_decide: boolean;
  readonly #transport: Transport;
  readonly #session: Session;
  readonly #approver: Approver;
  readonly #waitMs: number;
  readonly #limits: Limits;
  readonly #tools: Tools;

  constructor(transport: Transport, session: Session, definition: Definition & { can_decide: boolean }, options: CodeToolOptions) {
    const { approver, durable = definition.needs_task, wait_ms = WAIT_MS, limits = {}, tools = {} } = options;
    if (!(wait_ms > 0)) throw new RangeError(`wait_ms must be positive, but is ${wait_ms}`);
    this.name = definition.name;
    this.description = definition.description;
    this.input_schema = definition.input_schema;
    this.can_decide = definition.can_decide;
    this.#transport = transport;
    this.#session = session;
    this.#approver = approver ?? { decide: (approval, decision) => decide(transport, approval, decision) };
    this.durable = durable;
    this.#waitMs = Math.min(wait_ms, TIMER_MS_MAX);
    this.#limits = limits;
    this.#tools = tools;
  }

  /** Returns a copy with other functions for the option `tools`, such as ones that are bound to a request. The description stays. */
  withTools(tools: Tools): CodeTool {
    const options = { approver: this.#approver, wait_ms: this.#waitMs, limits: this.#limits, tools };
    return new CodeTool(this.#transport, this.#session, { ...this, needs_task: this.durable }, options);
  }

  /** Like `run`, for the arguments as the model sent them. It is bound, so that a framework can store it. */
  readonly execute = async (args: unknown, options?: CallOptions): Promise<Reply> => {
    const code = (args as { code?: unknown } | undefined)?.code;
    return typeof code === "string" ? this.run(code, options) : errorReply('The arguments must have the form {"code": "..."}.');
  };

  /** Runs code until it ends or waits for a person. */
  async run(code: string, options: CallOptions = {}): Promise<Reply> {
    const { key, turn = "", on_output } = options;
    const signal = anySignal(options.signal, options.abortSignal);
    try {
      // A task works on a fork, so the session would keep the changes of only one parallel task.
      return await exclusively(this.#session.id, signal, async () => {
        const idempotency_key = key === undefined ? undefined : await digest(this.#session.id, turn, key, code);
        const fields = { ...this.#limits, idempotency_key, tools: this.#allTools() };
        if (this.durable) return this.#runTask(code, fields, { key, turn, signal, on_output });
        return runReply(await this.#session.run(code, { ...fields, signal, on_output, check: false }));
      });
    } catch (error) {
      // Every repeat gets this error, so throwing it would block a stored conversation.
      if (error instanceof ConflictError && error.code === "run_interrupted") return errorReply(INTERRUPTED);
      if (!(error instanceof InvalidRequestError)) throw error;
      // The model can correct code that is empty or too long.
      if (["code_too_large", "body_too_large"].includes(error.code) || error.problem.field === "code") return errorReply(error.message);
      throw error;
    }
  }

  /**
   * Continues code that waits, in any process. Pass no `decisions` if they were made elsewhere. Closed approvals are ignored.
   * An id that the task has never had throws a RangeError, and nothing is decided.
   */
  async resume(taskId: string, decisions: Decisions = {}, options: ResumeOptions = {}): Promise<Reply> {
    if (!areDecisions(decisions)) throw new TypeError(DECISIONS_USAGE);
    return exclusively(this.#session.id, anySignal(options.signal, options.abortSignal), async () => {
      const task = this.#task(taskId);
      const info = await this.#ownInfo(task);
      await task.requireKnown(info, decisions);
      const output = this.#output(task, options);
      await output?.skip();
      if (options.veto) task.veto(decisions);
      await task.decide(info, decisions, this.#approver);
      return task.follow(this.#waitMs, { signal: options.signal, cancellation: options.abortSignal, output });
    });
  }

  /** Returns the task ids of the session's code that has started and not ended. */
  async unfinished(): Promise<string[]> {
    return (await this.#list({ code_tool: this.#session.id }, "running")).map((task) => task.id);
  }

  /** Whether a task still exists, and runs code of this session. */
  async owns(taskId: string): Promise<boolean> {
    try {
      return (await this.#task(taskId).info()).labels?.code_tool === this.#session.id;
    } catch (error) {
      if (error instanceof NotFoundError || error instanceof InvalidRequestError) return false;
      throw error;
    }
  }

  /** Returns the timeline state of an approval's call, such as `succeeded`, or undefined unless it was approved. */
  approvedCallState(taskId: string, approvalId: string): Promise<string | undefined> {
    return approvedCallState(this.#transport, taskId, approvalId);
  }

  /** Stops code that waits, and closes its approvals. */
  async cancel(taskId: string): Promise<void> {
    const task = this.#task(taskId);
    await this.#ownInfo(task);
    await task.abandon();
  }

  async #ownInfo(task: CodeTask): Promise<TaskInfo> {
    const info = await task.info();
    if (info.labels?.code_tool === this.#session.id) return info;
    throw new TypeError(`task ${task.id} was not started by a code tool in "${this.#session.name}"; open the session that started it`);
  }

  async #runTask(code: string, fields: TaskOptions, options: CallOptions): Promise<Reply> {
    const { key, turn, signal } = options;
    const follow = (task: CodeTask) => task.follow(this.#waitMs, { cancellation: signal, output: this.#output(task, options) });
    const turnLabels = { code_tool: this.#session.id, turn: await digest(turn) };
    const labels = { ...turnLabels, call: await digest(key, code) };
    // An idempotency key lasts for only a day.
    const [earlier] = key === undefined ? [] : await this.#list(labels);
    if (earlier) return follow(earlier);
    for (const other of await this.#list(turnLabels, "running")) {
      if ((await other.advance(this.#waitMs, signal)).waiting) return { ...errorReply(NOT_RUN), blocked_by: other.id };
    }
    signal?.throwIfAborted();
    const task = this.#task((await this.#session.startTask(code, { ...fields, labels })).id);
    try {
      return await follow(task);
    } catch (error) {
      // After a failure, a caller with a key can continue the code.
      if (key === undefined && !signal?.aborted) await task.abandon().catch(() => {});
      throw error;
    }
  }

  async #list(labels: Labels, status?: string): Promise<CodeTask[]> {
    // One page covers the newest 10,000 tasks. Reading all pages would take seconds on a busy cluster.
    const { tasks } = await this.#transport.get<{ tasks: TaskInfo[] }>("/api/tasks", { labels: selector(labels), status });
    return tasks.map(({ task_id }) => this.#task(task_id));
  }

  #task(id: string): CodeTask {
    return new CodeTask(this.#transport, id, this.#allTools());
  }

  #allTools(): Tools {
    return mergeTools(this.#session.tools, this.#tools);
  }

  #output(task: CodeTask, { on_output }: ResumeOptions): OutputReader | undefined {
    return on_output && new OutputReader(this.#transport, task.id, on_output);
  }
}

async function digest(...parts: (string | undefined)[]): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify(parts)));
  return Array.from(new Uint8Array(hash, 0, 16), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
