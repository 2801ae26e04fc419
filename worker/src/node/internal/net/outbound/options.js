// The node makes the connections of HTTP clients, so it cannot obey most of their options. These functions pass on or refuse
// those that would change whom a request reaches, or as whom. Options that only tune a connection, or weaken its checks, do no harm.

const { unavailable } = require("internal:errors");
const { authoritiesOf, checkServerIdentity, rejectsUnauthorized } = require("internal:net/tcp/certificates");

/**
 * @param {any} options those of `tls.connect`
 * @param {string} hostname
 * @returns {Error | undefined}
 */
const refusalOfTls = (options, hostname) => {
  const { cert, pfx } = options.secureContext?.options ?? options;
  if ([cert, pfx].flat().some(Boolean)) return unavailable("A TLS client certificate", "authenticate with a header");
  const check = options.checkServerIdentity;
  if (typeof check !== "function" || check === checkServerIdentity) return undefined;
  const refusal = unavailable("Checking the certificate of an HTTPS server in code", "remove checkServerIdentity; the node verifies it");
  let isRead = false;
  const certificate = new Proxy({}, {
    get() {
      isRead = true;
    },
  });
  try {
    return check(hostname, certificate) || isRead ? refusal : undefined;
  } catch {
    return refusal;
  }
};

/**
 * What the options demand of the server's certificate, beyond the node's own verification.
 * @param {any} options those of `tls.connect`
 * @param {string} hostname
 * @returns {Net.CertificateRules | undefined}
 */
const certificateRulesOf = (options, hostname) => {
  const { ca, keeps_roots: keepsRoots } = authoritiesOf(options);
  // Another function has accepted the name in `refusalOfTls`.
  const checksName = (options.checkServerIdentity ?? checkServerIdentity) === checkServerIdentity;
  const name = String(options.servername || hostname);
  const hasOtherName = checksName && name.toLowerCase() !== hostname.toLowerCase();
  if ((keepsRoots && !hasOtherName) || !rejectsUnauthorized(options)) return undefined;
  return { __proto__: null, ca: keepsRoots ? undefined : ca, servername: hasOtherName ? name : undefined };
};

/**
 * Returns what `fetch` needs to give the same response as this dispatcher of undici, or throws if it cannot.
 * @param {any} dispatcher
 * @param {string} hostname
 */
const readDispatcher = (dispatcher, hostname) => {
  const remedy = "use the fetch of the package undici with it";
  if (dispatcher.isMockActive) throw unavailable("A MockAgent for the global fetch", remedy);
  if (/^_?(?:Socks5)?ProxyAgent\d*$/.test(dispatcher.constructor?.name)) {
    throw unavailable("A proxy that the code chooses", "the operator can set HTTPS_PROXY for the node");
  }
  const key = Object.getOwnPropertySymbols(dispatcher).find((symbol) => symbol.description === "options");
  const options = key === undefined ? {} : { ...dispatcher[key], ...dispatcher[key]?.connect };
  if (options.socketPath) throw unavailable("A Unix socket for the global fetch", remedy);
  const refusal = refusalOfTls(options, hostname);
  if (refusal !== undefined) throw refusal;
  return certificateRulesOf(options.connect ?? {}, hostname);
};

module.exports = { certificateRulesOf, readDispatcher, refusalOfTls };
