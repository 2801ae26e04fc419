// node:tls, for clients. A TLSSocket carries plain text, and the node encrypts it. On a TCP connection of the node, the
// socket's options apply (internal/net/tcp/). On the HTTP bridge, the host calls use https: or wss: instead.

const { Socket, _normalizeArgs } = require("node:net");
const { unavailable } = require("internal:errors");
const { NODE_ROOTS, checkServerIdentity } = require("internal:net/tcp/certificates");
const missing = require("internal:missing");

const HINT = "TLS is available only for HTTPS requests, and for hosts with a tcp:// entry. To start a server, use node:http or node:net";

const refuseStream = () => unavailable("TLS over an existing socket or a path", HINT);

class SecureContext {
  /** @param {object} [options] */
  constructor(options) {
    this.options = { ...options };
  }
}

/** Packages look for this class in a socket that they create when they load. */
class JSStreamSocket extends Socket {}

class TLSSocket extends Socket {
  encrypted = true;
  authorized = false;
  authorizationError = null;
  /** @type {string | false | null} */
  alpnProtocol = null;
  /** @type {string | false | null} */
  servername = null;
  /** Set after a handshake on a TCP connection of the node. @type {Net.TlsSession | undefined} */
  #session = undefined;

  /** @param {object | undefined} stream @param {any} [options] */
  constructor(stream, options) {
    const { allowHalfOpen, highWaterMark, onread, signal } = options ?? {};
    const { TCP } = require("ext:deno_node/internal_binding/tcp_wrap.ts");
    const wrapsSocket = stream instanceof Socket && !options?.isServer;
    super({ allowHalfOpen, highWaterMark, onread, signal, handle: wrapsSocket ? new TCP() : undefined });
    this._tlsOptions = options ?? {};
    if (stream && !wrapsSocket) {
      this._handle = Object.assign(new TCP(), { _parentWrap: new JSStreamSocket() });
      this._write = this._writev = () => this.destroy(unavailable("TLS over an existing stream", HINT));
    }
    this.on("connect", () => {
      if (this._handle?.remoteName !== undefined) {
        require("internal:net/tcp/secure_socket").secure(this, options ?? {}, (/** @type {Net.TlsSession} */ session) => (this.#session = session));
        return;
      }
      const hostname = options?.servername || options?.host;
      const refusal = require("internal:net/outbound/options").refusalOfTls(options ?? {}, hostname);
      if (refusal !== undefined) {
        this.destroy(refusal);
        return;
      }
      this.authorized = true;
      this.servername = options?.servername || false;
      this.alpnProtocol = options?.ALPNProtocols?.includes("http/1.1") ? "http/1.1" : false;
      // Listeners for `connect` come first.
      require("node:process").nextTick(() => this.destroyed || this.emit("secureConnect"));
    });
    if (wrapsSocket) require("internal:net/tcp/secure_socket").takeOver(this, stream, refuseStream);
  }

  // On the bridge, the details of the node's handshake are unknown.
  getPeerCertificate() {
    return this.#session === undefined ? {} : require("internal:net/tcp/certificates").peerCertificate(this.#session);
  }
  getCertificate() {
    return null;
  }
  getCipher() {
    return this.#session && { name: this.#session.cipher, standardName: this.#session.cipher, version: this.#session.protocol };
  }
  getProtocol() {
    return this.#session?.protocol ?? null;
  }
  getSession() {}
  isSessionReused() {
    return false;
  }
  disableRenegotiation() {}
}

/** @param {any[]} args `(options)`, `(path, options)` or `(port, host, options)`, and a listener for `secureConnect` */
function connect(...args) {
  const [target, listener] = _normalizeArgs(args);
  const options = { ...target, ...args.slice(1, 3).find((it) => typeof it === "object") };
  const parent = options.socket;
  if (parent ? !parent.connecting && parent._handle?.remoteName === undefined : options.path) throw refuseStream();
  const socket = new TLSSocket(parent || undefined, options);
  if (listener) socket.once("secureConnect", listener);
  if (parent) return socket;
  if (options.timeout) socket.setTimeout(options.timeout);
  return socket.connect(options);
}

module.exports = {
  ...missing(
    "tls",
    "Server convertALPNProtocols createSecurePair createServer",
    HINT,
  ),
  SecureContext, TLSSocket, connect,
  /** @param {object} [options] */
  createSecureContext: (options) => new SecureContext(options),
  checkServerIdentity,
  CLIENT_RENEG_LIMIT: 3, CLIENT_RENEG_WINDOW: 600, DEFAULT_ECDH_CURVE: "auto", DEFAULT_MIN_VERSION: "TLSv1.2",
  DEFAULT_MAX_VERSION: "TLSv1.3", DEFAULT_CIPHERS: "TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256",
  getCiphers: () => [],
  rootCertificates: [NODE_ROOTS],
};
