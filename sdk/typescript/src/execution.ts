import { answer, type Call, UNAPPROVED } from "./calls.ts";
import { decodeRun, withKey } from "./encoding.ts";
import { fromProblem, isTransient, outcomeUnknown, RunError } from "./errors.ts";
import { anySignal, sleep, unlessAborted } from "./time.ts";
import { declarations, type Tools, toolNeedsApproval } from "./tools.ts";
import { buffer, events, POLL_SECS, POLL_TIMEOUT_MS, type Transport } from "./transport.ts";
import type { Problem, Run, RunResult } from "./types.ts";

/** How long a cancellation waits for the run's id, and then for the server's confirmation. */
const CANCEL_TIMEOUT_MS = 2000;
const START_POLL_MS = 10;

export interface RunControls {
  /** Receives each line of output while the code runs, without its newline. */
  on_output?: (text: string) => void;
  /** Receives the exact output as it is written, including newlines and unfinished lines. */
  on_text?: (text: string) => void;
  /** Throw `RunError` unless the run completes. The default is true for `run`, and false for `bash`. */
  check?: boolean;
  /** The code may run again after a node fails, and so repeat its side effects outside the session. */
  safe?: boolean;
  /** Cancels the run. */
  signal?: AbortSignal;
}

type RunEvent =
  | { name: "start"; data: { execution_id: string } }
  | { name: "line"; data: { text: string; rest?: string } }
  | { name: "partial"; data: { text: string } }
  | { name: "call"; data: Call }
  | { name: "end"; data: Run }
  | { name: "error"; data: Problem };

/** Follows one run: forwards its output, answers its calls, and recovers from a lost connection. */
export async function execute(transport: Transport, fields: object, tools: Tools, controls: RunControls): Promise<RunResult> {
  const json = withKey({ ...fields, tools: declarations(tools) });
  const failure = new AbortController();
  const signal = controls.signal ? AbortSignal.any([failure.signal, controls.signal]) : failure.signal;
  const stream = new AbortController();
  const openCalls = new Set<AbortController>();
  const repeatable = controls.safe ?? false;
  let path = "";
  let executionId = "";
  let hasCalled = false;
  let isStarting = false;

  function forwardOutput(listener: RunControls["on_text"], text: string): void {
    try {
      Promise.resolve(listener?.(text)).catch((error) => failure.abort(error));
    } catch (error) {
      failure.abort(error);
    }
  }

  function startCall(call: Call): void {
    hasCalled = true;
    const abandoned = new AbortController();
    const context = { signal: anySignal(signal, abandoned.signal), execution_id: executionId };
    openCalls.add(abandoned);
    const authorize = () => {
      if (toolNeedsApproval(tools[call.tool])) throw new Error(UNAPPROVED);
    };
    const onReturn = () => openCalls.delete(abandoned);
    answer(transport, tools, call, { path, context, cancellation: signal, authorize, onReturn }).catch((cause) => {
      failure.abort(outcomeUnknown(`${call.tool} ran, but its result was not delivered`, cause));
    });
  }

  async function follow(): Promise<Run> {
    const headers = { Accept: "text/event-stream", "Idempotency-Repeat": repeatable ? "allow" : "deny" };
    const options = { json, headers, repeatable, signal: stream.signal, timeoutMs: POLL_TIMEOUT_MS };
    const reply = await transport.open("POST", "/api/exec", options);
    let outcome: Run | undefined;
    // Reading past the last event lets the connection be reused.
    for await (const { name, data } of events<RunEvent>(reply)) {
      if (name === "start") {
        executionId = data.execution_id;
        path = `/api/executions/${executionId}`;
        isStarting = false;
      }
      if (signal.aborted) continue;
      if (name === "partial") forwardOutput(controls.on_text, data.text);
      if (name === "line" && data.rest !== "") forwardOutput(controls.on_text, data.rest ?? `${data.text}\n`);
      if (name === "line") forwardOutput(controls.on_output, data.text);
      if (name === "end") outcome = data;
      if (name === "error") throw fromProblem(data);
      if (name === "call") startCall(data);
    }
    if (!outcome) throw outcomeUnknown("the event stream ended before the run");
    return outcome;
  }

  /** Returns nothing if the outcome is unknown and the run must not be sent again. */
  async function attempt(): Promise<Run | undefined> {
    signal.throwIfAborted();
    isStarting = true;
    try {
      return await follow();
    } catch (error) {
      // An overloaded node can refuse a run that it has queued. Nothing ran, so it may be sent again.
      if (isTransient(error) && error.code === "queue_full" && !hasCalled && !repeatable) path = "";
      // The idempotency key alone is not enough, because a `--stateless` node forgets its keys when it stops.
      if (isTransient(error) && (hasCalled || (path && !repeatable))) return undefined;
      throw error;
    } finally {
      isStarting = false;
    }
  }

  async function recover(): Promise<Run> {
    try {
      for (;;) {
        const run = await transport.get<Run>(path, { wait: POLL_SECS }, signal);
        if (run.status !== "queued" && run.status !== "running") return run;
      }
    } catch (cause) {
      signal.throwIfAborted();
      throw outcomeUnknown("the run was interrupted, and was not repeated because it may have had effects", cause);
    }
  }

  async function cancel(): Promise<void> {
    const deadline = performance.now() + CANCEL_TIMEOUT_MS;
    while (isStarting && performance.now() < deadline) await sleep(START_POLL_MS);
    if (path) await buffer(await transport.open("POST", `${path}/cancel`, { timeoutMs: CANCEL_TIMEOUT_MS }));
  }

  let run: RunResult;
  try {
    run = decodeRun((await unlessAborted(() => transport.retry(attempt, { repeatable, signal }), signal)) ?? (await recover()));
  } catch (error) {
    // Closing the stream first would only fail the open calls: the code would continue, and be committed.
    await cancel().catch(() => {});
    stream.abort();
    throw error;
  } finally {
    for (const call of openCalls) call.abort();
  }
  if (controls.check && run.status !== "completed") throw new RunError(run);
  return run;
}
