// The TCP handle of the virtual network. It connects to a server of this session if one listens at the address, else
// through the node if a `tcp://` entry or a login covers it, and otherwise to a bridge that turns HTTP requests into host calls.

const { ANY_V4, ANY_V6, isLocalhost, loopbackAddresses, socketAddress, toLocalAddress } = require("internal:net/addresses");
const { Endpoint } = require("internal:net/endpoint");
const { isPlaceholder } = require("internal:net/lookup");
const ports = require("internal:net/ports");
const { StreamHandle, currentRun, errno } = require("internal:net/stream_handle");

const constants = { SOCKET: 0, SERVER: 1, UV_TCP_IPV6ONLY: 1, UV_TCP_REUSEPORT: 2 };

class TCP extends StreamHandle {
  /** @type {Net.SocketAddress | undefined} */
  #local = undefined;
  /** @type {Net.SocketAddress | undefined} */
  #remote = undefined;
  #bindFlags = 0;
  /** @type {Net.Binding | undefined} */
  #binding = undefined;
  /** Set if the node holds the connection. @type {{ name: string, connection: Net.TcpConnection } | undefined} */
  #outbound = undefined;
  /** @type {Net.Keepalive | undefined} */
  #keepalive = undefined;
  /** The files whose code has created the socket. By the time it connects, they are no longer on the stack. */
  #creators = internal.features().tcp === undefined ? "" : `${host.filesOnStack()}`;

  /** The name under which the node has connected, if it holds the connection. */
  get remoteName() {
    return this.#outbound?.name;
  }

  /** As in libuv, a conflict is reported by `listen`. @param {string} address @param {number} port */
  bind(address, port, flags = 0) {
    const localAddress = toLocalAddress(address);
    if (localAddress === undefined) return errno("EADDRNOTAVAIL");
    const localPort = port || ports.assignPort();
    if (localPort === undefined) return errno("EADDRINUSE");
    this.#local = socketAddress(localAddress, localPort);
    this.#bindFlags = flags;
    return 0;
  }

  /** @param {string} address @param {number} port @param {number} flags */
  bind6(address, port, flags) {
    return this.bind(address, port, flags);
  }

  /** @param {string} address @param {number} port @param {number} flags */
  bindWithFlags(address, port, flags) {
    return this.bind(address, port, flags);
  }

