// Follows a model's code that runs as a task, until it ends or waits for a person.

import { AccessError, ConflictError } from "./errors.ts";
import { finishedReply, type Reply, waitingReply } from "./reply.ts";
import type { OutputReader } from "./task-output.ts";
import { isFinished, SHORT_POLL_SECS, Task } from "./tasks.ts";
import { anySignal, sleep, unlessAborted } from "./time.ts";
import { unrecordedApprovals } from "./timeline.ts";
import type { Approval, Decision, TaskInfo } from "./types.ts";

export const APPROVER_HINT = "give the code tool an `approver`, a client with an approver's key, or decide in the console";
/** A program with an open connection never parks. */
const PARK_MS_MAX = 10_000;
const PARK_POLL_MS = 50;
/** The server's default time for the `finally` blocks of cancelled code. */
const CLEANUP_MS = 60_000;
/** How far the server's clock may be ahead. */
const CLOCK_SKEW_MS = 1000;
const REASON_BYTES_MAX = 1024;

/** By approval id: true approves the call, false denies it, and a string denies it with that reason. */
export type Decisions = Record<string, boolean | string>;

export const DECISIONS_USAGE = "decisions must map each approval_id to true, to false, or to the reason for a denial";

export function areDecisions(value: unknown): value is Decisions {
  const isRecord = Object.prototype.toString.call(value) === "[object Object]";
  return isRecord && Object.values(value as object).every((choice) => typeof choice === "boolean" || typeof choice === "string");
}

/** Decisions name approvals that their task has never requested. */
export class UnknownApprovalError extends RangeError {
  readonly approvalIds: string[];

  constructor(taskId: string, unknownIds: string[], openIds: string[]) {
    const unknown = unknownIds.map((approvalId) => JSON.stringify(approvalId)).join(", ");
    super(`task ${taskId} has no approval ${unknown}, so nothing was decided; its open approvals are: ${openIds.join(", ") || "none"}`);
    this.approvalIds = unknownIds;
  }
}

export interface Approver {
  decide(approval: Approval, decision: Decision): Promise<void>;
}

interface FollowOptions {
  /** Stops waiting. */
  signal?: AbortSignal;
  /** Cancels the task. */
  cancellation?: AbortSignal;
  output: OutputReader | undefined;
}

export class CodeTask extends Task {
  /** Throws unless each id is that of an open or a closed approval. */
  async requireKnown({ waiting }: TaskInfo, decisions: Decisions): Promise<void> {
    const openIds = waiting?.approvals?.map((approval) => approval.approval_id) ?? [];
    const otherIds = Object.keys(decisions).filter((approvalId) => !openIds.includes(approvalId));
    if (otherIds.length === 0) return;
    const unknownIds = await unrecordedApprovals(this.transport, this.id, otherIds);
    if (unknownIds.length > 0) throw new UnknownApprovalError(this.id, unknownIds, openIds);
  }

  /** Commits the decisions about open approvals. For any other approval, the earlier decision holds. */
  async decide({ waiting }: TaskInfo, decisions: Decisions, approver: Approver): Promise<void> {
    for (const approval of waiting?.approvals ?? []) {
      const choice = decisions[approval.approval_id];
      if (choice === undefined) continue;
      try {
        await approver.decide(approval, { approve: choice === true, reason: typeof choice === "string" ? shortened(choice) : undefined });
      } catch (error) {
        if (error instanceof AccessError) throw new AccessError({ ...error.problem, hint: APPROVER_HINT });
        ignoreConflict(error);
      }
    }
  }

  /** Refuses the denied calls even if another approver has approved them. */
  veto(decisions: Decisions): void {
    this.vetoes = Object.keys(decisions).filter((approvalId) => decisions[approvalId] !== true);
  }

