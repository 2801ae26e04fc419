// Timers. The table is a binary heap whose entries know their places, so that a timer is taken
// out at once when it is cleared: what is held is what lives.

const {
  Map, MapIteratorPrototypeNext, MapPrototypeClear, MapPrototypeDelete, MapPrototypeGet, MapPrototypeSet, MapPrototypeValues, MathTrunc,
  ReflectApply, TypeError, defineGlobal, globalThis, list,
} = internal.primordials;
const { keepOrigin } = internal;
const { asyncContext, isCalledFromModule, setAsyncContext, shared, stopping, untrackedNowMs: nowMs } = host;
const { LEFT, PROGRAM, checkpoint, pauseHooks } = internal;

const DELAY_MS_MAX = 2 ** 31 - 1;
// A program can wait for so long: ten years.
const WAIT_MS_MAX = 3653 * 86_400_000;
internal.WAIT_MS_MAX = WAIT_MS_MAX;
const INTERVAL_MS_MIN = 1;

const ONE_SHOT = 0;
const INTERVAL = 1;
// Fires if the run is still there, but nothing waits for it (AbortSignal.timeout).
const BACKGROUND = 2;
// A database driver's timer. Nothing waits for it either, but it goes on in the next run.
const KEPT = 3;

const nothing = list();

let heap = list();
const byId = new Map();
let lastId = 0;
// Timers that are due at the same time fire in the order in which they were last started.
let lastOrder = 0;
const live = { [ONE_SHOT]: 0, [INTERVAL]: 0, [BACKGROUND]: 0, [KEPT]: 0 };
// The kept timers between two runs, each with the time that it has left as `dueMs`.
const suspended = new Map();
// Whether a timer has been set or changed since `keepTimers`.
let hasUnreviewed = false;

// Puts a timer at its place, starting from `from`, in a heap of `length` timers. It calls nothing:
// a stack overflow can only be thrown at its start, before it has changed anything.
const place = (timer, from, length) => {
  let index = from;
  while (index > 0) {
    const parentIndex = (index - 1) >>> 1;
    const parent = heap[parentIndex];
    if (parent.dueMs < timer.dueMs || (parent.dueMs === timer.dueMs && parent.order < timer.order)) break;
    heap[index] = parent;
    parent.index = index;
    index = parentIndex;
  }
  while (index >= from) {
    let childIndex = 2 * index + 1;
    if (childIndex >= length) break;
    let child = heap[childIndex];
    if (childIndex + 1 < length) {
      const other = heap[childIndex + 1];
      if (other.dueMs < child.dueMs || (other.dueMs === child.dueMs && other.order < child.order)) {
        childIndex++;
        child = other;
      }
    }
    if (timer.dueMs < child.dueMs || (timer.dueMs === child.dueMs && timer.order < child.order)) break;
    heap[index] = child;
    child.index = index;
    index = childIndex;
  }
  heap[index] = timer;
  timer.index = index;
};

const insert = (timer) => place(timer, heap.length, heap.length);

const takeOut = (timer) => {
  const length = heap.length - 1;
  const last = heap[length];
  if (last !== timer) place(last, timer.index, length);
  heap.length = length;
  timer.index = -1;
};

const add = (callback, args, delayMs, kind, repeats = kind === INTERVAL, onDiscard = undefined) => {
  const timer = {
    id: ++lastId, order: ++lastOrder, dueMs: nowMs() + delayMs, index: -1, kind, delayMs, callback: keepOrigin(callback), args,
    context: asyncContext(), repeats, onDiscard,
  };
  hasUnreviewed = true;
  // It comes first as soon as a timeout of the same delay would, and leaves time for others from then on.
  if (kind === INTERVAL && delayMs < INTERVAL_MS_MIN) timer.delayMs = INTERVAL_MS_MIN;
  shared[LEFT] = 1;
  insert(timer);
  MapPrototypeSet(byId, timer.id, timer);
  live[kind]++;
  return timer.id;
};

const remove = (id) => {
  const timer = MapPrototypeGet(byId, id);
  if (timer === undefined) return void MapPrototypeDelete(suspended, id);
  // An interval that is being called right now is not in the heap.
  if (timer.index !== -1) takeOut(timer);
  MapPrototypeDelete(byId, id);
  live[timer.kind]--;
};

const restart = (timer) => {
  if (timer.index !== -1) takeOut(timer);
  timer.dueMs = nowMs() + timer.delayMs;
  timer.order = ++lastOrder;
  insert(timer);
};

