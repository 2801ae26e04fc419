// Name resolution. Only the node resolves real names, when it makes a request, because the network rules and secrets
// apply to names. A socket that connects to a name gets a placeholder address, and its handle passes the name on.
// `dns.lookup` resolves only the names of `tcp://` entries, to addresses that lead back to them.

const { LOOPBACK_V4, LOOPBACK_V6, isIP, isLocalhost } = require("internal:net/addresses");

// From the ranges that are reserved for documentation.
const PLACEHOLDER_V4 = "192.0.2.1";
const PLACEHOLDER_V6 = "2001:db8::1";
const NAME_LENGTH_MAX = 254;
const VALID_NAME = /^(?:[\w\u0080-\uffff-]{1,63}(?:\.|$))+$/;

let isSocketConnecting = false;

/** Runs a socket's `connect`, during which any valid name resolves. @template T @param {() => T} connect */
const whileConnecting = (connect) => {
  const before = isSocketConnecting;
  isSocketConnecting = true;
  try {
    return connect();
  } finally {
    isSocketConnecting = before;
  }
};

/**
 * @param {string} hostname
 * @param {number} family 4, 6, or 0 for either
 * @returns {{ address: string, family: number } | "invalid" | "unavailable"}
 */
const resolveName = (hostname, family) => {
  if (isIP(hostname) !== 0) return { address: hostname, family: isIP(hostname) };
  if (hostname.length > NAME_LENGTH_MAX || !VALID_NAME.test(hostname)) return "invalid";
  const isLocal = isLocalhost(hostname);
  if (!isLocal && !isSocketConnecting) {
    const address = require("internal:net/tcp/routing").placeholderAddress(hostname);
    if (address === undefined) return "unavailable";
    return family === 6 ? "invalid" : { address, family: 4 };
  }
  if (family === 6) return { address: isLocal ? LOOPBACK_V6 : PLACEHOLDER_V6, family };
  return { address: isLocal ? LOOPBACK_V4 : PLACEHOLDER_V4, family: 4 };
};

/** Whether `resolveName` can return this address for a name of another host. @param {string} address */
const isPlaceholder = (address) => address === PLACEHOLDER_V4 || address === PLACEHOLDER_V6 || address.startsWith("240.0.");

module.exports = { isPlaceholder, resolveName, whileConnecting };
