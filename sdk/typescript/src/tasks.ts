import { Claim, LEASE_MS } from "./claims.ts";
import { decodeRun, keyHeader, segment } from "./encoding.ts";
import { RunError } from "./errors.ts";
import type { Tools } from "./tools.ts";
import { POLL_SECS, type Transport } from "./transport.ts";
import type { Approval, Decision, TaskInfo } from "./types.ts";

/** A long poll does not return early for every open question, and aborting one could lose a claimed call. */
export const SHORT_POLL_SECS = 1;
export const OUTPUT_PAGE_BYTES = 1 << 20;

export interface WaitOptions {
  /** Stops waiting, once the claimed calls have finished. The task continues. */
  signal?: AbortSignal;
  /** How long a call remains claimed after this client has died. */
  lease_ms?: number;
}

/** A handle to a task. Its calls to tools are answered during `wait` and `result`. */
export class Task {
  readonly id: string;
  protected readonly transport: Transport;
  protected readonly tools: Tools;
  /** Aborts when this client starts to cancel the task by force. */
  protected cancellation: AbortSignal | undefined;
  /** The ids of approvals whose calls this client does not start. */
  protected vetoes: string[] = [];
  readonly #path: string;

  constructor(transport: Transport, id: string, tools: Tools) {
    this.id = id;
    this.transport = transport;
    this.tools = tools;
    this.#path = `/api/tasks/${segment(id)}`;
  }

  info(): Promise<TaskInfo> {
    return this.#poll(0);
  }

  /** Waits until the task ends, asks a question or needs an approval. */
  wait(options: WaitOptions = {}): Promise<TaskInfo> {
    return this.serve((info) => isFinished(info) || needsInput(info), SHORT_POLL_SECS, options);
  }

  /** Waits until the task ends, and returns its value. Throws `RunError` unless it succeeded. */
  async result(options: WaitOptions = {}): Promise<unknown> {
    const { status, report } = await this.serve(isFinished, options.signal ? SHORT_POLL_SECS : POLL_SECS, options);
    if (status !== "succeeded") throw new RunError(report?.error ? report : { status, output: "" });
    if (report?.result === undefined && ![undefined, "undefined", "null"].includes(report?.result_text)) {
      throw new Error(`task ${this.id} succeeded, but its value exceeds result_bytes or has no JSON form; see the report in info()`);
    }
    // The caller gets only the value, and a warning may say that part of it is missing.
    for (const warning of report?.warnings ?? []) console.warn(`mcp-v8 task ${this.id}: ${warning}`);
    return report?.result;
  }

  /** Returns the console output so far. */
  async output(): Promise<string> {
    if ((await this.info()).attempts === 0) return "";
    let text = "";
    for (let page = { data: "", next_byte_offset: 0, has_more: true }; page.has_more; text += page.data) {
      page = await this.transport.get(`${this.#path}/log`, { byte_offset: page.next_byte_offset, byte_limit: OUTPUT_PAGE_BYTES });
    }
    return text;
  }

  /** Resolves `await signal(name)` in the code. With the id of a `question`, answers only that one. */
  async signal(name: string, value: unknown = null, query: { question?: string } = {}): Promise<void> {
    await this.transport.post(`${this.#path}/signals/${segment(name)}`, value, { query, headers: keyHeader() });
  }

  /** Stops the task. With `force`, its `finally` blocks do not run. */
  async cancel(query: { force?: boolean } = {}): Promise<void> {
    await this.transport.post(`${this.#path}/cancel`, undefined, { query });
  }

  delete(): Promise<void> {
    return this.transport.delete(this.#path);
  }

  async #poll(waitSecs: number): Promise<TaskInfo> {
    const info = await this.transport.get<TaskInfo>(this.#path, { wait: waitSecs });
    info.report &&= decodeRun({ ...info.report, model_reply: info.model_reply });
    return info;
  }

  protected async serve(isDone: (info: TaskInfo) => boolean, pollSecs: number, options: WaitOptions): Promise<TaskInfo> {
    const { signal, lease_ms = LEASE_MS } = options;
    const hasTools = Object.keys(this.tools).length > 0;
    const running = new Set<Promise<void>>();
    const undelivered = new AbortController();
    try {
      for (let waitSecs = 0; ; waitSecs = pollSecs) {
        signal?.throwIfAborted();
        undelivered.signal.throwIfAborted();
        const claim = new Claim(this.transport, this.id, this.tools, lease_ms);
        const call = hasTools && (await claim.acquire(waitSecs));
        if (call) {
          const job: Promise<void> = claim
            .answer(call, { cancellation: this.cancellation, vetoes: this.vetoes })
            .catch((error) => undelivered.abort(error))
            .finally(() => running.delete(job));
          running.add(job);
        } else {
          const info = await this.#poll(hasTools ? 0 : waitSecs);
          if (isDone(info)) return info;
        }
      }
    } finally {
      await Promise.all(running);
      undelivered.signal.throwIfAborted();
    }
  }
}

/** Approves or denies a call. A task's author cannot do that, so a local client uses a second identity. */
export async function decide(transport: Transport, { task_id, approval_id }: Approval, decision: Decision): Promise<void> {
  await transport.post(`/api/tasks/${segment(task_id)}/approvals/${segment(approval_id)}`, decision, { subject: "approver" });
}

export function isFinished({ status }: TaskInfo): boolean {
  return !["scheduled", "queued", "running"].includes(status);
}

function needsInput({ waiting }: TaskInfo): boolean {
  return Boolean(waiting?.approvals?.length || waiting?.signals?.some((signal) => signal.question));
}
