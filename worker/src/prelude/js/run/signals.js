// `signal()`: the waits of a durable program for signals.
//
// A wait whose only consumers are settled races is *withdrawn*: it takes no signal until it is awaited again. The cluster
// learns of that with the next step. Until then it may still assign a signal to the wait, so the wait's call stays open
// for that step, and such a signal goes to `inbox` and from there to the next wait that asks for the same.

const {
  DateNow, Error, JSONParse, MathTrunc, Promise, ReflectOwnKeys, RegExpPrototypeExec, TypeError, defineGlobal,
  list, requireDictionary,
} = internal.primordials;
const {
  IN_A_TASK, PROGRAM, abortable, clearTimers, closeCall, countAbandoned, endCalls, hasAwaitedWait, isWanted, isAwaited,
  openCall, pauseHooks, pending, placeOf, toWaitMs,
} = internal;
const { shared } = host;
const { DOMException } = globalThis;

// Its number in `worker-protocol`.
const SIGNAL = 3;
// A value of `ConsoleLevel`.
const WARN_LEVEL = 3;
// Maximum number of withdrawn waits that can be awaited again. Older ones never settle.
const WITHDRAWN_MAX = 1000;
// With this option, a wait resolves to the JSON of the node's reply. Python parses it without rounding integers.
const RAW_REPLY = Symbol.for("mcp-v8.rawReply");
/** @type {Record<string, boolean | null>} */
const IS_OPTION = { __proto__: null, question: true, schema: true, timeout: true, signal: true };
// Ignoring a key like this would make the wait endless, or accept any value.
const MISTAKEN_OPTION = /time|deadline|until|expir|wait|ttl|duration|^(ms|secs?|seconds)$|abort|cancel|signal|schema/i;

// What the last step recorded of a wait's call.
const UNRECORDED = 0;
const ASKED = 1;
const WITHDRAWN = 2;

// Bits of `pending`.
const HAS_ACTIVE_WAIT = 64;
const NEEDS_STEP = 256;
const HAS_WAIT = 1024;
const HAS_DELIVERABLE_SIGNAL = 2048;

/**
 * @typedef {object} Wait
 * @property {{ __proto__: null, name: string, question?: string, schema?: object, until_ms: number }} request what the node is asked
 * @property {string | undefined} schemaJson
 * @property {string} what how a warning names it
 * @property {Promise<unknown>} promise
 * @property {(value: unknown) => void} resolve
 * @property {(reason: unknown) => void} reject
 * @property {() => void} unlisten removes the listener from its AbortSignal
 * @property {{ id: number } | null} call its open call
 * @property {number} recorded UNRECORDED, ASKED or WITHDRAWN
 * @property {boolean} wantsRawReply
 * @property {boolean} isSettled
 * @property {boolean} isActive neither settled nor withdrawn, as of the last look at its consumers
 */

/**
 * A signal that has arrived and that no wait has taken yet.
 * @typedef {object} Received
 * @property {Wait} addressee the wait to which the cluster assigned it
 * @property {unknown} value
 * @property {string} replyJson
 * @property {number} sentMs
 */

/** The oldest first. @type {Wait[]} */
let waits = list();
/** In the order of arrival. @type {Received[]} */
let inbox = list();

/** @template T @param {T[]} items @param {(item: T) => boolean} keep @returns {T[]} */
const filtered = (items, keep) => {
  const kept = list();
  for (let i = 0; i < items.length; i++) if (keep(items[i])) kept[kept.length] = items[i];
  return kept;
};

/** @param {Wait} wait @param {(outcome: unknown) => void} how its `resolve` or `reject` @param {unknown} outcome */
const settle = (wait, how, outcome) => {
  wait.isSettled = true;
  wait.isActive = false;
  wait.unlisten();
  if (wait.recorded === UNRECORDED) close(wait);
  how(outcome);
};

/** @param {Wait} wait */
const close = (wait) => {
  if (wait.call !== null) closeCall(wait.call);
  wait.call = null;
  wait.recorded = UNRECORDED;
};

