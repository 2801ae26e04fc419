import { Agent } from "./agents.ts";
import { encodeOptions, withKey } from "./encoding.ts";
import { execute, type RunControls } from "./execution.ts";
import { Task } from "./tasks.ts";
import { declarations, type Tools } from "./tools.ts";
import { SETUP_TIMEOUT_MS, type Transport } from "./transport.ts";
import type { AgentInfo, AgentOptions, CommandOptions, RunOptions, RunResult, SessionLanguage, TaskInfo, TaskOptions } from "./types.ts";

export interface WithTools {
  tools?: Tools;
}

export interface SessionDefaults extends WithTools {
  /** The language of the handle's runs, tasks and code tool. A new Python session starts from the Python template. */
  language?: SessionLanguage;
}

/** The operations that work both with and without a session. */
export class Runner {
  readonly tools: Tools;
  readonly language?: SessionLanguage;
  protected readonly transport: Transport;
  /** The request fields that select a session, if any. */
  readonly #scope: object;

  constructor(transport: Transport, scope: object = {}, tools: Tools = {}, language?: SessionLanguage) {
    this.transport = transport;
    this.#scope = scope;
    this.tools = tools;
    this.language = language;
  }

  /** Runs code in `language`, by default the session's or JavaScript. */
  run(code: string, settings: RunOptions & RunControls & WithTools = {}): Promise<RunResult> {
    const { tools, on_output, on_text, check = true, safe, signal, ...options } = settings;
    const fields = { code, ...encodeOptions(options), language: options.language ?? this.language, ...this.#scope };
    return execute(this.transport, fields, this.#toolsFor(tools, options), { on_output, on_text, check, safe, signal });
  }

  /** Runs a shell script. */
  bash(script: string, { check = false, ...options }: CommandOptions & RunControls = {}): Promise<RunResult> {
    const command: CommandOptions = { separate_output: true, ...options, language: "bash" };
    return this.run(script, { ...command, check });
  }

  /** Stores code that runs even if this client or a node fails. */
  async startTask(code: string, { tools, ...options }: TaskOptions & WithTools = {}): Promise<Task> {
    const allTools = this.#toolsFor(tools, options);
    const language = options.language ?? this.language;
    const fields = { code, tools: declarations(allTools), ...encodeOptions(options), language, ...this.#scope };
    const created = await this.transport.post<TaskInfo>("/api/tasks", withKey(fields));
    return new Task(this.transport, created.task_id, allTools);
  }

  /** Starts a coding agent. If this is a session, the agent works on a fork of it. */
  async startAgent(prompt: string, options: AgentOptions = {}): Promise<Agent> {
    const fields = withKey({ prompt, ...options, ...this.#scope });
    const created = await this.transport.post<AgentInfo>("/api/agents", fields, { timeoutMs: SETUP_TIMEOUT_MS });
    return new Agent(this.transport, created.agent_id);
  }

  #toolsFor(tools: Tools | undefined, { language }: RunOptions): Tools {
    return { ...(language === "bash" ? {} : this.tools), ...tools };
  }
}
