/// <reference lib="esnext.disposable" preserve="true" />

import { Agent } from "./agents.ts";
import { encodeOptions, segment, selector, withKey } from "./encoding.ts";
import { ConflictError, NotFoundError } from "./errors.ts";
import type { Purged } from "./records.ts";
import { Runner, type SessionDefaults, type WithTools } from "./runner.ts";
import { type PythonSession, Session } from "./sessions.ts";
import { decide, Task } from "./tasks.ts";
import { checkCa } from "./tls.ts";
import { checkTool, refuseApprovalOption, type Tools } from "./tools.ts";
import { type ConnectOptions, SETUP_TIMEOUT_MS, Transport } from "./transport.ts";
import type { AgentInfo, Approval, Decision, Labels, SessionInfo, SessionOptions, TaskInfo, Template, TemplateOptions } from "./types.ts";
import { Worker, type WorkerOptions } from "./worker.ts";

type InPython = { language: "python" };

/** Returns a client for one or more nodes of a cluster. */
export function connect(urls: string | string[], options: ConnectOptions = {}): Client {
  const nodes = [urls].flat().map((url) => url.replace(/\/$/, ""));
  if (nodes.length === 0 || !nodes.every((url) => /^https?:\/\//.test(url))) {
    throw new TypeError(`expected one or more URLs that start with http:// or https://, but got "${urls}"`);
  }
  checkCa(options);
  return new Client(new Transport(nodes, options));
}

/** A connection to a node or a cluster. Its own `run` and `bash` retain no state. */
export class Client extends Runner {
  /** Opens a session, or creates it with `options`. Without a name, the server generates one. */
  session(name: string | undefined, options: SessionOptions & SessionDefaults & InPython): Promise<PythonSession>;
  session(name?: string, options?: SessionOptions & SessionDefaults): Promise<Session>;
  async session(name?: string, { tools, language, ...options }: SessionOptions & SessionDefaults = {}): Promise<Session> {
    refuseApprovalOption(options);
    const path = name && `/api/sessions/${segment(name)}`;
    const openExisting = async (route: string) => {
      const info = await this.transport.get<SessionInfo>(route);
      checkAllowlists(info, options);
      return new Session(this.transport, info, tools, language);
    };
    if (language === "python" && !options.heap) options.template ??= "python";
    const mayWait = options.template === "python";
    try {
      // An existing session works while the template is being built, or cannot be.
      if (mayWait && path) return await openExisting(path);
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error;
    }
    try {
      const timeoutMs = mayWait ? SETUP_TIMEOUT_MS : undefined;
      const info = await this.transport.post<SessionInfo>("/api/sessions", withKey({ name, ...options }), { timeoutMs });
      return new Session(this.transport, info, tools, language);
    } catch (error) {
      if (!(path && error instanceof ConflictError && error.code === "session_exists")) throw error;
      return openExisting(path);
    }
  }

  /** Opens an existing session, or throws `NotFoundError`. */
  getSession(name: string, options: { session_id?: string } & SessionDefaults & InPython): Promise<PythonSession>;
  getSession(name: string, options?: { session_id?: string } & SessionDefaults): Promise<Session>;
  async getSession(name: string, options: { session_id?: string } & SessionDefaults = {}): Promise<Session> {
    refuseApprovalOption(options);
    const { tools, language, session_id } = options;
    return new Session(this.transport, await this.transport.get(`/api/sessions/${segment(name)}`, { session_id }), tools, language);
  }

  /** Returns the packages that Python code can import, or undefined if Python is off. */
  async pythonPackages(): Promise<string[] | undefined> {
    return (await this.transport.get<{ python?: { packages: string[] } }>("/api/me")).python?.packages;
  }

  /** Returns a handle to an existing task. Pass its `tools` again to answer its calls. */
  task(id: string, { tools = {}, ...others }: WithTools = {}): Task {
    refuseApprovalOption(others);
    for (const [name, tool] of Object.entries(tools)) checkTool(name, tool);
    return new Task(this.transport, id, tools);
  }

  /** Returns a handle to an existing agent. */
  agent(id: string): Agent {
    return new Agent(this.transport, id);
  }

  sessions(filter: { prefix?: string; labels?: Labels } = {}): AsyncIterable<SessionInfo> {
    return this.transport.pages("/api/sessions", "sessions", { ...filter, labels: selector(filter.labels) });
  }

  tasks(filter: { status?: string; session?: string; labels?: Labels } = {}): AsyncIterable<TaskInfo> {
    return this.transport.pages("/api/tasks", "tasks", { ...filter, labels: selector(filter.labels) });
  }

  agents(filter: { status?: string } = {}): AsyncIterable<AgentInfo> {
    return this.transport.pages("/api/agents", "agents", filter);
  }

  templates(): AsyncIterable<Template> {
    return this.transport.pages("/api/templates", "templates");
  }

  approvals(): AsyncIterable<Approval> {
    return this.transport.pages("/api/approvals", "approvals");
  }

  /** Creates or replaces a template, from setup `code` or from a `heap`. */
  async putTemplate(name: string, options: TemplateOptions): Promise<Template> {
    const request = { json: encodeOptions(options), repeatable: false, timeoutMs: SETUP_TIMEOUT_MS };
    return (await this.transport.request("PUT", `/api/templates/${segment(name)}`, request)).json();
  }

  async deleteTemplate(name: string): Promise<void> {
    await this.transport.delete(`/api/templates/${segment(name)}`);
  }

  /** Approves or denies a call. */
  decide(approval: Approval, decision: Decision): Promise<void> {
    return decide(this.transport, approval, decision);
  }

  /** Returns a worker that answers the calls of this owner's tasks to `tools`. Start it with `run`. */
  worker(tools: Tools, options: WorkerOptions = {}): Worker {
    refuseApprovalOption(options);
    for (const [name, tool] of Object.entries(tools)) checkTool(name, tool);
    return new Worker(this.transport, tools, options);
  }

  /** Irreversibly frees the data of one deleted session, or of `all`. `unreferenced` adds undone runs and unused heaps. */
  purge(options: ({ session: string } | { all: true }) & { unreferenced?: boolean }): Promise<Purged> {
    // A repeat would also purge what has been deleted meanwhile.
    return this.transport.post("/api/purge", options, { repeatable: false });
  }

  /** Returns the address of the web console. That of a local node signs in as an admin who may approve, so keep it secret. */
  consoleUrl(): string {
    const { url, localNode } = this.transport;
    return `${url}/ui/${localNode ? `#token=${localNode.token("approver")}` : ""}`;
  }

  /** Stops a local node that has no other clients. A client from `connect` needs no closing. */
  async close(): Promise<void> {
    await this.transport.localNode?.close();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Refuses an existing session that could reach more than the caller has allowed. */
function checkAllowlists(info: SessionInfo, options: SessionOptions): void {
  for (const field of ["allow_net", "allow_tools"] as const) {
    const allowed = options[field];
    if (allowed && !info[field]?.some((stored) => stored.every((entry) => allowed.includes(entry)))) {
      const detail = `session "${info.name}" exists without this ${field}; fork it to add the restriction`;
      throw new ConflictError({ code: "session_exists", status: 409, detail });
    }
  }
}
