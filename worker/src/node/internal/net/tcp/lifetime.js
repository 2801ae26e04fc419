// The heap's TCP connections from run to run: how they are left and resumed, what a run waits for, and which timers
// go on with them. `crates/tcp/src/DESIGN.md` has the rules.

const { TCP, ask } = require("internal:ask");
const { isDriverTimer } = require("internal:net/tcp/driver_timers");

const { PROGRAM, addTimer, keepTimers, removeTimer, resumeKeptTimers, suspendKeptTimers } = internal;
const { shared, untrackedNowMs: nowMs } = host;

// Bits of `internal.pending`.
const HAS_TIMEOUT = 2;
const AWAITS_CALL = 16;
const AWAITS_SIGNAL = 64;
const HAS_SLEEP = 128;
const PINS_PROGRAM = 512;

/** How long the end of a run waits for an answer, or for further input. */
const SILENCE_MS = 1000;
/** A program does not park sooner after its last input, which may be only the start of a reply. */
const PARK_SILENCE_MS = 250;
/** A run that lasts this long listens on all its connections. A shorter one does not pay for those it leaves alone. */
const LISTEN_AFTER_MS = 5;

/** The connections that the node holds. @type {Set<Net.TcpConnection>} */
const connections = new Set();
/** Proves to the node that this heap has left its connections. @type {string | undefined} */
let token;
/** The losses that a node has not warned of, because it was only warming up a template's process. @type {object[]} */
let unreported = [];
/** False between leaving and resuming, when no call may be opened. */
let isActive = true;
/** Whether a driver may be about to reconnect, so that its timers count although it has no connection. */
let expectsReconnect = false;
/** @type {number | undefined} */
let listenTimer;
/** @type {number | undefined} */
let endTimer;

const clearEndTimer = () => {
  if (endTimer !== undefined) removeTimer(endTimer);
  endTimer = undefined;
};

/** Whether a program must stay on its node for a connection. @param {number} bits */
const pinsProgram = (bits) => {
  // Without another wait, only a connection could wake the program.
  if ((bits & (HAS_TIMEOUT | AWAITS_SIGNAL | HAS_SLEEP)) === 0 || listenTimer !== undefined || endTimer !== undefined) return true;
  const idleMs = internal.features().tcp?.idle_ms ?? 0;
  const now = nowMs();
  for (const connection of connections) {
    const silenceMs = now - (connection.lastTrafficMs ?? Number.NEGATIVE_INFINITY);
    if (connection.expectsFrame || connection.isAwaited || silenceMs < PARK_SILENCE_MS) return true;
    if (silenceMs < idleMs && connection.isUnanswered) return true;
  }
  return false;
};

/** @type {Prelude.ConnectionHooks} */
const hooks = {
  reviewTimers() {
    if (connections.size > 0 || expectsReconnect) keepTimers(isDriverTimer);
  },

  addPending(bits) {
    let added = shared[PROGRAM] !== 0 && connections.size > 0 && pinsProgram(bits) ? PINS_PROGRAM : 0;
    for (const connection of connections) {
      if (connection.hasOutput || connection.hasBacklog) added |= AWAITS_CALL;
    }
    return bits | added;
  },

  delayEnd(isTopLevelAsync) {
    const now = nowMs();
    let delayMs = 0;
    for (const connection of connections) {
      const { isNew, isReferenced, isUsed, lastTrafficMs } = connection;
      // A subscription may never fall silent, so a run that only listens does not wait.
      if (!isReferenced || !isUsed || lastTrafficMs === undefined) continue;
      const { isUnanswered } = connection;
      // Without a top-level `await`, nothing else says when the code has finished.
      if (!isTopLevelAsync && isUnanswered) delayMs = SILENCE_MS;
      else if (!isTopLevelAsync || isUnanswered || isNew) delayMs = Math.max(delayMs, lastTrafficMs + SILENCE_MS - now);
    }
    if (delayMs <= 0) return false;
    clearEndTimer();
    endTimer = addTimer(clearEndTimer, Math.ceil(delayMs), false, true, undefined);
    return true;
  },

  leave(isEnd) {
    clearEndTimer();
    if (listenTimer !== undefined) removeTimer(listenTimer);
    listenTimer = undefined;
    if (connections.size > 0) {
      const all = [...connections];
      const { reply } = ask(TCP, { leave: { is_end: isEnd, connections: all.map((connection) => connection.leave()) } });
      token = reply.token;
      for (const [index, connection] of all.entries()) {
        connection.reconcile(reply.accepted?.[index] ?? null, reply.unanswered?.[index] === true);
      }
    }
    isActive = false;
    if (!isEnd) return;
    hooks.reviewTimers();
    const hasTimers = suspendKeptTimers();
    expectsReconnect &&= hasTimers;
    for (const connection of connections) {
      connection.lastTrafficMs = undefined;
      connection.isUsed = false;
    }
    if (connections.size > 0 || hasTimers || unreported.length > 0) return;
    isActive = true;
    internal.setConnectionHooks(undefined);
  },

  resume() {
    isActive = true;
    resumeKeptTimers();
    if (connections.size === 0 && unreported.length === 0) return false;
    const all = [...connections];
    const listed = [...all.map((connection) => connection.describe()), ...unreported];
    const { reply, bytes = new Uint8Array() } = ask(TCP, { resume: { token, connections: listed } });
    unreported = reply.connections === undefined ? listed : [];
    token = undefined;
    let offset = 0;
    for (const [index, connection] of all.entries()) {
      // A node of an earlier release answers with an error.
      const resumption = reply.connections?.[index] ?? { state: "lost" };
      const length = resumption.bytes ?? 0;
      connection.continueWith(resumption, new Uint8Array(bytes).slice(offset, offset + length));
      offset += length;
    }
    const listen = () => {
      listenTimer = undefined;
      for (const connection of connections) connection.ensureCall();
    };
    if (connections.size > 0) listenTimer = addTimer(listen, LISTEN_AFTER_MS, false, false, undefined);
    return connections.size < all.length;
  },

  // An `error` event without a listener would throw, and node-redis reconnects only after it has emitted one.
  tolerateErrorEvents() {
    const { prototype } = require("node:events");
    const { emit } = prototype;
    /** @this {any} @param {unknown} name @param {unknown[]} args */
    function emitQuietly(name, ...args) {
      return name === "error" && this.listenerCount(name) === 0 ? false : emit.call(this, name, ...args);
    }
    Reflect.set(prototype, "emit", emitQuietly);
    return () => void Reflect.set(prototype, "emit", emit);
  },

  // Code that waits for an answer must learn of the cancellation. The server rolls its transaction back.
  cancel() {
    for (const connection of [...connections]) {
      if (connection.isUnanswered || connection.hasOutput) connection.fail(new DOMException("The task is cancelled", "AbortError"));
    }
  },
};

module.exports = {
  isActive: () => isActive,

  /** @param {Net.TcpConnection} connection */
  add(connection) {
    connections.add(connection);
    expectsReconnect = false;
    internal.setConnectionHooks(hooks);
  },

  /** @param {Net.TcpConnection} connection @param {boolean} isClosedByCode */
  remove(connection, isClosedByCode) {
    connections.delete(connection);
    clearEndTimer();
    if (isClosedByCode) return;
    expectsReconnect = true;
    internal.setConnectionHooks(hooks);
  },

  /** The run looks again at what it has to wait for. */
  noteInput: clearEndTimer,
};