  /** Like `advance`, and forwards the output. A listener that throws cancels the code, as in a run. */
  async follow(waitMs: number, options: FollowOptions): Promise<Reply> {
    const failure = new AbortController();
    const end = new AbortController();
    this.cancellation = anySignal(options.cancellation, failure.signal);
    const signal = anySignal(options.signal, this.cancellation);
    const forwarding = options.output?.follow(end.signal, signal).catch((error) => signal.aborted || failure.abort(error));
    try {
      // A cancellation must not wait for a running function.
      return await unlessAborted(async () => {
        const reply = await this.advance(waitMs, signal);
        end.abort();
        await forwarding;
        return reply;
      }, this.cancellation);
    } catch (error) {
      if (this.cancellation.aborted) await this.abandon().catch(() => {});
      throw error;
    } finally {
      end.abort();
    }
  }

  /** Stops the task at once, unless it has ended. */
  async abandon(): Promise<void> {
    await this.cancel({ force: true }).catch(ignoreConflict);
  }

  /** Answers calls until the task ends or only a person can advance it. Cancels it after `waitMs`. */
  async advance(waitMs: number, signal?: AbortSignal): Promise<Reply> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), waitMs);
    const options = { signal: signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal };
    // `wait` outlasts its running functions, which may never return.
    const wait = () => unlessAborted(() => this.wait(options), timeout.signal);
    try {
      let info = await wait();
      // Calls that run in parallel with an open approval should not have to wait for it.
      const deadline = performance.now() + PARK_MS_MAX;
      while (!isFinished(info) && !this.#isIdle(info) && performance.now() < deadline) {
        await sleep(PARK_POLL_MS);
        if (timeout.signal.aborted) break;
        info = await wait();
      }
      return isFinished(info) ? finishedReply(info) : waitingReply(info, await this.#approvals(info));
    } catch (error) {
      if (error !== timeout.signal.reason) throw error;
      return await this.#giveUp(`it neither ended nor asked for an approval within ${waitMs / 1000} s`, signal);
    } finally {
      clearTimeout(timer);
    }
  }

  async #giveUp(cause: string, signal?: AbortSignal): Promise<Reply> {
    // An ordinary cancellation would wait for a function that is running.
    const force = (await this.info()).waiting?.client_calls?.some(({ state }) => state === "claimed");
    await this.cancel({ force }).catch(ignoreConflict);
    // A function that the code's `finally` blocks call may never return either.
    const timeout = AbortSignal.timeout(CLEANUP_MS);
    const serve = () => this.serve(isFinished, SHORT_POLL_SECS, { signal });
    const info = await unlessAborted(serve, timeout).catch((error) => {
      if (error !== timeout.reason) throw error;
      return this.abandon().then(serve);
    });
    const reply = finishedReply(info);
    if (info.status !== "cancelled") return reply;
    return { ...reply, text: `The code was cancelled, because ${cause}. Its earlier calls have taken effect.\n\n${reply.text}` };
  }

  #isIdle({ waiting }: TaskInfo): boolean {
    const hasCalls = waiting?.client_calls?.some(({ state, tool }) => state !== "in_doubt" && Object.hasOwn(this.tools, tool));
    // A decision or a result only makes the task due. It stays parked until a node resumes it.
    const isDue = Date.parse(waiting?.until ?? "") <= Date.now() + CLOCK_SKEW_MS;
    return Boolean(waiting?.parked) && !hasCalls && !isDue;
  }

  /** Returns the open approvals with all their arguments, which a task omits if they are long. */
  async #approvals({ waiting }: TaskInfo): Promise<Approval[]> {
    const approvals = new Map(waiting?.approvals?.map((approval) => [approval.approval_id, approval]));
    if (waiting?.approvals?.some((approval) => approval.arguments === undefined)) {
      for await (const approval of this.transport.pages<Approval>("/api/approvals", "approvals")) {
        if (approval.task_id === this.id && approvals.has(approval.approval_id)) approvals.set(approval.approval_id, approval);
      }
    }
    return [...approvals.values()];
  }
}

function ignoreConflict(error: unknown): void {
  if (!(error instanceof ConflictError)) throw error;
}

/** A denial must not fail for its length: a framework would replay the same answer. */
function shortened(reason: string): string {
  const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(REASON_BYTES_MAX - "...".length));
  return read < reason.length ? `${reason.slice(0, read)}...` : reason;
}
