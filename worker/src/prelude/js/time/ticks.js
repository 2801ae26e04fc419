// The queue of `process.nextTick`. As in Node, ticks run before the microtasks whenever a script or a callback of the
// event loop returns. Ticks that a microtask queues run once no microtask is left.

const { ReflectApply, list } = internal.primordials;
const { keepOrigin } = internal;
const { asyncContext, checkpoint: runMicrotasks, setAsyncContext, shared } = host;

// The index in `host.shared`, and one of its bits (`LoopFlag` in shared.rs).
const LOOP_FLAGS = 12;
const HAS_TICKS = 1;
internal.LOOP_FLAGS = LOOP_FLAGS;

/** @type {({ callback: Function, args: unknown[], context: unknown } | undefined)[]} */
let queue = list();

internal.queueTick = (callback, args) => {
  queue[queue.length] = { callback: keepOrigin(callback), args, context: asyncContext() };
  shared[LOOP_FLAGS] |= HAS_TICKS;
};

const runTicks = () => {
  const outer = asyncContext();
  while (queue.length > 0) {
    const ticks = queue;
    queue = list();
    for (let i = 0; i < ticks.length; i++) {
      const tick = ticks[i];
      if (tick === undefined) continue;
      ticks[i] = undefined;
      setAsyncContext(tick.context);
      try {
        ReflectApply(tick.callback, undefined, tick.args);
      } catch (error) {
        internal.reportException(error);
      }
    }
  }
  setAsyncContext(outer);
  shared[LOOP_FLAGS] &= ~HAS_TICKS;
};

internal.checkpoint = () => {
  do {
    if (queue.length > 0) runTicks();
    runMicrotasks();
  } while (queue.length > 0);
};

// `process.exit` skips the `finally` blocks that would have reset the rest.
internal.discardTicks = () => {
  queue = list();
  shared[LOOP_FLAGS] &= ~HAS_TICKS;
  setAsyncContext(undefined);
  internal.resetOrigin();
};