const kindOf = (repeats, isReferenced) => (isReferenced ? (repeats ? INTERVAL : ONE_SHOT) : BACKGROUND);

// Tells the owner of a timer that the loop has dropped it.
const discard = ({ onDiscard }) => {
  try {
    if (onDiscard !== undefined) onDiscard();
  } catch {
    // User code can freeze a `Timeout`. The timer is gone either way.
  }
};

// Modules get Node's `Timeout` objects from the global functions. Code that is sent as text gets numbers.
const nodeTimers = () => internal.modules.requireBuiltin("internal:timeouts");

const clearAny = (timer) => {
  if (typeof timer === "object" && timer !== null) return nodeTimers().clear(timer);
  const id = +timer;
  if (MapPrototypeGet(byId, id)?.onDiscard === undefined) remove(id);
  else nodeTimers().clear(id);
};

const toDelayMs = (delay) => {
  const ms = MathTrunc(+delay);
  if (!(ms > 0)) return 0;
  if (shared[PROGRAM] !== 0) return ms > WAIT_MS_MAX ? WAIT_MS_MAX : ms;
  return ms > DELAY_MS_MAX ? 1 : ms;
};

const requireFunction = (callback, name) => {
  if (typeof callback !== "function") {
    throw new TypeError(`${name}: the callback must be a function`);
  }
};

const { setTimeout, setInterval, clearTimeout, clearInterval } = {
  setTimeout(callback, delay = 0, ...args) {
    if (isCalledFromModule()) return nodeTimers().start(callback, delay, args, false);
    requireFunction(callback, "setTimeout");
    return add(callback, args.length === 0 ? nothing : args, toDelayMs(delay), ONE_SHOT);
  },
  setInterval(callback, delay = 0, ...args) {
    if (isCalledFromModule()) return nodeTimers().start(callback, delay, args, true);
    requireFunction(callback, "setInterval");
    return add(callback, args.length === 0 ? nothing : args, toDelayMs(delay), INTERVAL);
  },
  clearTimeout(id = 0) {
    clearAny(id);
  },
  clearInterval(id = 0) {
    clearAny(id);
  },
};

// What the code that set it had as its async context, the callback has too.
const call = (timer) => {
  setAsyncContext(timer.context);
  try {
    internal.noteTimer();
    ReflectApply(timer.callback, globalThis, timer.args);
  } catch (error) {
    internal.reportException(error);
  }
  setAsyncContext(undefined);
};

// Calls what is due, or was so long ago, in order; timers that these calls set wait for the next time.
internal.runTimers = (lateMs = 0) => {
  const now = nowMs() - lateMs;
  const newestOrder = lastOrder;
  while (heap.length > 0) {
    const timer = heap[0];
    if (timer.dueMs > now || timer.order > newestOrder || stopping()) return;
    takeOut(timer);
    if (timer.repeats) {
      call(timer);
      checkpoint();
      if (MapPrototypeGet(byId, timer.id) === timer) restart(timer);
    } else {
      MapPrototypeDelete(byId, timer.id);
      live[timer.kind]--;
      call(timer);
      checkpoint();
    }
  }
};

internal.nextTimerMs = () => {
  if (heap.length === 0) return -1;
  const ms = heap[0].dueMs - nowMs();
  return ms > 0 ? ms : 0;
};
// What a run may still wait for, in one call: 1 for waiters, 2 for one-shot timers, 4 for timers of
// any kind, 8 for intervals, 16 and 32 for calls of the node.
internal.pending = () => {
  let pending = internal.pendingCalls();
  if (internal.waiters() > 0) pending |= 1;
  if (live[ONE_SHOT] > 0) pending |= 2;
  if (heap.length > 0) pending |= 4;
  if (live[INTERVAL] > 0) pending |= 8;
  return pending;
};
internal.intervalCount = () => live[INTERVAL];
internal.backgroundTimerCount = () => live[BACKGROUND];

// Keeps the timers that `keep` accepts; gives how many others there were.
const retain = (keep) => {
  const old = heap;
  heap = list();
  let removed = 0;
  for (let i = 0; i < old.length; i++) {
    const timer = old[i];
    if (keep(timer)) {
      insert(timer);
    } else {
      MapPrototypeDelete(byId, timer.id);
      live[timer.kind]--;
      timer.index = -1;
      removed++;
      discard(timer);
    }
  }
  return removed;
};

