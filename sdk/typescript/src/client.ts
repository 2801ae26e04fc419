import { Agent } from "./agents.ts";
import { encodeOptions, segment, withKey } from "./encoding.ts";
import { ConflictError } from "./errors.ts";
import { Runner, type WithTools } from "./runner.ts";
import { Session } from "./sessions.ts";
import { Task } from "./tasks.ts";
import { type ConnectOptions, Transport } from "./transport.ts";
import type { AgentInfo, Approval, Decision, Labels, SessionInfo, SessionOptions, TaskInfo, Template, TemplateOptions } from "./types.ts";

/** Returns a client for one or more nodes of a cluster. */
export function connect(urls: string | string[], options: ConnectOptions = {}): Client {
  const nodes = [urls].flat().map((url) => url.replace(/\/$/, ""));
  if (nodes.length === 0 || !nodes.every((url) => /^https?:\/\//.test(url))) {
    throw new TypeError(`expected one or more URLs that start with http:// or https://, but got "${urls}"`);
  }
  return new Client(new Transport(nodes, options));
}

/** A connection to a node or a cluster. Its own `run` and `bash` retain no state. */
export class Client extends Runner {
  /** Opens a session, or creates it with `options`. Without a name, the server generates one. */
  async session(name?: string, { tools, ...options }: SessionOptions & WithTools = {}): Promise<Session> {
    const path = name && `/api/sessions/${segment(name)}`;
    let info: SessionInfo;
    try {
      info = await this.transport.post("/api/sessions", withKey({ name, ...options }));
    } catch (error) {
      if (!(path && error instanceof ConflictError && error.code === "session_exists")) throw error;
      info = await this.transport.get(path);
      checkAllowlists(info, options);
    }
    return new Session(this.transport, info, tools);
  }

  /** Opens an existing session, or throws `NotFoundError`. */
  async getSession(name: string, { tools, session_id }: { session_id?: string } & WithTools = {}): Promise<Session> {
    return new Session(this.transport, await this.transport.get(`/api/sessions/${segment(name)}`, { session_id }), tools);
  }

  /** Returns a handle to an existing task. Pass its `tools` again to answer its calls. */
  task(id: string, { tools = {} }: WithTools = {}): Task {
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
    const json = encodeOptions(options);
    return (await this.transport.request("PUT", `/api/templates/${segment(name)}`, { json, repeatable: false })).json();
  }

  async deleteTemplate(name: string): Promise<void> {
    await this.transport.delete(`/api/templates/${segment(name)}`);
  }

  /** Approves or denies a call. */
  async decide({ task_id, approval_id }: Approval, decision: Decision): Promise<void> {
    await this.transport.post(`/api/tasks/${segment(task_id)}/approvals/${segment(approval_id)}`, decision);
  }
}

function selector(labels: Labels = {}): string | undefined {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${value}`);
  // A 0.4.0 node rejects the JSON form, so it is used only for labels that the list cannot express.
  if (Object.keys(labels).some((name) => name.includes("=")) || pairs.some((pair) => pair.includes(","))) return JSON.stringify(labels);
  return pairs.join(",") || undefined;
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