  listen() {
    if (this.#binding !== undefined) return 0;
    if (this.#local === undefined || this.#remote !== undefined) return errno("EINVAL");
    /** @type {Net.Binding} */
    const binding = {
      address: this.#local.address,
      port: this.#local.port,
      run: currentRun(),
      isV6Only: (this.#bindFlags & constants.UV_TCP_IPV6ONLY) !== 0,
      sharesPort: (this.#bindFlags & constants.UV_TCP_REUSEPORT) !== 0,
      accept: (endpoint, local, remote) => {
        const client = new TCP();
        client.#local = local;
        client.#remote = remote;
        this.acceptConnection(client, endpoint);
      },
      evict: () => {
        this.socket?.close();
        this.close();
      },
    };
    if (!ports.addBinding(binding)) return errno("EADDRINUSE");
    this.#binding = binding;
    return 0;
  }

  /** @param {Net.Request} request @param {string} address @param {number} port */
  connect(request, address, port) {
    const { socket } = this;
    if (this.#remote !== undefined) return errno("EISCONN");
    const routing = internal.features().tcp === undefined ? undefined : require("internal:net/tcp/routing");
    const hostname = socket._host ?? routing?.nameOf(address) ?? address;
    // `localhost` has two addresses, but `dns.lookup` returns only one.
    const route = ports.findRoute(address, port) ?? (isLocalhost(hostname) ? ports.findRoute(hostname, port) : undefined);
    if (route !== undefined && socket.encrypted) return this.completeConnect(request, "EPROTO");
    // The node resolves the name itself, so it would reach another server than the socket's own `lookup` has chosen.
    const isChosenAddress = socket._host && hostname !== address && !isPlaceholder(address);
    if (route === undefined && isChosenAddress && !(isLocalhost(hostname) && loopbackAddresses(address).length > 0)) {
      this.fail(require("internal:errors").unavailable(`A lookup function that leads ${hostname} to ${address}`, "connect to that address"));
      return 0;
    }
    // Requests of `node:http` stay on the bridge, where the rules for paths and the secrets apply.
    const outboundName = route === undefined && !socket._httpMessage ? routing?.routeOf(hostname, port) : undefined;
    if (outboundName !== undefined) return this.#connectOutbound(request, outboundName, socketAddress(address, port));
    // An HTTP request may still be meant for a real service on that port.
    const isRefused = route === undefined && !socket._httpMessage && loopbackAddresses(address).length > 0 && ports.isVirtualPort(port);
    if (isRefused) return this.completeConnect(request, "ECONNREFUSED");

    const destination = route?.address ?? address;
    this.#remote = socketAddress(destination, port);
    this.#local = this.#sourceAddress(destination);
    if (route !== undefined) {
      this.adopt(ports.connectTo(route, this.#local));
    } else {
      const [near, far] = Endpoint.createPair();
      this.adopt(near);
      new (require("internal:net/outbound/bridge").Bridge)(far, socket, hostname, port);
    }
    return this.completeConnect(request);
  }

  /** @param {Net.Request} request @param {string} address @param {number} port */
  connect6(request, address, port) {
    return this.connect(request, address, port);
  }

  /** @param {Net.Request} request @param {string} name @param {Net.SocketAddress} remote */
  #connectOutbound(request, name, remote) {
    const { TcpConnection } = require("internal:net/tcp/connection");
    require("internal:net/tcp/driver_timers").addDriver(this.#creators);
    const connection = new TcpConnection(name, remote.port, (/** @type {Error | undefined} */ error) => {
      if (error === undefined) this.completeConnect(request);
      else this.fail(error);
    });
    if (this.#keepalive !== undefined) connection.setKeepalive(this.#keepalive);
    this.#outbound = { name, connection };
    this.#remote = remote;
    this.#local = this.#sourceAddress(remote.address);
    this.adopt(connection, true);
    return 0;
  }

  /** Continues the node's connection of another handle. @param {TCP} other */
  takeOver(other) {
    other.abandon();
    [this.#outbound, this.#local, this.#remote] = [other.#outbound, other.#local, other.#remote];
    other.#outbound = undefined;
    if (this.#outbound !== undefined) this.adopt(this.#outbound.connection, true);
  }

  /** @param {Net.TlsOptions} options @param {(session: Net.TlsSession) => void} onSecured */
  startTls(options, onSecured) {
    this.#outbound?.connection.startTls(options, onSecured);
  }

  /** Fills in what `bind` has left open. @param {string} destination @returns {Net.SocketAddress} */
  #sourceAddress(destination) {
    const assigned = ports.clientAddress(destination);
    if (this.#local === undefined) return assigned;
    const { address, port } = this.#local;
    return address === ANY_V4 || address === ANY_V6 ? { ...assigned, port } : this.#local;
  }

  /** @param {object} result */
  getsockname(result) {
    Object.assign(result, this.#local);
    return this.#local === undefined ? errno("EINVAL") : 0;
  }

  /** @param {object} result */
  getpeername(result) {
    Object.assign(result, this.#remote);
    return this.#remote === undefined ? errno("ENOTCONN") : 0;
  }

  // The virtual network has no packets, and the node's sockets never delay theirs.
  setNoDelay() {
    return 0;
  }

  /** @param {boolean} isOn @param {number} idleSecs 0 keeps the earlier value */
  setKeepAlive(isOn, idleSecs) {
    this.#keepalive = { is_on: Boolean(isOn), idle_secs: Math.min(Math.max(0, Math.trunc(idleSecs)), 2 ** 31) || this.#keepalive?.idle_secs };
    this.#outbound?.connection.setKeepalive(this.#keepalive);
    return 0;
  }

  /** @param {() => void} [onClosed] */
  close(onClosed) {
    if (this.#binding !== undefined) ports.removeBinding(this.#binding);
    this.#binding = undefined;
    super.close(onClosed);
  }
}

class TCPConnectWrap {}

/** The handle passes accepted connections to `onconnection` itself. */
const setupListenWrap = () => {};

module.exports = { TCP, TCPConnectWrap, constants, setupListenWrap };
