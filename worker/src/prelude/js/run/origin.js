// Tells the clean-up of a cancelled task from its other code, because the node lets only clean-up have side effects.
//
// Nothing is examined until the task is cancelled. From then on, the stack shows whether code runs in a `finally` block
// or a disposal (`../../host/origin.rs`), and whatever clean-up schedules is marked, so that it is clean-up too.

const { Map, MapPrototypeGet, MapPrototypeSet, Promise, ReflectApply, define, uncurryThis } = internal.primordials;
const { PROGRAM, pauseHooks } = internal;
const { asyncContext, findCleanup, isCalledFromModule, setAsyncContext, setPromiseHooks, shared } = host;
const { AsyncDisposableStack, Symbol: { asyncDispose }, WeakMap } = globalThis;
const WeakMapPrototypeGet = uncurryThis(WeakMap.prototype.get);
const WeakMapPrototypeSet = uncurryThis(WeakMap.prototype.set);
const { finally: promiseFinally } = Promise.prototype;
const { disposeAsync } = AsyncDisposableStack.prototype;

// The values of `Origin` in `worker-protocol`.
const UNKNOWN = 0;
const UNEXAMINED = 1;
const ORDINARY = 2;
const CLEANUP = 3;
// Has `findCleanup` look at whose `.finally` callback is running.
const FINALLY_CALLBACK = -0.5;

/**
 * What `findCleanup` said where each promise was created. Undefined until the cancellation.
 * @type {WeakMap<object, boolean | number> | undefined}
 */
let marks;
/** The mark of the promise whose job is running. @type {boolean | number} */
let jobMark = false;
/** Whether that promise was created after the cancellation. */
let isNewJob = false;
/** The number of `asCleanup` calls on the stack. */
let depth = 0;
/** The mark of a running callback that a package's clean-up has scheduled. @type {false | number} */
let callbackMark = false;
/** The hook of `calls/races`. @type {((promise: object) => void) | undefined} */
let onSettling;
/** The hooks of `node:async_hooks` and `node:v8`. @type {Prelude.PromiseHooks} */
let otherHooks = { init: undefined, before: undefined, after: undefined, settled: undefined };

/** @returns {boolean | number} */
const examine = () => {
  if (depth > 0 || jobMark === true) return true;
  const context = asyncContext();
  if (context !== undefined && MapPrototypeGet(context, marks) === true) return true;
  // In a Python run, the JavaScript on the stack is the interpreter's.
  return !internal.isPythonRun() && findCleanup(callbackMark || jobMark, isNewJob || callbackMark !== false);
};

/** @returns {void} */
const installHooks = () => {
  const { init, before, after, settled: otherSettled } = otherHooks;
  const settled = onSettling === undefined ? otherSettled : (/** @type {object} */ promise) => {
    onSettling?.(promise);
    otherSettled?.(promise);
  };
  const marked = marks;
  if (marked === undefined) {
    setPromiseHooks(init, before, after, settled);
    return;
  }
  setPromiseHooks(
    (/** @type {object} */ promise, /** @type {unknown} */ parent) => {
      WeakMapPrototypeSet(marked, promise, examine());
      init?.(promise, parent);
    },
    (/** @type {object} */ promise) => {
      before?.(promise);
      const mark = WeakMapPrototypeGet(marked, promise);
      jobMark = mark ?? false;
      isNewJob = mark !== undefined;
    },
    (/** @type {object} */ promise) => {
      jobMark = isNewJob = false;
      after?.(promise);
    },
    settled,
  );
};

/** @param {typeof marks} next */
const setMarks = (next) => {
  if (marks === next) return;
  marks = next;
  jobMark = isNewJob = false;
  installHooks();
};

internal.setPromiseHooks = (init, before, after, settled) => {
  otherHooks = { init, before, after, settled };
  installHooks();
};

internal.watchSettling = (hook) => {
  if (onSettling === hook) return;
  onSettling = hook;
  installHooks();
};

internal.watchCleanup = () => {
  if (marks !== undefined) return;
  setMarks(new WeakMap());
  internal.onRunEnd(() => setMarks(undefined));
  internal.watchPythonCleanup();
};

pauseHooks[pauseHooks.length] = () => {
  const aside = marks;
  setMarks(undefined);
  return () => setMarks(aside);
};

/** @returns {boolean} */
const isInCleanup = () => marks !== undefined && examine() !== false;

/** @type {Prelude.Internal["asCleanup"]} */
const asCleanup = (callback, receiver, args) => {
  depth++;
  try {
    return ReflectApply(callback, receiver, args);
  } finally {
    depth--;
  }
};

/** @param {number} mark @param {Function} callback @param {unknown} receiver @param {unknown[]} args @returns {unknown} */
const withMark = (mark, callback, receiver, args) => {
  const outer = callbackMark;
  callbackMark = mark;
  try {
    return ReflectApply(callback, receiver, args);
  } finally {
    callbackMark = outer;
  }
};

internal.CLEANUP = CLEANUP;
internal.asCleanup = asCleanup;
internal.isInCleanup = isInCleanup;

internal.keepOrigin = (callback) => {
  const mark = marks !== undefined && examine();
  if (mark === false) return callback;
  /** @this {unknown} @param {unknown[]} args */
  return function (...args) {
    return mark !== true && mark < 0 ? withMark(mark, callback, this, args) : asCleanup(callback, this, args);
  };
};

internal.unexaminedOrigin = () => (shared[PROGRAM] === 0 ? UNKNOWN : UNEXAMINED);

internal.currentOrigin = () => {
  if (marks === undefined) return shared[PROGRAM] === 0 ? UNKNOWN : UNEXAMINED;
  return isInCleanup() || internal.isPythonInCleanup() ? CLEANUP : ORDINARY;
};

internal.resetOrigin = () => {
  depth = 0;
  callbackMark = jobMark = isNewJob = false;
};

const marking = {
  /** @param {unknown} onFinally */
  finally(onFinally) {
    // What a module chains after the cancellation is its ordinary work, unless clean-up has called it.
    const isMarked = shared[PROGRAM] !== 0 && typeof onFinally === "function" && !internal.isPythonRun() &&
      (marks === undefined || !isCalledFromModule());
    return ReflectApply(promiseFinally, this, [isMarked ? () => withMark(FINALLY_CALLBACK, onFinally, undefined, []) : onFinally]);
  },
  // V8 continues after each of the stack's resources without a promise, so the async context carries the mark.
  disposeAsync() {
    const outer = asyncContext();
    if (isInCleanup()) setAsyncContext(MapPrototypeSet(new Map(outer), marks, true));
    try {
      return ReflectApply(disposeAsync, this, []);
    } finally {
      setAsyncContext(outer);
    }
  },
};

define(Promise.prototype, "finally", marking.finally, false);
define(AsyncDisposableStack.prototype, "disposeAsync", marking.disposeAsync, false);
define(AsyncDisposableStack.prototype, asyncDispose, marking.disposeAsync, false);
