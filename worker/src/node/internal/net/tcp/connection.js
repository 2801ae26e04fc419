// A TCP connection that the node holds for this heap. It has the interface of an endpoint, and outlives its run: each
// run that uses it attaches to it with one host call. `crates/tcp/src/DESIGN.md` describes the protocol.

const { TCP, ask } = require("internal:ask");
const { queueIo } = require("internal:event_loop");
const { ByteQueue } = require("internal:net/byte_queue");
const { callError } = require("internal:net/outbound/errors");
const lifetime = require("internal:net/tcp/lifetime");

const { closeCall, countKeptCalls, currentOrigin, openCall, reportException, sendPiece, wantPiece } = internal;
const { untrackedNowMs: nowMs } = host;
const { parse, stringify } = JSON;

/** The number of `Operation::Tcp`. */
const OPERATION = 7;
/** Reading stops, and writes have to wait, while this much is queued. */
const WINDOW_BYTES = 1 << 20;
const PIECE_BYTES_MAX = 256 << 10;

let lastId = 0;

/** Calls back from a host call's listener, which must not throw. @param {() => void} callback */
const guarded = (callback) => {
  try {
    callback();
  } catch (error) {
    reportException(error);
  }
};

/** Recognises MongoDB's outstanding `hello`, as crates/tcp/src/messages.rs does. @param {Uint8Array} bytes */
const isHeartbeat = (bytes) =>
  bytes.length <= 512 && bytes[12] === 0xdd && bytes[13] === 0x07 && bytes[18] === 1 &&
  String.fromCharCode(...bytes).includes("maxAwaitTimeMS\0");

/** Bytes to send, which code of one origin has written. */
class Output extends ByteQueue {
  origin;

  /** @param {number} origin */
  constructor(origin) {
    super();
    this.origin = origin;
  }
}

class TcpConnection {
  id = ++lastId;
  /** The real host and port, once the node has connected. */
  name;
  unsentBytes = 0;
  /** Whether synchronous code is blocked on the connection. */
  isAwaited = false;
  isReferenced = true;
  /** Whether this run has opened the connection or written to it. */
  isUsed = true;
  /** Whether input from between two runs is waiting in the node. */
  hasBacklog = false;
  /** When the last bytes came or went in this run. @type {number | undefined} */
  lastTrafficMs = undefined;
  #isSafe = false;
  /** Undefined after input, which only the node can tell from the end of an answer. @type {boolean | undefined} */
  #isUnanswered = false;
  // The call belongs to the prelude, and must not reach user code.
  /** @type {Prelude.Call | undefined} */
  #call = undefined;
  #isCounted = false;
  /** @type {Net.EndpointListener | undefined} */
  #listener = undefined;
  #inbox = new ByteQueue();
  /** Bytes, and control messages as JSON. @type {(Output | string)[]} */
  #outbox = [];
  /** The origin of the bytes sent last. A driver that answers the server's reply acts for the same code. */
  #origin = currentOrigin();
  /** The message that the node has not confirmed. @type {Uint8Array | string | undefined} */
  #inFlight = undefined;
  #sent = 0;
  #received = 0;
  #isWanted = false;
  /** @type {Net.WriteCallback[]} */
  #waitingWrites = [];
  #readBytesMax = Number.POSITIVE_INFINITY;
  #isReading = false;
  #isReadScheduled = false;
  #isShutDown = false;
  #isClosing = false;
  /** Set once the node's side has ended. @type {{ error: Error | undefined, isReported: boolean } | undefined} */
  #end = undefined;
  /** @type {((error: Error | undefined) => void) | undefined} */
  #onConnected;
  /** @type {((session: Net.TlsSession) => void) | undefined} */
  #onSecured = undefined;
  /** The request for TLS is sent, so nothing else may be until the certificate has been accepted. */
  #isHandshaking = false;
  /** The settings that wait for the connection to open. @type {Net.Keepalive | undefined} */
  #keepalive = undefined;

  /**
   * @param {string} hostname
   * @param {number} port
   * @param {(error: Error | undefined) => void} onConnected
   */
  constructor(hostname, port, onConnected) {
    this.name = `${hostname}:${port}`;
    this.#onConnected = onConnected;
    this.#openCall({ id: this.id, connect: { host: hostname, port } });
  }