/** @param {Wait} wait */
const open = (wait) => {
  /** @param {unknown} reason */
  const ended = (reason) => {
    close(wait);
    settle(wait, wait.reject, reason);
  };
  /** @param {{ error?: { name?: string, message: string }, value?: unknown, sent_ms?: number }} reply @param {string} replyJson */
  const answered = ({ error, value, sent_ms: sentMs }, replyJson) => {
    if (error !== undefined) {
      return ended(error.name === undefined ? new TypeError(error.message) : new DOMException(error.message, error.name));
    }
    close(wait);
    // A node of 0.2.0 does not report when the signal was sent.
    receive({ addressee: wait, value, replyJson, sentMs: sentMs ?? DateNow() });
  };
  wait.call = openCall(SIGNAL, wait.request, undefined, { what: wait.what, isSignal: true, answered, ended });
};

/** @returns {void} */
const findActiveWaits = () => {
  for (let i = 0; i < waits.length; i++) waits[i].isActive = !waits[i].isSettled && isWanted(waits[i].promise);
};

/**
 * The wait that can take a signal. The node has checked the signal against the schema of its addressee only, and an
 * answer belongs to its question.
 * @param {Received} received
 * @returns {Wait | undefined}
 */
const takerOf = ({ addressee }) => {
  if (addressee.isActive) return addressee;
  const { name, question } = addressee.request;
  for (let i = 0; i < waits.length; i++) {
    const { isActive, request, schemaJson } = waits[i];
    const isAlike = request.name === name && (request.question ?? "") === (question ?? "");
    if (isActive && isAlike && (schemaJson === undefined || schemaJson === addressee.schemaJson)) return waits[i];
  }
  return undefined;
};

/** The oldest signal that a wait can take. Signals of one name keep their order. @returns {Received | undefined} */
const nextDeliverable = () => {
  let next;
  for (let i = 0; i < inbox.length; i++) {
    const received = inbox[i];
    const isOlder = next === undefined
      || (received.sentMs < next.sentMs && received.addressee.request.name !== next.addressee.request.name);
    if (isOlder && takerOf(received) !== undefined) next = received;
  }
  return next;
};

/** Delivers one signal only, since that may settle a race and so withdraw other waits. @returns {boolean} */
const deliverNext = () => {
  const next = nextDeliverable();
  if (next === undefined) return false;
  const taker = /** @type {Wait} */ (takerOf(next));
  inbox = filtered(inbox, (received) => received !== next);
  settle(taker, taker.resolve, taker.wantsRawReply ? next.replyJson : next.value);
  return true;
};

/** @param {Received} received */
const receive = (received) => {
  findActiveWaits();
  inbox[inbox.length] = received;
  if (received.addressee.isActive) deliverNext();
};

/** @param {Wait} wait @returns {boolean} */
const hasReceived = (wait) => filtered(inbox, ({ addressee }) => addressee === wait).length > 0;

/** Whether the last step has recorded a wait as it is now. @param {Wait} wait @returns {boolean} */
const isRecorded = ({ call, isActive, recorded }) => call === null || recorded === (isActive ? ASKED : WITHDRAWN);

/**
 * Brings the calls in line with the consumers of the waits. The host calls it when no microtask is left.
 * @returns {boolean} whether a signal was delivered
 */
internal.reviewSignals = () => {
  findActiveWaits();
  let withdrawn = 0;
  let isClusterCurrent = true;
  for (let i = 0; i < waits.length; i++) {
    const wait = waits[i];
    if (wait.isActive) {
      if (wait.call === null && !hasReceived(wait)) open(wait);
      isClusterCurrent &&= isRecorded(wait);
    } else if (wait.recorded !== ASKED) {
      close(wait);
      if (!wait.isSettled) withdrawn++;
    }
  }
  waits = filtered(waits, (wait) => wait.isActive || wait.call !== null || (!wait.isSettled && withdrawn-- <= WITHDRAWN_MAX));
  // The cluster may hold an older signal for a new wait, and hands it over with the next step.
  return isClusterCurrent && deliverNext();
};

/** The calls that the next step records as withdrawn. @returns {number[]} */
internal.withdrawnSignals = () => {
  const ids = list();
  for (let i = 0; i < waits.length; i++) {
    const { call, isActive } = waits[i];
    if (call !== null && !isActive) ids[ids.length] = call.id;
  }
  return ids;
};

