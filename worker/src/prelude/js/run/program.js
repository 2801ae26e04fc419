// `sleep` and `scheduler.wait`, and how a durable program pauses, resumes and is cancelled. A sleep keeps a run from
// ending only through `hasAwaitedWait`.

const {
  Error, Map, MapIteratorPrototypeNext, MapPrototypeDelete, MapPrototypeGetSize, MapPrototypeSet, MapPrototypeValues,
  Promise, RangeError, ReflectApply, defineGlobal, list,
} = internal.primordials;
const {
  LEFT, PROGRAM, TIMEOUT_MS, addAbortAlgorithm, addBackgroundTimer, clearTimers, endCalls,
  pauseHooks, pending, removeAbortAlgorithm, removeTimer, toWaitMs,
} = internal;
const { interestIn, isPromiseAwaited, isPromiseWanted, shared, traceSleep, traceWake } = host;
const { AbortSignal: { prototype: { throwIfAborted } }, DOMException } = globalThis;
const { exec } = RegExp.prototype;
const { forEach } = Map.prototype;

const IN_A_TASK = "run the code as a task (`mcp-v8 task create`, `task_create`); sessions must be enabled and all nodes upgraded";

/** By their timers. @type {Map<number, { begun: Error, end: (reason: unknown) => void, promise: Promise<void> }>} */
let sleeps = new Map();
/** What brings back all of a program that pauses. */
let aside = list();

/** Where in the code something has begun, for a warning. @param {Error} begun */
const placeOf = ({ stack }) => {
  const found = typeof stack === "string" ? ReflectApply(exec, /(?:main\.[jt]s|\/workspace\/\S+):\d+:\d+/, [stack]) : null;
  return found === null ? "" : ` at ${found[0]}`;
};

/** Has `end` called when `options.signal` is aborted; gives what takes that back. */
const abortable = (options, end) => {
  const signal = options?.signal;
  if (signal === undefined) return () => {};
  ReflectApply(throwIfAborted, signal, []);
  addAbortAlgorithm(signal, end, () => end(signal.reason));
  return () => removeAbortAlgorithm(signal, end);
};

// The host recognizes V8's functions and captured variables by comparing them with those of this closure.
const sampleClosure = ((calls) => () => calls++)(0);
/** Whether anything but settled races consumes a promise. @param {Promise<unknown>} promise @returns {boolean} */
const isWanted = (promise) => isPromiseWanted(promise, sampleClosure);
/** Whether an async function that has lost no race depends on a promise. @param {Promise<unknown>} promise @returns {boolean} */
const isAwaited = (promise) => isPromiseAwaited(promise, sampleClosure);

/** Counts a wait in the list that `endCalls` returns. @param {(string | number)[]} ended @param {string} what */
const countAbandoned = (ended, what) => {
  let at = 0;
  while (at < ended.length && ended[at] !== what) at += 2;
  ended[at] = what;
  ended[at + 1] = (ended[at + 1] ?? 0) + 1;
};

const { sleep } = {
  /** @param {number | string | Date} time @param {{ signal?: AbortSignal }} [options] */
  sleep: (time, options = undefined) => {
    let entry;
    const promise = new Promise((resolve, reject) => {
      const ms = toWaitMs(time, "sleep");
      if (shared[PROGRAM] === 0 && shared[TIMEOUT_MS] > 0 && ms > shared[TIMEOUT_MS]) {
        throw new RangeError(`sleep: this run's timeout is ${shared[TIMEOUT_MS]} ms. To wait longer, ${IN_A_TASK}`);
      }
      const forget = (isAborted) => {
        if (isTraced) traceWake(id, isAborted);
        removeTimer(id);
        MapPrototypeDelete(sleeps, id);
        unlisten();
      };
      const end = (reason) => (forget(true), reject(reason));
      const unlisten = abortable(options, end);
      const id = addBackgroundTimer(() => resolve(forget(false)), ms);
      const isTraced = shared[PROGRAM] !== 0 && traceSleep(id, ms);
      entry = { begun: new Error(), end, promise: undefined };
      MapPrototypeSet(sleeps, id, entry);
    });
    if (entry !== undefined) entry.promise = promise;
    return promise;
  },
};

defineGlobal("sleep", sleep);
defineGlobal("scheduler", { wait: (time, options = undefined) => sleep(time, options) });

// For `run/signals`.
internal.IN_A_TASK = IN_A_TASK;
internal.abortable = abortable;
internal.countAbandoned = countAbandoned;
internal.interestIn = (promise) => interestIn(promise, sampleClosure);
internal.isAwaited = isAwaited;
internal.isWanted = isWanted;
internal.placeOf = placeOf;

// For `pending`: 128 for sleeps.
internal.pending = () => pending() | (MapPrototypeGetSize(sleeps) > 0 ? 128 : 0);

/** Whether an async function depends on a sleep. @returns {boolean} */
internal.hasAwaitedWait = () => {
  const entries = MapPrototypeValues(sleeps);
  for (let step = MapIteratorPrototypeNext(entries); !step.done; step = MapIteratorPrototypeNext(entries)) {
    if (isAwaited(step.value.promise)) return true;
  }
  return false;
};

internal.endCalls = () => {
  const ended = endCalls(undefined);
  if (MapPrototypeGetSize(sleeps) === 0) return ended;
  ReflectApply(forEach, sleeps, [({ begun }) => countAbandoned(ended, `sleep${placeOf(begun)}`)]);
  sleeps = new Map();
  return ended;
};

// What has heard of the end of a run may have begun others.
internal.clearTimers = () => {
  clearTimers();
  if (MapPrototypeGetSize(sleeps) > 0) sleeps = new Map();
};

pauseHooks[pauseHooks.length] = () => {
  const kept = sleeps;
  sleeps = new Map();
  return () => void (sleeps = kept);
};

internal.pauseProgram = () => {
  for (let i = 0; i < pauseHooks.length; i++) aside[i] = pauseHooks[i]();
  shared[LEFT] = 0;
};

internal.resumeProgram = () => {
  for (let i = 0; i < aside.length; i++) aside[i]();
  aside = list();
  shared[LEFT] = 1;
};

/** @type {(() => boolean) | undefined} */
let isDroppedTimerAwaited;

internal.awaitsDroppedTimer = () => {
  const check = isDroppedTimerAwaited;
  isDroppedTimerAwaited = undefined;
  return check?.() === true;
};

internal.cancelProgram = () => {
  const reason = new DOMException("The task is cancelled", "AbortError");
  const wasSleeping = MapPrototypeGetSize(sleeps) > 0;
  ReflectApply(forEach, sleeps, [({ end }) => end(reason)]);
  // A timer can't be told, and may not fire either. Python's timers serve asyncio, whose tasks are cancelled directly.
  if (!internal.isPythonRun()) isDroppedTimerAwaited = internal.watchTimers();
  clearTimers();
  endCalls(reason);
  const wasWaiting = internal.cancelSignals(reason);
  internal.cancelCombinators(reason, wasSleeping || wasWaiting);
};
