// node:net, on the virtual network of internal/net/, with the parts of Node's API that the crate lacks.

const { whileConnecting } = require("internal:net/lookup");
const { validateInt32 } = require("internal:validators");
const net = require("ext:deno_node/net.ts").default;

const { Server, Socket } = net;
const { connect: connectSocket } = Socket.prototype;
const { _listen2: startListening } = Server.prototype;

const kTypeOfService = Symbol("kTypeOfService");

Object.assign(Socket.prototype, {
  /** @this {any} @param {unknown[]} args */
  connect(...args) {
    // The handle takes the host name from here, so the name of an earlier connection must not remain.
    this._host = null;
    return whileConnecting(() => Reflect.apply(connectSocket, this, args));
  },
  /** There are no packets, so the value is only remembered. @this {any} @param {number} tos */
  setTypeOfService(tos) {
    validateInt32(Number.isNaN(tos) ? `${tos}` : tos, "tos", 0, 255);
    this[kTypeOfService] = tos;
    return this;
  },
  /** @this {any} */
  getTypeOfService() {
    return this[kTypeOfService] ?? 0;
  },
});

const ownConnect = Socket.prototype.connect;
internal.checkSocketInterception = () => {
  if (Socket.prototype.connect === ownConnect) return;
  host.warn(
    "net.Socket.prototype.connect is replaced, as by nock 15, but fetch uses no socket here, so its request was not " +
      "intercepted; use nock 14, or replace globalThis.fetch",
  );
};

/** The argument of a server's `drop` event. @param {any} client the handle of a connection */
const describeConnection = (client) => {
  if (client.getsockname === undefined) return undefined;
  /** @type {Partial<Net.SocketAddress>[]} */
  const [local, remote] = [{}, {}];
  client.getsockname(local);
  client.getpeername(remote);
  return {
    localAddress: local.address, localPort: local.port, localFamily: local.family,
    remoteAddress: remote.address, remotePort: remote.port, remoteFamily: remote.family,
  };
};

/** Adds the `drop` event for connections beyond `maxConnections`. @this {any} @param {unknown[]} args */
Server.prototype._listen2 = function (...args) {
  Reflect.apply(startListening, this, args);
  const handle = this._handle;
  if (!handle) return;
  const accept = handle.onconnection;
  handle.onconnection = (/** @type {number} */ status, /** @type {any} */ client) => {
    if (status === 0 && this._connections >= (this.maxConnections ?? Number.POSITIVE_INFINITY)) {
      client.close();
      this.emit("drop", describeConnection(client));
    } else {
      accept.call(handle, status, client);
    }
  };
};

module.exports = net;
