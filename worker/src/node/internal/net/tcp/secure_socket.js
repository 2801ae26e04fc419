// TLS for a `tls.TLSSocket` whose connection the node holds. The node encrypts, and the socket carries plain text.

const { unavailable } = require("internal:errors");
const { authoritiesOf, rejectsUnauthorized, verify } = require("internal:net/tcp/certificates");
const { nameOf } = require("internal:net/tcp/routing");

/**
 * Performs the handshake, and emits `secureConnect` or destroys the socket.
 * @param {any} socket
 * @param {any} options those of `tls.connect`
 * @param {(session: Net.TlsSession) => void} onSession
 */
const secure = (socket, options, onSession) => {
  const { cert, key, pfx } = options.secureContext?.options ?? options;
  if (cert || key || pfx) {
    socket.destroy(unavailable("A TLS client certificate", "log in with a password"));
    return;
  }
  const given = options.servername || options.host || socket._parent?._host;
  const hostname = nameOf(given || socket._handle.remoteName);
  const alpn = Array.isArray(options.ALPNProtocols) ? options.ALPNProtocols.map(String) : [];
  socket._handle.startTls({ servername: hostname, ...authoritiesOf(options), alpn }, (/** @type {Net.TlsSession} */ session) => {
    onSession(session);
    let error;
    try {
      error = verify(session, hostname, options.checkServerIdentity);
    } catch (thrown) {
      socket.destroy(thrown);
      return;
    }
    socket.authorized = !error;
    socket.authorizationError = error ? error.code ?? error.message : null;
    socket.alpnProtocol = session.alpn ?? false;
    socket.servername = options.servername || false;
    if (error && rejectsUnauthorized(options)) {
      socket.destroy(error);
      return;
    }
    // By then the connection no longer holds back its output.
    require("node:process").nextTick(() => {
      if (!socket.destroyed) socket.emit("secureConnect");
      if (!socket.destroyed) socket.emit("secure");
    });
  });
};

/**
 * Moves the connection of `parent` to `socket`, once it is open and its earlier output is on its way.
 * @param {any} socket
 * @param {any} parent
 * @param {() => Error} createRefusal for a connection that the node does not hold
 */
const takeOver = (socket, parent, createRefusal) => {
  socket._parent = parent;
  socket.connecting = true;
  parent.on("error", (/** @type {Error} */ error) => socket.destroy(error));
  parent.once("close", () => socket.destroy());
  socket.once("close", () => parent.destroy());
  const move = () => {
    if (socket.destroyed) return;
    if (parent._handle?.remoteName === undefined) {
      socket.destroy(createRefusal());
      return;
    }
    socket._handle.takeOver(parent._handle);
    socket.connecting = false;
    socket.emit("connect");
  };
  const moveAfterOutput = () => (parent.writableLength > 0 ? parent.write("", move) : move());
  if (parent.connecting) parent.once("connect", moveAfterOutput);
  else moveAfterOutput();
};

module.exports = { secure, takeOver };
