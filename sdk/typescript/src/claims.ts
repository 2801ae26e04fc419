import { answer, type Call, UNAPPROVED } from "./calls.ts";
import { segment } from "./encoding.ts";
import { anySignal, sleep } from "./time.ts";
import { findApproval } from "./timeline.ts";
import { settingsOf, type Tools, toolNeedsApproval } from "./tools.ts";
import { POLL_SECS, POLL_TIMEOUT_MS, type Transport } from "./transport.ts";
import type { TaskInfo } from "./types.ts";

export const LEASE_MS = 30_000;
const WATCH_POLL_MS = 500;

interface AnswerOptions {
  retryMs?: number;
  cancellation?: AbortSignal;
  /** The ids of approvals whose calls must not start. */
  vetoes?: string[];
}

/** The exclusive right to answer one call of a task. */
export class Claim {
  readonly #transport: Transport;
  readonly #taskId: string;
  readonly #taskPath: string;
  readonly #tools: Tools;
  readonly #lease: { claim: string; lease_ms: number };

  constructor(transport: Transport, taskId: string, tools: Tools, leaseMs: number) {
    this.#transport = transport;
    this.#taskId = taskId;
    this.#taskPath = `/api/tasks/${segment(taskId)}`;
    this.#tools = tools;
    this.#lease = { claim: crypto.randomUUID(), lease_ms: leaseMs };
  }

  /** Claims an open call to one of the tools, if there is one within `waitSecs`. */
  async acquire(waitSecs = 0): Promise<Call | undefined> {
    const { calls } = await this.#post<{ calls: Call[] }>("claim", { limit: 1, wait_ms: waitSecs * 1000, tools: Object.keys(this.#tools) });
    return calls[0];
  }

  /** Runs the call and delivers its result, retrying for `retryMs`. Renews the lease meanwhile. */
  async answer(call: Call, { retryMs, cancellation, vetoes = [] }: AnswerOptions): Promise<void> {
    // A failed renewal is not fatal: the server accepts a late result until someone decides the call's outcome.
    const timer = setInterval(() => this.#post("renew").catch(() => {}), this.#lease.lease_ms / 3);
    const returned = new AbortController();
    const abandoned = new AbortController();
    // Without the watch, the function only runs to its end.
    if (settingsOf(this.#tools[call.tool]).with_context) this.#watchTask(returned.signal, abandoned).catch(() => {});
    try {
      await answer(this.#transport, this.#tools, call, {
        path: this.#taskPath,
        context: { signal: anySignal(cancellation, abandoned.signal), task_id: this.#taskId },
        cancellation,
        claim: this.#lease.claim,
        retryMs,
        authorize: () => this.#authorize(call, vetoes),
        onReturn: () => returned.abort(),
      });
    } finally {
      clearInterval(timer);
    }
  }

  /** The node applies the declarations with which the task started, and the tool may have changed since. */
  async #authorize({ call_id, tool, attempt }: Call, vetoes: string[]): Promise<void> {
    const needsApproval = toolNeedsApproval(this.#tools[tool]);
    if (!needsApproval && vetoes.length === 0) return;
    const approvalId = await findApproval(this.#transport, this.#taskId, tool, call_id).catch((cause) => {
      throw new Error("the call was not run, because its approval could not be read", { cause });
    });
    if (!approvalId && needsApproval) throw new Error(UNAPPROVED);
    // A later attempt has its own approval.
    if (approvalId && attempt === 1 && vetoes.includes(approvalId)) {
      throw new Error("the call was not run, because a person denied it");
    }
  }

  /** Aborts `abandoned` if the task ends before the function returns. */
  async #watchTask(returned: AbortSignal, abandoned: AbortController): Promise<void> {
    for (await sleep(WATCH_POLL_MS, returned); !returned.aborted; await sleep(WATCH_POLL_MS, returned)) {
      const { finished_at } = await this.#transport.get<TaskInfo>(this.#taskPath, { wait: POLL_SECS }, returned);
      if (finished_at) return abandoned.abort();
    }
  }

  #post<T>(action: string, fields?: object): Promise<T> {
    return this.#transport.post(`${this.#taskPath}/calls/${action}`, { ...this.#lease, ...fields }, { timeoutMs: POLL_TIMEOUT_MS });
  }
}
