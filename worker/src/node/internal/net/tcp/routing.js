// Decides which sockets become TCP connections of the node. The node knows its rules, so the worker asks.

const { TCP, ask } = require("internal:ask");
const { LOOPBACK_V4, LOOPBACK_V6 } = require("internal:net/addresses");

const NAMES_MAX = 0xffff;

/** The names that `dns.lookup` has resolved, by their placeholder addresses. @type {Map<string, string>} */
const namesByAddress = new Map();
/** @type {Map<string, string>} */
const addressesByName = new Map();

/** Whether a `tcp://` entry or a login covers a host, on one port or on any. @param {string} name @param {number} [port] */
const isRouted = (name, port) =>
  internal.features().tcp !== undefined && ask(TCP, { route: { host: name, port } }).reply.is_tcp === true;

/** The name for which a placeholder address stands. Any other host stands for itself. @param {string} name */
const nameOf = (name) => namesByAddress.get(name) ?? name;

/**
 * The name under which the node connects to a host, or undefined if the socket stays on the HTTP bridge.
 * @param {string} name
 * @param {number} [port]
 */
const routeOf = (name, port) => {
  // A client that resolves `localhost` itself connects to its address.
  const candidates = name === LOOPBACK_V4 || name === LOOPBACK_V6 ? [name, "localhost"] : [nameOf(name)];
  return candidates.find((candidate) => isRouted(candidate, port));
};

/** An address that leads back to a routed name. It is in a reserved range. @param {string} name */
const placeholderAddress = (name) => {
  if (!isRouted(name)) return undefined;
  if (!addressesByName.has(name) && addressesByName.size < NAMES_MAX) {
    const number = addressesByName.size + 1;
    const address = `240.0.${number >> 8}.${number & 0xff}`;
    addressesByName.set(name, address);
    namesByAddress.set(address, name);
  }
  return addressesByName.get(name);
};

module.exports = { nameOf, placeholderAddress, routeOf };
