// Calls of the node. Code reaches nothing by itself: the node does what it asks for, under its operator's rules.
//
// What is long goes in pieces, in both directions, and each only when the other side has asked for it.

const {
  JSONParse, JSONStringify, Map, MapPrototypeClear, MapPrototypeDelete, MapPrototypeGet, MapPrototypeGetSize,
  MapPrototypeSet, MapPrototypeValues, MapIteratorPrototypeNext, ObjectHasOwn, ReflectApply, TypeError, define, list,
} = internal.primordials;
const { closeCall, sendPiece, shared, traceCall, wantPiece } = host;
let { callNode } = host;
const { CLEANUP, LEFT, PROGRAM, asCleanup, currentOrigin, pauseHooks, races } = internal;

/**
 * What the node tells of a call, and when.
 * @typedef {object} Listener
 * @property {string} what how a warning names it: "response body", "WebSocket"
 * @property {string} [target] the method and host, for the message of a timeout
 * @property {boolean} isBackground once it is answered, no run waits for it
 * @property {boolean} [isSignal] no run waits for it at all, and it needs no connection
 * @property {Promise<unknown>} [promise] settles with its answer
 * @property {(reply: any) => void} answered its answer. `reply.error` is why there is none; the call is over then
 * @property {(piece: Uint8Array | string | undefined, end: any) => void} came a piece that was wanted, or that came with
 *   the answer. The last one has an `end`, with an `error` when it broke off; the call is over then
 * @property {() => void} wanted the node waits for the next piece: `send` it, whenever it is there
 * @property {(reason: Error) => void} ended its run is over, and so is the call
 */

/**
 * @typedef {object} Call
 * @property {number} id
 * @property {Listener} listener
 * @property {boolean} isAnswered
 * @property {boolean} isSignal
 * @property {boolean} isWanting
 * @property {boolean} isAhead nobody waits for the piece that it wants
 * @property {number} origin which code has started it, or has last written to its connection
 * @property {Prelude.LocalCall | undefined} local serves the call in place of the node
 */

/** @type {Map<number, Call>} */
let open = new Map();
let lastId = 0;
let isOver = false;
// Calls that were begun after the end of their run.
let lateCalls = 0;
// So many of them are told so. Code that tries again at once would else do nothing but that.
const LATE_CALLS_TOLD_MAX = 100;

// What a run may wait for: calls that keep it alive, and those from which something may come while it lives.
let awaited = 0;
let heard = 0;
let signals = 0;
// Calls to a server in this session. They advance only through tasks and timers, so the run does not wait for the node.
let localCalls = 0;
// Calls on TCP connections. The node keeps those over a wait, so they do not tie a program to its process.
let keptCalls = 0;
/** Set while a server listens. @type {Prelude.LocalCallRouter | undefined} */
let routeLocally;

const count = (call, by) => {
  if (call.local !== undefined) {
    localCalls += by;
    return;
  }
  if (call.isAnswered && !call.isWanting) return;
  if (call.isSignal) signals += by;
  else if (call.isAnswered && (call.isAhead || call.listener.isBackground)) heard += by;
  else awaited += by;
};

const runIsOver = () => {
  const error = new TypeError("the run that started this call has ended");
  define(error, "code", "run_ended", true);
  return error;
};

const forget = (call) => {
  count(call, -1);
  MapPrototypeDelete(open, call.id);
  races.end(call.id);
};

/**
 * Asks the node for something.
 * @param {number} operation its number, as in `worker-protocol`
 * @param {object} request what is asked for
 * @param {Uint8Array | boolean | undefined} body what goes with it; `true` when it comes in pieces
 * @param {Listener} listener
 * @returns {Call}
 */
internal.openCall = (operation, request, body, listener) => {
  const json = JSONStringify(request);
  const isSignal = ObjectHasOwn(listener, "isSignal");
  const origin = currentOrigin();
  const call = { id: ++lastId, listener, origin, isSignal, isAnswered: false, isWanting: false, isAhead: false, local: undefined };
  if (isOver) {
    if (++lateCalls > LATE_CALLS_TOLD_MAX) return call;
    throw runIsOver();
  }
  shared[LEFT] = 1;
  if (routeLocally !== undefined) call.local = routeLocally(call.id, operation, json, body);
  MapPrototypeSet(open, call.id, call);
  count(call, 1);
  if (call.local !== undefined) return call;
  races.begin(call, operation, request);
  callNode(call.id, operation, json, body, origin);
  if (shared[PROGRAM] !== 0) traceCall(call.id);
  return call;
};
internal.setLocalCallRouter = (router) => void (routeLocally = router);
internal.openCalls = () => open;
internal.countKeptCalls = (change) => void (keptCalls += change);

const abandon = (call, isAborted = false) =>
  call.local === undefined ? closeCall(call.id, isAborted || !call.isAnswered) : call.local.close();

/**
 * Asks for the next piece of what comes with the answer.
 * @param {Call} call
 * @param {boolean} isAhead nobody waits for it yet, so no run does
 */
internal.wantPiece = (call, isAhead) => {
  const { isWanting } = call;
  if ((isWanting && (isAhead || !call.isAhead)) || MapPrototypeGet(open, call.id) !== call) return;
  count(call, -1);
  call.isWanting = true;
  call.isAhead = isAhead;
  count(call, 1);
  if (isWanting) return;
  if (call.local === undefined) wantPiece(call.id);
  else call.local.want();
};