internal.clearIntervals = () => retain((timer) => timer.kind !== INTERVAL);
const clear = () => {
  heap = list();
  MapPrototypeClear(byId);
  live[ONE_SHOT] = live[INTERVAL] = live[BACKGROUND] = live[KEPT] = 0;
};
internal.clearTimers = () => {
  const dropped = heap;
  clear();
  for (let i = 0; i < dropped.length; i++) discard(dropped[i]);
};
// Returns a function that tells whether code still waits for one of the timers that are set now.
internal.watchTimers = () => {
  const timers = list();
  for (let i = 0; i < heap.length; i++) if (heap[i].kind < BACKGROUND) timers[timers.length] = heap[i];
  return () => {
    for (let i = 0; i < timers.length; i++) {
      const { callback, kind, onDiscard } = timers[i];
      // A `Timeout` hides its callback.
      if (onDiscard === undefined ? internal.isAwaited(callback) : kind === ONE_SHOT) return true;
    }
    return false;
  };
};
internal.removeTimer = remove;
pauseHooks[pauseHooks.length] = () => {
  const aside = heap;
  clear();
  return () => {
    heap = aside;
    for (let i = 0; i < heap.length; i++) {
      MapPrototypeSet(byId, heap[i].id, heap[i]);
      live[heap[i].kind]++;
    }
  };
};
internal.addBackgroundTimer = (callback, delayMs) => add(callback, nothing, delayMs, BACKGROUND);
internal.addTimer = (callback, delayMs, repeats, isReferenced, onDiscard) =>
  add(callback, nothing, delayMs, kindOf(repeats, isReferenced), repeats, onDiscard);
// Returns false if the timer is no longer set.
internal.restartTimer = (id) => {
  const timer = MapPrototypeGet(byId, id);
  if (timer !== undefined) restart(timer);
  return timer !== undefined;
};
internal.setTimerReferenced = (id, isReferenced) => {
  const timer = MapPrototypeGet(byId, id);
  if (timer === undefined) return;
  live[timer.kind]--;
  timer.kind = kindOf(timer.repeats, isReferenced);
  live[timer.kind]++;
  hasUnreviewed = true;
};
// Makes the timers that `isKept` accepts outlive the run.
internal.keepTimers = (isKept) => {
  if (!hasUnreviewed) return;
  hasUnreviewed = false;
  for (let i = 0; i < heap.length; i++) {
    const timer = heap[i];
    if (timer.kind === KEPT || !isKept(timer.id, timer.kind !== BACKGROUND)) continue;
    live[timer.kind]--;
    timer.kind = KEPT;
    live[KEPT]++;
  }
};
// Returns whether there are any.
internal.suspendKeptTimers = () => {
  const now = nowMs();
  const kept = list();
  for (let i = 0; i < heap.length; i++) {
    if (heap[i].kind === KEPT) kept[kept.length] = heap[i];
  }
  for (let i = 0; i < kept.length; i++) {
    remove(kept[i].id);
    kept[i].dueMs -= now;
    MapPrototypeSet(suspended, kept[i].id, kept[i]);
  }
  return kept.length > 0;
};
internal.resumeKeptTimers = () => {
  const now = nowMs();
  const timers = MapPrototypeValues(suspended);
  for (let step = MapIteratorPrototypeNext(timers); !step.done; step = MapIteratorPrototypeNext(timers)) {
    const timer = step.value;
    timer.dueMs += now;
    insert(timer);
    MapPrototypeSet(byId, timer.id, timer);
    live[KEPT]++;
  }
  MapPrototypeClear(suspended);
};
internal.nextUnkeptTimerMs = () => {
  let dueMs = Infinity;
  for (let i = 0; i < heap.length; i++) {
    if (heap[i].kind !== KEPT && heap[i].dueMs < dueMs) dueMs = heap[i].dueMs;
  }
  if (dueMs === Infinity) return -1;
  const ms = dueMs - nowMs();
  return ms > 0 ? ms : 0;
};
internal.listTimers = () => {
  const timers = list();
  for (let i = 0; i < heap.length; i++) {
    const { id, delayMs, dueMs, kind, repeats } = heap[i];
    timers[i] = { id, delayMs, dueMs, repeats, isReferenced: kind < BACKGROUND };
  }
  return timers;
};
internal.timerIds = { __proto__: null, get: () => lastId, restore: (id) => void (lastId = id) };

Object.defineProperty(setTimeout, Symbol.for("nodejs.util.promisify.custom"), {
  __proto__: null, get: () => internal.modules.requireBuiltin("timers/promises").setTimeout,
});
defineGlobal("setTimeout", setTimeout);
defineGlobal("setInterval", setInterval);
defineGlobal("clearTimeout", clearTimeout);
defineGlobal("clearInterval", clearInterval);
