import { segment, withKey } from "./encoding.ts";
import { POLL_SECS, type Transport } from "./transport.ts";
import type { AgentEvent, AgentInfo, AppliedChanges, Budget } from "./types.ts";

/** A handle to a coding agent that runs on the server. */
export class Agent {
  readonly id: string;
  readonly #transport: Transport;
  readonly #path: string;

  constructor(transport: Transport, id: string) {
    this.id = id;
    this.#transport = transport;
    this.#path = `/api/agents/${segment(id)}`;
  }

  info(): Promise<AgentInfo> {
    return this.#transport.get(this.#path);
  }

  /** Waits until the agent answers, fails or has to wait. */
  async wait({ signal }: { signal?: AbortSignal } = {}): Promise<AgentInfo> {
    for (;;) {
      const info = await this.#transport.get<AgentInfo>(this.#path, { wait: POLL_SECS }, signal);
      if (info.status !== "running") return info;
    }
  }

  /** Sends further instructions, or the answer to the agent's question. */
  async send(text: string, options: { budget?: Budget } = {}): Promise<void> {
    await this.#transport.post(`${this.#path}/messages`, withKey({ text, ...options }));
  }

  /** Lists the conversation so far, optionally from the event `after` a given `seq`. */
  events(filter: { after?: number } = {}): AsyncIterable<AgentEvent> {
    return this.#transport.pages(`${this.#path}/log`, "events", { cursor: filter.after });
  }

  async fork(turn: number, text?: string): Promise<Agent> {
    const created = await this.#transport.post<AgentInfo>(`${this.#path}/fork`, withKey({ turn, text }));
    return new Agent(this.#transport, created.agent_id);
  }

  /** Returns the agent's changes as a patch for `git apply`. */
  async diff(): Promise<Uint8Array> {
    const response = await this.#transport.request("GET", `${this.#path}/diff`);
    return new Uint8Array(await response.arrayBuffer());
  }

  /** Writes the agent's changes to its project. */
  apply(): Promise<AppliedChanges> {
    return this.#transport.post(`${this.#path}/apply`, undefined, { repeatable: false });
  }

  /** Reverts the last `apply`. */
  undo(): Promise<AppliedChanges> {
    return this.#transport.post(`${this.#path}/undo`, undefined, { repeatable: false });
  }

  async cancel(): Promise<void> {
    await this.#transport.post(`${this.#path}/cancel`);
  }

  delete(): Promise<void> {
    return this.#transport.delete(this.#path);
  }
}