/**
 * Sends a piece that was wanted.
 * @param {Call} call
 * @param {Uint8Array | string | undefined} piece
 * @param {object | undefined} end with the last one; with an `error` the node gives the call up
 * @param {number} origin which code has written it
 */
internal.sendPiece = (call, piece, end, origin = call.origin) => {
  if (MapPrototypeGet(open, call.id) !== call) return;
  call.origin = origin;
  const json = end === undefined ? undefined : JSONStringify(end);
  if (call.local === undefined) sendPiece(call.id, piece, json, origin);
  else call.local.send(piece, json);
};

/** Gives a call up. Its listener hears no more. @param {Call} call */
internal.closeCall = (call, isAborted = false) => {
  if (MapPrototypeGet(open, call.id) !== call) return;
  forget(call);
  abandon(call, isAborted);
};

/**
 * What a listener does in reaction to clean-up is clean-up too, such as following a redirect.
 * @param {Call} call @param {Function} method @param {unknown} [first] @param {unknown} [second]
 */
const tell = ({ listener, origin }, method, first, second) =>
  origin === CLEANUP ? asCleanup(method, listener, [first, second]) : ReflectApply(method, listener, [first, second]);

const pieceCame = (call, piece, end) => {
  const told = end === undefined ? undefined : JSONParse(end);
  if (told !== undefined) forget(call);
  tell(call, call.listener.came, piece, told);
};

/** Has another function hear of calls than the node. @param {typeof host.callNode | undefined} other */
internal.callInstead = (other) => {
  callNode = other === undefined ? host.callNode : other;
};

// The functions that the host calls. What a call of which nobody knows any more comes to is of no interest.
internal.callAnswered = (id, reply, hasPiece, piece, end) => {
  const call = MapPrototypeGet(open, id);
  if (call === undefined) return;
  const told = JSONParse(reply);
  races.beforeDelivery(id, false);
  count(call, -1);
  call.isAnswered = true;
  count(call, 1);
  if (told.error !== undefined) forget(call);
  tell(call, call.listener.answered, told, reply);
  // The listener may have closed it.
  if (hasPiece && MapPrototypeGet(open, id) === call) pieceCame(call, piece, end);
};
internal.pieceCame = (id, piece, end) => {
  const call = MapPrototypeGet(open, id);
  if (call === undefined) return;
  races.beforeDelivery(id, end !== undefined);
  count(call, -1);
  call.isWanting = call.isAhead = false;
  count(call, 1);
  pieceCame(call, piece, end);
};
internal.pieceWanted = (id) => {
  const call = MapPrototypeGet(open, id);
  if (call !== undefined) tell(call, call.listener.wanted);
};

// For `pending`: 16 for calls that keep the run alive, 32 for those that may still say something, 64 for signals, 512 for
// whatever else is open.
internal.pendingCalls = () =>
  (awaited > 0 ? 16 : 0) | (heard > 0 ? 32 : 0) | (signals > 0 ? 64 : 0) |
  (MapPrototypeGetSize(open) > signals + localCalls + keptCalls ? 512 : 0);

/** Whether clean-up waits for a call. @returns {boolean} */
internal.hasCleanupCall = () => {
  const calls = MapPrototypeValues(open);
  for (let step = MapIteratorPrototypeNext(calls); !step.done; step = MapIteratorPrototypeNext(calls)) {
    const { isAhead, isAnswered, isSignal, isWanting, listener, origin } = step.value;
    if (origin === CLEANUP && !isSignal && (!isAnswered || (isWanting && !isAhead && !listener.isBackground))) return true;
  }
  return false;
};

pauseHooks[pauseHooks.length] = () => {
  const aside = { open, awaited, heard, signals, localCalls };
  open = new Map();
  awaited = heard = signals = localCalls = 0;
  return () => void ({ open, awaited, heard, signals, localCalls } = aside);
};

/**
 * Ends what is open: `[what, how many, and so on]`, and whoever waits for it is told.
 * @param {Error} [cancelled] why, where the run goes on; else it is over
 */
internal.endCalls = (cancelled) => {
  isOver = cancelled === undefined;
  races.stopWatching();
  const ended = list();
  if (MapPrototypeGetSize(open) === 0) return ended;
  const calls = list();
  const values = MapPrototypeValues(open);
  for (let step = MapIteratorPrototypeNext(values); !step.done; step = MapIteratorPrototypeNext(values)) {
    calls[calls.length] = step.value;
  }
  MapPrototypeClear(open);
  awaited = heard = signals = localCalls = 0;
  const reason = cancelled ?? runIsOver();
  for (let i = 0; i < calls.length; i++) {
    const { id, listener } = calls[i];
    races.end(id);
    let at = 0;
    while (at < ended.length && ended[at] !== listener.what) at += 2;
    if (at === ended.length) {
      ended[at] = listener.what;
      ended[at + 1] = 0;
    }
    ended[at + 1]++;
    if (!isOver || calls[i].local !== undefined) abandon(calls[i]);
    // Who has lost a race with a signal has not failed.
    if (!isOver || !calls[i].isSignal) listener.ended(reason);
  }
  return ended;
};
internal.beginCalls = () => {
  races.stopWatching();
  isOver = false;
  lateCalls = 0;
};
