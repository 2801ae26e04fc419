// Tells the node of calls with side effects that have lost a race against a timer, so that it recognises their retries.
// Such a call continues, and its response reaches code whose result nobody wants.

const { Map, MapIteratorPrototypeNext, MapPrototypeDelete, MapPrototypeGet, MapPrototypeSet, MapPrototypeValues } = internal.primordials;
const { pauseHooks, watchSettling } = internal;
const { abandonCall } = host;

// The values of `Operation` in `worker-protocol`.
const FETCH = 1;
const TOOL = 4;
// The values of `Interest` in `host/promise_graph.rs`.
const UNKNOWN = 0;
const LOST = 1;
/** Bounds the work for each new call of a large batch. */
const CALLS_EXAMINED_MAX = 64;

/** The open calls that may have side effects, oldest first. @type {Map<number, Prelude.RacedCall>} */
const calls = new Map();
let newestId = 0;
/** A timer has fired since the calls up to this one began. */
let overtakenId = 0;

/** @param {number} operation @param {{ method?: string, hop?: number }} request @returns {boolean} */
const mayHaveEffects = (operation, { method, hop = 0 }) =>
  operation === TOOL || (operation === FETCH && (hop > 0 || (method !== "GET" && method !== "HEAD" && method !== "OPTIONS")));

/** @param {Prelude.RacedCall} call @returns {void} */
const examine = ({ id, listener: { promise } }) => {
  if (promise !== undefined && !internal.isPythonRun() && internal.interestIn(promise) === LOST) abandonCall(id);
};

const stopWatching = () => watchSettling(undefined);

internal.noteTimer = () => {
  overtakenId = newestId;
  stopWatching();
};

internal.races = {
  newestId: () => newestId,
  abandon(id) {
    if (id <= overtakenId) abandonCall(id);
  },
  begin(call, operation, request) {
    if (!mayHaveEffects(operation, request)) return;
    const earlier = MapPrototypeValues(calls);
    for (let count = 0; count < CALLS_EXAMINED_MAX; count++) {
      const { done, value } = MapIteratorPrototypeNext(earlier);
      if (done || value.id > overtakenId) break;
      if (!value.isAnswered) examine(value);
    }
    newestId = call.id;
    MapPrototypeSet(calls, call.id, call);
  },
  beforeDelivery(id, isLast) {
    stopWatching();
    const call = MapPrototypeGet(calls, id);
    if (call === undefined || id > overtakenId || internal.isPythonRun()) return;
    if (!call.isAnswered && call.listener.promise !== undefined) {
      examine(call);
    } else if (!call.isAnswered || isLast) {
      // Events and streams hide who waits. The first promise that the delivery settles, and that has a consumer, shows it.
      watchSettling((promise) => {
        const interest = internal.interestIn(promise);
        if (interest !== UNKNOWN) stopWatching();
        if (interest === LOST) abandonCall(id);
      });
    }
  },
  end: (id) => void MapPrototypeDelete(calls, id),
  stopWatching,
};

pauseHooks[pauseHooks.length] = () => {
  stopWatching();
  return () => {};
};
