// A loop that answers the calls of all of an owner's tasks to a set of tools.

import { Claim, LEASE_MS } from "./claims.ts";
import { selector } from "./encoding.ts";
import { ApiError, CertificateError, isTransient, NotFoundError } from "./errors.ts";
import { sleep } from "./time.ts";
import type { Tools } from "./tools.ts";
import type { Query, Transport } from "./transport.ts";
import type { Labels, TaskInfo } from "./types.ts";

const PAUSE_MS_MIN = 50;
const PAGE_TASKS = 1000;
/** A result that is never delivered needs a person's decision, so the worker waits for a node to restart. */
const DELIVERY_MS = 300_000;

export interface WorkerOptions {
  /** Serve only the tasks of this session. */
  session?: string;
  /** Serve only the tasks with these labels. */
  labels?: Labels;
  /** The most functions that run at once. The default is 8. */
  calls_max?: number;
  /** How long a call remains claimed after this worker has died. */
  lease_ms?: number;
  /** How often an idle worker looks for calls. The default is 1000. */
  poll_ms?: number;
  /** Receives the errors that do not stop the worker. The default is `console.warn`. */
  on_error?: (error: Error) => void;
}

/** Serves tasks between `run` and `stop`. Each call goes to only one of the workers that have its tool. */
export class Worker {
  readonly #transport: Transport;
  readonly #tools: Tools;
  readonly #query: Query;
  readonly #options: Required<Omit<WorkerOptions, "session" | "labels">>;
  readonly #running = new Set<Promise<void>>();
  readonly #stopping = new AbortController();
  #pause = new AbortController();
  #owner: string | undefined;

  constructor(transport: Transport, tools: Tools, options: WorkerOptions) {
    const { session, labels, calls_max = 8, lease_ms = LEASE_MS, poll_ms = 1000, on_error = console.warn } = options;
    if (Object.keys(tools).length === 0) throw new TypeError("a worker needs at least one tool");
    if (!(calls_max >= 1 && poll_ms > 0 && lease_ms >= 1000 && lease_ms <= 3_600_000)) {
      throw new RangeError("calls_max and poll_ms must be positive, and lease_ms must be 1000 to 3600000");
    }
    this.#transport = transport;
    this.#tools = tools;
    this.#query = { status: "running", limit: PAGE_TASKS, session, labels: selector(labels) };
    this.#options = { calls_max, lease_ms, poll_ms, on_error };
  }

  /** Makes `run` return once its running calls are answered. */
  stop(): void {
    this.#stopping.abort();
    this.#pause.abort();
  }

  /** Serves until `stop`. Outlasts unavailable nodes, but throws if they reject the key or the request. */
  async run(): Promise<void> {
    try {
      for (let pauseMs = PAUSE_MS_MIN; !this.#stopping.signal.aborted; ) {
        this.#pause = new AbortController();
        await this.#scan().catch((error) => this.#reportOrThrow(error));
        await sleep(pauseMs, this.#pause.signal);
        // A task whose call was just answered will probably make another one soon.
        pauseMs = this.#pause.signal.aborted ? PAUSE_MS_MIN : Math.min(2 * pauseMs, this.#options.poll_ms);
      }
    } finally {
      await Promise.all(this.#running);
    }
  }

  async #scan(): Promise<void> {
    const { signal } = this.#stopping;
    this.#owner ??= (await this.#transport.get<{ owner: string }>("/api/me", {}, signal)).owner;
    for await (const task of this.#transport.pages<TaskInfo>("/api/tasks", "tasks", this.#query, signal)) {
      // An admin's list includes other owners' tasks.
      if ((task.belongs_to ?? "admin") !== this.#owner) continue;
      // The task may have been deleted since it was listed.
      await this.#serve(task).catch((error) => error instanceof NotFoundError || this.#reportOrThrow(error));
    }
  }

  async #serve({ task_id, waiting }: TaskInfo): Promise<void> {
    const { calls_max, lease_ms, on_error } = this.#options;
    for (const { state, tool } of waiting?.client_calls ?? []) {
      if (state !== "open" || !Object.hasOwn(this.#tools, tool)) continue;
      while (this.#running.size >= calls_max) await Promise.race(this.#running);
      const claim = new Claim(this.#transport, task_id, this.#tools, lease_ms);
      const call = !this.#stopping.signal.aborted && (await claim.acquire());
      if (!call) return;
      const job: Promise<void> = claim
        .answer(call, { retryMs: DELIVERY_MS })
        .catch((cause) => on_error(new Error(`${call.tool} ran for task ${task_id}, but its result was not delivered`, { cause })))
        .finally(() => {
          this.#running.delete(job);
          this.#pause.abort();
        });
      this.#running.add(job);
    }
  }

  #reportOrThrow(error: unknown): void {
    if (error === this.#stopping.signal.reason) return;
    const isServerError = error instanceof ApiError && (error.problem.status ?? 0) >= 500;
    if (error instanceof CertificateError || !(isServerError || isTransient(error))) throw error;
    this.#options.on_error(error);
  }
}
