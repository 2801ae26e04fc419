// Runs asyncio's ready callbacks in order.
//
// Most start in a microtask, which is cheap and survives the cancellation of a task. Now and then they wait for a turn of
// the event loop, so that a coroutine that polls cannot starve the timers and calls that it waits for.

import { setImmediate } from "node:timers";

const CALLBACKS_PER_TURN_MAX = 256;

/** @param {(id: number) => unknown} startInMicrotask @param {() => void} onIdle */
export function createScheduler(startInMicrotask, onIdle) {
  /** @type {number[]} */
  const deferred = [];
  let startedCount = 0;

  function startDeferred() {
    startedCount = 0;
    for (const id of deferred.splice(0)) startInMicrotask(id);
  }

  /** Calls `onIdle` once no callback is ready. */
  function whenIdle() {
    setImmediate(() => {
      if (deferred.length === 0) {
        onIdle();
        return;
      }
      startDeferred();
      whenIdle();
    });
  }

  return {
    whenIdle,
    schedule(/** @type {number} */ id) {
      if (startedCount++ < CALLBACKS_PER_TURN_MAX) {
        startInMicrotask(id);
        return;
      }
      deferred.push(id);
      // One for each callback, because a cancellation discards the earlier ones.
      setImmediate(startDeferred);
    },
    startRun() {
      startedCount = 0;
      deferred.length = 0;
    },
  };
}
