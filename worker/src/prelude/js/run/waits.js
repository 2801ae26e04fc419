// Describes what a run is waiting for, for the message of a timeout.

const { MapIteratorPrototypeNext, MapPrototypeValues, MathRound, ObjectHasOwn, list } = internal.primordials;

const ITEMS_MAX = 5;
// Bits of `internal.pending`.
const HAS_WAITER = 1;
const HAS_SLEEP = 128;
const HOLDS_RUN = 8192;

/** @param {Prelude.Abandoned} waits */
const addCalls = (waits) => {
  const calls = MapPrototypeValues(internal.openCalls());
  for (let step = MapIteratorPrototypeNext(calls); !step.done; step = MapIteratorPrototypeNext(calls)) {
    const { isAhead, isAnswered, isWanting, listener } = step.value;
    if (isAnswered && (!isWanting || isAhead)) continue;
    const target = ObjectHasOwn(listener, "target") ? listener.target : undefined;
    if (target === undefined) internal.countAbandoned(waits, listener.what);
    else internal.countAbandoned(waits, `${isAnswered ? listener.what : "a response"} (${target})`);
  }
};

/**
 * @param {Prelude.Abandoned} waits
 * @param {boolean} isReferenced which of the timers to add
 */
const addTimers = (waits, isReferenced) => {
  const timers = internal.listTimers();
  // `countAbandoned` searches the list, and a run can have any number of different timers.
  for (let i = 0; i < timers.length && waits.length <= 2 * ITEMS_MAX; i++) {
    const timer = timers[i];
    if (timer.isReferenced !== isReferenced) continue;
    const kind = isReferenced ? (timer.repeats ? "setInterval" : "setTimeout") : "sleep or unreferenced";
    internal.countAbandoned(waits, `a timer (${kind}, ${MathRound(timer.delayMs)} ms)`);
  }
};

const listWaits = () => {
  /** @type {Prelude.Abandoned} */
  const waits = list();
  const pending = internal.pending();
  addCalls(waits);
  if ((pending & HAS_WAITER) !== 0) internal.countAbandoned(waits, "Atomics.waitAsync");
  if ((pending & HOLDS_RUN) !== 0) internal.countAbandoned(waits, "a test to finish");
  if (internal.countImmediates(0) > 0) internal.countAbandoned(waits, "setImmediate callbacks");
  addTimers(waits, true);
  if (waits.length === 0 || (pending & HAS_SLEEP) !== 0) addTimers(waits, false);
  let text = "";
  for (let i = 0; i < waits.length; i += 2) {
    if (i === 2 * ITEMS_MAX) return `${text} and more`;
    text += `${i === 0 ? "" : ", "}${waits[i]}${waits[i + 1] === 1 ? "" : ` (${waits[i + 1]} times)`}`;
  }
  return text;
};

// A client that reconnects after a refusal waits for nothing but its own timers.
internal.describeWaits = () => {
  const waits = listWaits();
  const refusal = internal.refusalOfRun?.();
  return refusal === undefined || waits === "" ? waits : `${waits}, after an earlier error (${refusal.message})`;
};
