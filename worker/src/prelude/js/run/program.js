// What a program waits with: `sleep`, `scheduler.wait` and `signal`. None of them keeps a run from ending.

const {
  Error, Map, MapPrototypeDelete, MapPrototypeGetSize, MapPrototypeSet, MathTrunc, Promise, RangeError, ReflectApply,
  TypeError, defineGlobal, list, requireDictionary,
} = internal.primordials;
const {
  LEFT, PROGRAM, TIMEOUT_MS, addAbortAlgorithm, addBackgroundTimer, clearTimers, closeCall, endCalls, openCall,
  pauseHooks, pending, removeAbortAlgorithm, removeTimer, toWaitMs,
} = internal;
const { shared } = host;
const { AbortSignal: { prototype: { throwIfAborted } }, DOMException, Date: { now } } = globalThis;
const { exec } = RegExp.prototype;
const { forEach } = Map.prototype;

// Its number in `worker-protocol`.
const SIGNAL = 3;
const IN_A_TASK = "make it a task (`mcp-v8 task create`, `task_create`) on nodes that keep sessions and are all of this version";

/** By their timers. @type {Map<number, { begun: Error, end: (reason: unknown) => void }>} */
let sleeps = new Map();
// A signal is waited for of which no step knows.
let asks = false;
/** What brings back all of a program that pauses. */
let aside = list();

/** Where in the code something has begun, for a warning. @param {Error} begun */
const placeOf = ({ stack }) => {
  const found = typeof stack === "string" ? ReflectApply(exec, /(?:main\.js|\/workspace\/\S+):\d+:\d+/, [stack]) : null;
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

const { sleep, signal } = {
  /** @param {number | string | Date} time @param {{ signal?: AbortSignal }} [options] */
  sleep: (time, options = undefined) => new Promise((resolve, reject) => {
    const ms = toWaitMs(time, "sleep");
    if (shared[PROGRAM] === 0 && shared[TIMEOUT_MS] > 0 && ms > shared[TIMEOUT_MS]) {
      throw new RangeError(`sleep: this run has ${shared[TIMEOUT_MS]} ms. To wait for longer, ${IN_A_TASK}`);
    }
    const forget = () => {
      removeTimer(id);
      MapPrototypeDelete(sleeps, id);
      unlisten();
    };
    const end = (reason) => (forget(), reject(reason));
    const unlisten = abortable(options, end);
    const id = addBackgroundTimer(() => resolve(forget()), ms);
    MapPrototypeSet(sleeps, id, { begun: new Error(), end });
  }),

  /**
   * @param {string} name
   * @param {{ question?: string, schema?: object, timeout?: number | string | Date, signal?: AbortSignal }} [options]
   */
  signal: (name, options = undefined) => new Promise((resolve, reject) => {
    if (typeof name !== "string") throw new TypeError("signal: the name must be a string");
    if (shared[PROGRAM] === 0) throw new TypeError(`signal: nobody can send one to this run: ${IN_A_TASK}`);
    requireDictionary(options, "signal");
    const { question, schema, timeout } = options ?? { __proto__: null };
    const untilMs = timeout === undefined ? 0 : MathTrunc(now() + toWaitMs(timeout, "signal: timeout"));
    const ended = (reason) => (closeCall(call), unlisten(), reject(reason));
    const unlisten = abortable(options, ended);
    const answered = ({ error, value }) => {
      if (error === undefined) resolve(value);
      ended(error && (error.name === undefined ? new TypeError(error.message) : new DOMException(error.message, error.name)));
    };
    const listener = { what: `signal("${name}")${placeOf(new Error())}`, isSignal: true, answered, ended };
    const call = openCall(SIGNAL, { __proto__: null, name, question, schema, until_ms: untilMs }, undefined, listener);
    asks = true;
  }),
};

defineGlobal("sleep", sleep);
defineGlobal("signal", signal);
defineGlobal("scheduler", { wait: (time, options = undefined) => sleep(time, options) });

// For `pending`: 128 for sleeps, 256 for a signal of which no step knows.
internal.pending = () => pending() | (MapPrototypeGetSize(sleeps) > 0 ? 128 : 0) | (asks ? 256 : 0);

internal.endCalls = () => {
  const ended = endCalls(undefined);
  asks = false;
  if (MapPrototypeGetSize(sleeps) === 0) return ended;
  ReflectApply(forEach, sleeps, [({ begun }) => {
    const what = `sleep${placeOf(begun)}`;
    let at = 0;
    while (at < ended.length && ended[at] !== what) at += 2;
    ended[at] = what;
    ended[at + 1] = (ended[at + 1] ?? 0) + 1;
  }]);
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
  asks = false;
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

internal.cancelProgram = () => {
  const reason = new DOMException("The task is cancelled", "AbortError");
  ReflectApply(forEach, sleeps, [({ end }) => end(reason)]);
  // A timer can't be told, and may not fire either.
  clearTimers();
  endCalls(reason);
};