  get hasOutput() {
    return this.#inFlight !== undefined || this.#outbox.length > 0 || this.#isHandshaking;
  }

  /** Whether the server owes an answer to a write. */
  get isUnanswered() {
    if (this.#isUnanswered !== undefined) return this.#isUnanswered;
    const isUnanswered = ask(TCP, { unanswered: { id: this.id, received: this.#received } }).reply.is_unanswered === true;
    // The node may not have seen a message that is still on its way.
    if (this.#inFlight === undefined) this.#isUnanswered = isUnanswered;
    return isUnanswered;
  }

  /** Whether the node has yet to ask for a message. A frame that crosses a pause keeps the program from parking. */
  get expectsFrame() {
    return this.#call !== undefined && !this.#isWanted;
  }

  /** Whether the server has sent nothing and been sent nothing, so that its greeting may be on its way. */
  get isNew() {
    return this.#sent === 0 && this.#received === 0;
  }

  /** @param {Net.EndpointListener} listener */
  attach(listener) {
    this.#listener = listener;
  }

  resume(bytesMax = Number.POSITIVE_INFINITY) {
    this.#readBytesMax = bytesMax;
    this.#isReading = true;
    this.#scheduleRead();
  }

  pause() {
    this.#isReading = false;
  }

  /** @param {Uint8Array[]} chunks @param {Net.WriteCallback} [onDone] @returns {string} */
  write(chunks, onDone) {
    if (this.#end?.error !== undefined) return "ECONNRESET";
    if (this.#end !== undefined || this.#isShutDown || this.#isClosing) return "EPIPE";
    const origin = currentOrigin();
    for (const chunk of chunks) {
      if (chunk.length === 0) continue;
      const last = this.#outbox.at(-1);
      if (!(last instanceof Output) || last.origin !== origin) this.#outbox.push(new Output(origin));
      /** @type {ByteQueue} */ (this.#outbox.at(-1)).push(new Uint8Array(chunk));
      this.unsentBytes += chunk.length;
    }
    this.#flush();
    if (this.unsentBytes <= WINDOW_BYTES || onDone === undefined) return "done";
    this.#waitingWrites.push(onDone);
    return "pending";
  }

  shutdown() {
    if (this.#isShutDown || this.#end !== undefined) return;
    this.#isShutDown = true;
    this.#outbox.push(stringify("shutdown"));
    this.#flush();
  }

  /** Closes the connection once its output is written, or at once for `isReset`. */
  close(isReset = false) {
    this.#listener = this.#onConnected = undefined;
    this.#isClosing = true;
    this.#inbox.clear();
    if (isReset || this.#onSecured !== undefined || !this.hasOutput) this.#finish(undefined);
  }

  /** @param {Net.Keepalive} settings */
  setKeepalive(settings) {
    if (this.#onConnected !== undefined) this.#keepalive = settings;
    else if (this.#end === undefined) ask(TCP, { keepalive: { id: this.id, settings } });
  }

  /** @param {boolean} isReferenced */
  setReferenced(isReferenced) {
    this.isReferenced = isReferenced;
  }

  /**
   * Starts TLS after the output so far. Later output waits until `onSecured` has had the chance to close the connection.
   * @param {Net.TlsOptions} options
   * @param {(session: Net.TlsSession) => void} onSecured not called if the connection ends first
   */
  startTls(options, onSecured) {
    if (this.#end !== undefined) {
      this.#scheduleRead();
      return;
    }
    this.#onSecured = onSecured;
    this.#outbox.push(stringify({ tls: options }));
    if (this.#inbox.length > 0) this.#rejectPlainInput();
    else this.#flush();
  }

  /** Delivers one piece of input, or the end, if there is any. */
  deliver() {
    const end = this.#end;
    if (this.#inbox.length > 0) {
      if (!this.#isReading) return;
      const bytes = this.#inbox.take(this.#readBytesMax);
      this.#requestInput();
      this.#scheduleRead();
      this.#listener?.onData(bytes);
    } else if (end !== undefined && !end.isReported && (this.#isReading || end.error !== undefined)) {
      end.isReported = true;
      if (end.error === undefined) this.#listener?.onEnd(undefined);
      else this.#listener?.onError?.(end.error);
    }
  }

  /** Ends the connection with an error. @param {Error} error */
  fail(error) {
    this.#finish(error, true);
    this.#scheduleRead();
  }

  /** Attaches to the connection, unless this run already has. */
  ensureCall() {
    if (this.#call === undefined && this.#end === undefined && lifetime.isActive()) this.#openCall({ id: this.id });
  }

  /** Closes this run's call, and returns the counts of its messages. */
  leave() {
    this.#closeCall();
    return { id: this.id, sent: this.#sent, received: this.#received };
  }

  /**
   * Takes back the last message if the node has not `accepted` it.
   * @param {number | null} accepted
   * @param {boolean} isUnanswered
   */
  reconcile(accepted, isUnanswered) {
    this.#isUnanswered ??= isUnanswered;
    const message = this.#inFlight;
    this.#inFlight = undefined;
    if (message === undefined) return;
    if (accepted === null || accepted >= this.#sent) {
      if (typeof message !== "string") this.unsentBytes -= message.length;
      return;
    }
    this.#sent--;
    if (typeof message === "string") {
      this.#isHandshaking = false;
      this.#outbox.unshift(message);
    } else {
      const queue = new Output(this.#origin);
      queue.push(message);
      this.#outbox.unshift(queue);
    }
  }

  /** What the node needs for its warning if it no longer has the connection. */
  describe() {
    // The last write before a close is usually a farewell. The node has already warned of any other.
    const isWritten = this.isUnanswered && !this.#isClosing && !this.#isSafe && this.#outbox.length === 0;
    return { id: this.id, name: this.name, is_in_doubt: isWritten };
  }

  /**
   * Continues after the node has said what became of the connection.
   * @param {Net.Resumption} resumption
   * @param {Uint8Array} remainder the last input of a connection that has ended
   */
  continueWith({ state, has_input: hasInput, error }, remainder) {
    this.#isReadScheduled = false;
    if (state === "open") {
      this.hasBacklog = hasInput === true && this.#inbox.length < WINDOW_BYTES;
      if (hasInput || this.hasOutput || this.isUnanswered || this.isAwaited || this.#isClosing) this.ensureCall();
    } else {
      const message = `read ECONNRESET: the connection to ${this.name} was lost while no code was running`;
      const failure = state === "lost" ? { code: "connection_lost", message } : error;
      this.#inbox.push(remainder);
      this.#finish(failure ? callError(failure) : undefined);
    }
    this.#scheduleRead();
  }

  /** @param {object} request */
  #openCall(request) {
    this.#isWanted = false;
    this.#call = openCall(OPERATION, request, true, {
      what: "data",
      target: `TCP ${this.name}`,
      isBackground: true,
      answered: (reply) => guarded(() => this.#answered(reply)),
      came: (piece, end) => guarded(() => this.#came(piece, /** @type {{ error?: Net.Failure } | undefined} */ (end))),
      wanted: () => guarded(() => this.#wanted()),
      ended: (reason) => guarded(() => this.#answered({ reason })),
    });
    this.#call.origin = this.#origin;
  }

  #closeCall() {
    if (this.#call !== undefined) closeCall(this.#call);
    if (this.#isCounted) countKeptCalls(-1);
    this.#call = undefined;
    this.#isCounted = this.#isWanted = false;
  }

  /** @param {{ error?: Net.Failure, reason?: Error, name?: string, is_safe?: boolean }} reply */
  #answered({ error, reason = error && callError(error), name = this.name, is_safe: isSafe = false }) {
    const onConnected = this.#onConnected;
    this.#onConnected = undefined;
    if (reason === undefined) {
      this.name = name;
      this.#isSafe = isSafe;
      this.#isCounted = true;
      countKeptCalls(1);
      if (onConnected !== undefined) this.lastTrafficMs = nowMs();
      lifetime.add(this);
      if (onConnected !== undefined && this.#keepalive !== undefined) this.setKeepalive(this.#keepalive);
      this.#requestInput();
    } else {
      this.#finish(reason);
    }
    if (onConnected !== undefined) onConnected(reason);
    else this.#scheduleRead();
  }

  /** @param {Uint8Array | string | undefined} piece @param {{ error?: Net.Failure } | undefined} end */
  #came(piece, end) {
    this.#received++;
    this.hasBacklog = false;
    this.lastTrafficMs = nowMs();
    lifetime.noteInput();
    if (end !== undefined) {
      const unfinished = { code: "connection_lost", message: `${this.name} closed the connection before the TLS handshake` };
      const failure = end.error ?? (this.#onSecured === undefined ? undefined : unfinished);
      this.#finish(failure && callError(failure));
      this.deliver();
    } else if (typeof piece === "string") {
      this.#secured(parse(piece));
    } else if (this.#onSecured !== undefined) {
      this.#rejectPlainInput();
    } else if (piece !== undefined) {
      this.#isUnanswered = undefined;
      if (!this.#isClosing) this.#receive(piece);
    }
  }

  /** @param {Uint8Array} bytes */
  #receive(bytes) {
    // The usual case needs neither a copy nor a turn of the event loop.
    const isDirect = this.#isReading && this.#inbox.length === 0 && bytes.length <= this.#readBytesMax;
    if (!isDirect) this.#inbox.push(bytes);
    this.#requestInput();
    if (isDirect) this.#listener?.onData(bytes);
    else this.#scheduleRead();
  }

  /** @param {Net.TlsSession} session */
  #secured(session) {
    const onSecured = this.#onSecured;
    this.#isUnanswered = false;
    this.#requestInput();
    try {
      onSecured?.(session);
    } finally {
      this.#onSecured = undefined;
      this.#isHandshaking = false;
      this.#flush();
    }
  }

  /** Bytes that precede the handshake are not protected, but the client would take them for that. */
  #rejectPlainInput() {
    this.#inbox.clear();
    this.fail(callError({ code: "tls_failed", message: `${this.name} sent unexpected data before the TLS handshake` }));
  }

  #wanted() {
    const message = this.#inFlight;
    this.#inFlight = undefined;
    this.#isWanted = true;
    if (message !== undefined && typeof message !== "string") this.unsentBytes -= message.length;
    this.#flush();
    if (this.#waitingWrites.length > 0 && this.unsentBytes <= WINDOW_BYTES) this.#completeWrites(undefined);
    if (this.#isClosing && !this.hasOutput) this.#finish(undefined);
  }

  #flush() {
    const [next] = this.#outbox;
    if (next === undefined || this.#isHandshaking) return;
    this.ensureCall();
    if (!this.#isWanted || this.#call === undefined) return;
    if (typeof next === "string") {
      this.#inFlight = next;
      this.#isHandshaking = next.startsWith('{"tls"');
    } else {
      const bytes = next.take(PIECE_BYTES_MAX);
      this.#inFlight = bytes;
      this.#origin = next.origin;
      if (!isHeartbeat(bytes)) this.#isUnanswered = this.isUsed = true;
    }
    if (typeof next === "string" || next.length === 0) this.#outbox.shift();
    this.#isWanted = false;
    this.#sent++;
    this.lastTrafficMs = nowMs();
    sendPiece(this.#call, this.#inFlight, undefined, this.#origin);
  }

  #requestInput() {
    if (this.#call !== undefined && this.#isCounted && this.#inbox.length < WINDOW_BYTES) wantPiece(this.#call, false);
  }

  #scheduleRead() {
    const end = this.#end;
    const hasEnd = this.#inbox.length === 0 && end !== undefined && !end.isReported;
    const isDue = this.#isReading ? this.#inbox.length > 0 || hasEnd : hasEnd && end.error !== undefined;
    if (this.#isReadScheduled || !isDue) return;
    this.#isReadScheduled = true;
    queueIo(() => {
      this.#isReadScheduled = false;
      this.deliver();
    });
  }

  /** @param {string | undefined} code */
  #completeWrites(code) {
    for (const onDone of this.#waitingWrites.splice(0)) queueIo(() => onDone(code));
  }

  /** Releases the node's side. @param {Error | undefined} error */
  #finish(error, isInterrupted = false) {
    if (this.#end !== undefined) return;
    this.#end = { error, isReported: false };
    this.#closeCall();
    this.#outbox = [];
    this.#inFlight = undefined;
    this.#isHandshaking = false;
    this.unsentBytes = 0;
    this.#completeWrites(error === undefined ? "EPIPE" : "ECONNRESET");
    lifetime.remove(this, this.#isClosing);
    ask(TCP, { close: { id: this.id, is_interrupted: isInterrupted } });
  }
}

module.exports = { TcpConnection };
