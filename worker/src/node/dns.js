// node:dns: names are looked up by the node when a request is made, and nobody is told.

const { codes: { ERR_INVALID_ARG_VALUE }, unavailable } = require("internal:errors");
const missing = require("internal:missing");
const { resolveName } = require("internal:net/lookup");
const { nextTick } = require("internal:ticks");
const { validateFunction } = require("internal:validators");
const { dnsException } = require("ext:deno_node/internal/errors.ts");

const HINTS = { ADDRCONFIG: 32, ALL: 16, V4MAPPED: 8 };

const codes = {
  NODATA: "ENODATA", FORMERR: "EFORMERR", SERVFAIL: "ESERVFAIL", NOTFOUND: "ENOTFOUND", NOTIMP: "ENOTIMP",
  REFUSED: "EREFUSED",
  BADQUERY: "EBADQUERY", BADNAME: "EBADNAME", BADFAMILY: "EBADFAMILY", BADRESP: "EBADRESP", CONNREFUSED: "ECONNREFUSED",
  TIMEOUT: "ETIMEOUT", EOF: "EOF", FILE: "EFILE", NOMEM: "ENOMEM", DESTRUCTION: "EDESTRUCTION", BADSTR: "EBADSTR",
  BADFLAGS: "EBADFLAGS", NONAME: "ENONAME", BADHINTS: "EBADHINTS", NOTINITIALIZED: "ENOTINITIALIZED",
  LOADIPHLPAPI: "ELOADIPHLPAPI", ADDRGETNETWORKPARAMS: "EADDRGETNETWORKPARAMS", CANCELLED: "ECANCELLED",
};
const names = "lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr " +
  "resolveNs resolvePtr resolveSoa resolveSrv resolveTxt reverse setServers";
const instead = "names are looked up when a request is made. Use fetch; for another protocol, start the server with --allow-net tcp://HOST:PORT";

/** Returns what `dns.promises.lookup` resolves to, or the error for a name that cannot exist. */
const lookUp = (hostname, options) => {
  const { all, family, hints } = typeof options === "number" ? { family: options } : options ?? {};
  if (hints & ~(HINTS.ADDRCONFIG | HINTS.ALL | HINTS.V4MAPPED)) throw new ERR_INVALID_ARG_VALUE("hints", hints);
  const found = resolveName(`${hostname}`, family === "IPv6" ? 6 : family);
  if (found === "unavailable") throw unavailable("dns.lookup", instead);
  if (found === "invalid") return dnsException("ENOTFOUND", "getaddrinfo", hostname);
  return all ? [found] : found;
};

/** Answers `resolve4` and `resolve6` for the name of a `tcp://` entry, which has one placeholder address. */
const query = (method, hostname, options) => {
  const address = require("internal:net/tcp/routing").placeholderAddress(`${hostname}`);
  if (address === undefined) throw unavailable(`dns.${method}`, instead);
  if (method === "resolve6") return dnsException("ENODATA", "queryAaaa", hostname);
  return [options?.ttl ? { address, ttl: 300 } : address];
};

const queries = {};
const promisedQueries = {};
for (const method of ["resolve4", "resolve6"]) {
  queries[method] = (hostname, options, callback = options) => {
    const found = query(method, hostname, options);
    validateFunction(callback, "callback");
    nextTick(callback, ...(found instanceof Error ? [found] : [null, found]));
  };
  promisedQueries[method] = (hostname, options) => {
    const found = query(method, hostname, options);
    return found instanceof Error ? Promise.reject(found) : Promise.resolve(found);
  };
}

const promises = {
  ...missing("dns.promises", names, instead), ...codes, ...promisedQueries,
  async lookup(hostname, options) {
    const found = lookUp(hostname, options);
    if (found instanceof Error) throw found;
    return found;
  },
  getServers: () => [], getDefaultResultOrder: () => "verbatim", setDefaultResultOrder() {},
};
promises.Resolver = class Resolver {
  getServers = promises.getServers;
};
Object.assign(promises.Resolver.prototype, missing("dns.promises", `${names} cancel`, instead), promisedQueries);
class Resolver extends promises.Resolver {}
Object.assign(Resolver.prototype, queries);

module.exports = {
  ...missing("dns", names, instead), ...codes, ...HINTS, ...queries, promises,
  lookup(hostname, options, callback = options) {
    validateFunction(callback, "callback");
    const found = lookUp(hostname, options === callback ? undefined : options);
    if (found instanceof Error) nextTick(callback, found);
    else nextTick(callback, null, ...(Array.isArray(found) ? [found] : [found.address, found.family]));
  },
  getServers: promises.getServers, getDefaultResultOrder: promises.getDefaultResultOrder, setDefaultResultOrder() {},
  Resolver,
};