/** @param {object} options */
const checkOptionNames = (options) => {
  const keys = ReflectOwnKeys(options);
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i];
    if (typeof key !== "string" || IS_OPTION[key]) continue;
    const message = `signal: there is no option \`${key}\`; the options are question, schema, timeout and signal`;
    if (RegExpPrototypeExec(MISTAKEN_OPTION, key) !== null) throw new TypeError(message);
    // The warnings of a run do not outlast its next step, but its output does.
    host.print(WARN_LEVEL, message);
  }
};

const { signal } = {
  /**
   * @param {string} name
   * @param {{ question?: string, schema?: object, timeout?: number | string | Date, signal?: AbortSignal, [RAW_REPLY]?: true }} [options]
   * @returns {Promise<unknown>}
   */
  signal: (name, options = undefined) => {
    /** @type {Wait | undefined} */
    let wait;
    const promise = new Promise((resolve, reject) => {
      if (typeof name !== "string") throw new TypeError("signal: the name must be a string");
      if (shared[PROGRAM] === 0) throw new TypeError(`signal: this run cannot receive signals: ${IN_A_TASK}`);
      requireDictionary(options, "signal");
      if (options !== undefined && options !== null) checkOptionNames(options);
      const { question, schema, timeout } = options ?? { __proto__: null };
      const untilMs = timeout === undefined ? 0 : MathTrunc(DateNow() + toWaitMs(timeout, "signal: timeout"));
      // A copy, since the wait may ask again after the code has changed its object.
      const schemaJson = internal.exactJson(schema, ({ path }) => `signal: schema${path}`).json;
      const copy = schemaJson === undefined ? undefined : JSONParse(schemaJson);
      /** @type {Wait} */
      const created = {
        request: { __proto__: null, name, question, schema: copy, until_ms: untilMs },
        schemaJson,
        what: `signal("${name}")${placeOf(new Error())}`,
        promise: /** @type {never} */ (undefined), // Set below, once the constructor returns.
        resolve,
        reject,
        unlisten: abortable(options, (reason) => settle(created, reject, reason)),
        call: null,
        recorded: UNRECORDED,
        wantsRawReply: options?.[RAW_REPLY] === true,
        isSettled: false,
        isActive: true,
      };
      open(created);
      wait = created;
    });
    if (wait !== undefined) {
      wait.promise = promise;
      waits[waits.length] = wait;
    }
    return promise;
  },
};

defineGlobal("signal", signal);

internal.pending = () => {
  let bits = pending();
  if (waits.length === 0) return bits;
  bits = (bits & ~HAS_ACTIVE_WAIT) | HAS_WAIT;
  for (let i = 0; i < waits.length; i++) {
    if (waits[i].isActive) bits |= HAS_ACTIVE_WAIT;
    if (!isRecorded(waits[i])) bits |= NEEDS_STEP;
  }
  return nextDeliverable() === undefined ? bits : bits | HAS_DELIVERABLE_SIGNAL;
};

internal.hasAwaitedWait = () => {
  for (let i = 0; i < waits.length; i++) if (waits[i].isActive && isAwaited(waits[i].promise)) return true;
  return hasAwaitedWait();
};

/** @returns {void} */
const forgetAll = () => {
  if (waits.length > 0) waits = list();
  if (inbox.length > 0) inbox = list();
};

internal.endCalls = () => {
  for (let i = 0; i < waits.length; i++) close(waits[i]);
  const ended = endCalls();
  for (let i = 0; i < waits.length; i++) if (!waits[i].isSettled) countAbandoned(ended, waits[i].what);
  for (let i = 0; i < inbox.length; i++) countAbandoned(ended, `an unused signal that was sent to ${inbox[i].addressee.what}`);
  forgetAll();
  return ended;
};

internal.clearTimers = () => {
  clearTimers();
  forgetAll();
};

/** Rejects every wait, withdrawn ones too, and returns whether there was one. @param {unknown} reason */
internal.cancelSignals = (reason) => {
  const cancelled = waits;
  waits = list();
  for (let i = 0; i < cancelled.length; i++) settle(cancelled[i], cancelled[i].reject, reason);
  return cancelled.length > 0;
};

pauseHooks[pauseHooks.length] = () => {
  for (let i = 0; i < waits.length; i++) {
    if (waits[i].call !== null) waits[i].recorded = waits[i].isActive ? ASKED : WITHDRAWN;
  }
  const aside = { waits, inbox };
  waits = list();
  inbox = list();
  return () => {
    ({ waits, inbox } = aside);
  };
};
