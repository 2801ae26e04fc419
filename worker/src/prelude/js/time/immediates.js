// The queue of `setImmediate`. A turn of the event loop runs the tasks, then the immediates, then the timers. Rust knows
// of immediates through the functions for timers, which this file wraps.

const { list } = internal.primordials;
const { LEFT, checkpoint, clearTimers, keepOrigin, nextTimerMs, pauseHooks, pending, runTimers } = internal;
const { asyncContext, setAsyncContext, shared, stopping } = host;

// Bits of `internal.pending`.
const KEEPS_RUN_ALIVE = 2;
const HAS_TIMER = 4;

/** @type {Prelude.Batch<{ run: () => void, onDiscard: () => void, context: unknown }>} */
let queue = list();
/** The number of immediates that keep the run alive. The others run only if the loop turns for another reason. */
let referenced = 0;

internal.queueImmediate = (run, onDiscard) => {
  shared[LEFT] = 1;
  queue[queue.length] = { run: keepOrigin(run), onDiscard, context: asyncContext() };
};
internal.countImmediates = (change) => (referenced += change);

internal.requeue = (batch, start, later) => {
  // Every entry may stop the loop, so the remaining ones are copied only once half of the batch has run.
  const isCopied = 2 * start >= batch.length;
  const merged = isCopied ? list() : batch;
  if (isCopied) for (let i = start; i < batch.length; i++) merged[merged.length] = batch[i];
  else batch.start = start;
  for (let i = 0; i < later.length; i++) merged[merged.length] = later[i];
  return merged;
};

const runImmediates = () => {
  const batch = queue;
  queue = list();
  for (let i = batch.start ?? 0; i < batch.length; i++) {
    // A listener may still handle the rejection that stops the loop.
    if (stopping()) {
      queue = internal.requeue(batch, i, queue);
      return;
    }
    const { context, run } = batch[i];
    setAsyncContext(context);
    try {
      run();
    } catch (error) {
      internal.reportException(error);
    }
    setAsyncContext(undefined);
    checkpoint();
  }
};

internal.runTimers = (lateMs) => {
  if (queue.length > 0) runImmediates();
  runTimers(lateMs);
};
internal.nextTimerMs = () => (queue.length > 0 ? 0 : nextTimerMs());
internal.pending = () => {
  if (queue.length === 0) return pending();
  return pending() | HAS_TIMER | (referenced > 0 ? KEEPS_RUN_ALIVE : 0);
};

internal.clearTimers = () => {
  clearTimers();
  if (queue.length === 0) return;
  const dropped = queue;
  queue = list();
  for (let i = dropped.start ?? 0; i < dropped.length; i++) {
    try {
      dropped[i].onDiscard();
    } catch {
      // User code can freeze an `Immediate`. It is dropped either way.
    }
  }
  referenced = 0;
};

pauseHooks[pauseHooks.length] = () => {
  const aside = { queue, referenced };
  queue = list();
  referenced = 0;
  return () => {
    ({ queue, referenced } = aside);
  };
};
