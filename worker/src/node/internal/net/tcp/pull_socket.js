// A TCP connection for Python, which reads when it wants to instead of getting events.

const { isIP } = require("internal:net/addresses");
const { TcpConnection } = require("internal:net/tcp/connection");
const { peerCertificate, verify } = require("internal:net/tcp/certificates");
const { nameOf, placeholderAddress, routeOf } = require("internal:net/tcp/routing");

class PullSocket {
  /** Why the connection has ended, unless the server has closed it. @type {Error | undefined} */
  error = undefined;
  #connection;
  #hostname;
  /** @type {Uint8Array | undefined} */
  #input = undefined;
  #hasEnded = false;
  #isFull = false;
  /** @type {Net.TlsSession | undefined} */
  #session = undefined;
  /** @type {Set<() => void>} */
  #waiters = new Set();
  #isConnected = false;

  /** @param {string} hostname as `routeOf` gives it @param {number} port */
  constructor(hostname, port) {
    this.#hostname = hostname;
    /** @param {Error | undefined} error */
    const end = (error) => this.#update(() => {
      this.error = error;
      this.#hasEnded = true;
    });
    this.#connection = new TcpConnection(hostname, port, (/** @type {Error | undefined} */ error) => {
      if (error === undefined) this.#update(() => (this.#isConnected = true));
      else end(error);
    });
    this.#connection.attach({
      onData: (/** @type {Uint8Array} */ bytes) => this.#update(() => {
        this.#input = bytes;
        this.#connection.pause();
      }),
      onEnd: () => end(undefined),
      onError: end,
    });
    this.#connection.resume();
  }

  /** Whether `read` would return something. */
  get isReadable() {
    if (this.#input === undefined && !this.#hasEnded) this.#connection.deliver();
    return this.#input !== undefined || this.#hasEnded;
  }

  /** Returns the next input, no bytes at its end, or undefined if there is none yet. */
  read() {
    if (!this.isReadable) {
      this.#connection.ensureCall();
      return undefined;
    }
    const bytes = this.#input ?? new Uint8Array();
    this.#input = undefined;
    this.#connection.resume();
    return bytes;
  }

  /** @param {string} settingsJson */
  setKeepalive(settingsJson) {
    this.#connection.setKeepalive(JSON.parse(settingsJson));
  }

  /** @param {Uint8Array} bytes @returns {string} "done", "pending" until it is writable again, or an error code */
  write(bytes) {
    const outcome = this.#connection.write([bytes], () => this.#update(() => (this.#isFull = false)));
    this.#isFull = outcome === "pending";
    return outcome;
  }

  /** @param {string} json `Net.TlsOptions`, with `verifies` and `checks_name` */
  startTls(json) {
    const { verifies, checks_name: checksName, servername, ...options } = JSON.parse(json);
    const hostname = nameOf(servername ?? this.#hostname);
    this.#connection.startTls({ ...options, servername: hostname }, (/** @type {Net.TlsSession} */ session) => {
      const error = verifies ? verify(session, hostname, checksName ? undefined : () => undefined) : undefined;
      if (error === undefined) this.#update(() => (this.#session = session));
      else this.#connection.fail(Object.assign(new Error(error.message), { code: "certificate_rejected" }));
    });
  }

  /** The TLS session as JSON, with the parsed certificate as `peer`. */
  describeSession() {
    const { subject, issuer, subjectaltname, valid_from, valid_to, serialNumber } = this.#session ? peerCertificate(this.#session) : {};
    return JSON.stringify({ ...this.#session, peer: { subject, issuer, subjectaltname, valid_from, valid_to, serialNumber } });
  }

  shutdown() {
    this.#connection.shutdown();
  }

  close() {
    this.#connection.close();
    this.#update(() => (this.#hasEnded = true));
  }

  /**
   * Resolves when the socket is in a state, or has ended.
   * @param {"connected" | "readable" | "writable" | "secure"} state
   * @param {AbortSignal} signal
   * @returns {Promise<void>}
   */
  until(state, signal) {
    const isReached = () =>
      this.#hasEnded ||
      { connected: this.#isConnected, readable: this.#input !== undefined, writable: !this.#isFull, secure: this.#session !== undefined }[state];
    return new Promise((resolve, reject) => {
      const stop = () => {
        this.#waiters.delete(check);
        this.#connection.isAwaited = this.#waiters.size > 0;
      };
      const check = () => {
        if (!isReached()) return;
        stop();
        resolve();
      };
      signal.addEventListener("abort", () => {
        stop();
        reject(signal.reason);
      });
      this.#waiters.add(check);
      this.#connection.isAwaited = true;
      this.#connection.ensureCall();
      check();
    });
  }

  /** @param {() => unknown} change */
  #update(change) {
    change();
    for (const check of [...this.#waiters]) check();
  }
}

module.exports = {
  routeOf,
  open: (/** @type {string} */ hostname, /** @type {number} */ port) => new PullSocket(hostname, port),
  /** The address for a routed host: its own, or a placeholder. @param {string} name */
  resolve: (name) => (isIP(name) !== 0 && routeOf(name) !== undefined ? name : placeholderAddress(name)),
};
