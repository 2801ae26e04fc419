// The globals `tools`, `searchTools` and `ALL_TOOLS`. The worker knows only the names of the servers, so `tools` is a
// proxy: any name gives a function, and the node reports a wrong one together with the nearest right one.

const { callTool, normalize, send, toolError } = require("internal:tools/call");
const { parse } = require("internal:tools/json");
const { unwrap } = require("internal:tools/result");
const { RUN, features } = internal;
const { Map, ObjectFreeze, Set, TypeError } = internal.primordials;
const { Proxy, console } = globalThis;
const { shared } = host;

// Its number in `worker-protocol`.
const TOOLS_TOPIC = 8;
const FLAT_PREFIX = "mcp__";
// Names that `await`, `JSON.stringify` and test libraries look up on any object.
const PROBED_NAMES = ["then", "toJSON", "constructor", "$$typeof", "asymmetricMatch"];

/** @typedef {(values?: unknown, options?: { signal?: AbortSignal, raw?: boolean }) => Promise<unknown>} ToolFunction */

/** @returns {string[]} */
const servers = () => features().tools?.servers ?? [];

/** The tools that the run's client has declared. @returns {string[]} */
const clientTools = () => features().tools?.client ?? [];

/** @param {string | symbol} key @returns {key is string} */
const isName = (key) => typeof key === "string" && !PROBED_NAMES.includes(key) && !(key in Object.prototype);

/** @param {string[]} [warnings] */
const warn = (warnings = []) => {
  for (const warning of warnings) console.warn(warning);
};

/** The unknown options that the run has been told about. */
let reported = { run: -1, keys: new Set() };

/**
 * This is no error, because frameworks pass their own context to a tool's function.
 * @param {string} name @param {unknown} options @param {string} ownOption
 */
const warnOfUnknownOptions = (name, options, ownOption) => {
  if (typeof options !== "object" || options === null) return;
  if (reported.run !== shared[RUN]) reported = { run: shared[RUN], keys: new Set() };
  for (const key of Object.keys(options)) {
    if (key === "signal" || key === ownOption || reported.keys.has(key)) continue;
    reported.keys.add(key);
    warn([`${name}: there is no option \`${key}\`; the options are ${ownOption} and signal, such as AbortSignal.timeout(ms)`]);
  }
};

/**
 * Asks the node for the full names of the tools. Nothing else runs until the servers have listed them.
 * @param {string} [server] all servers by default
 * @returns {string[]}
 */
const listNames = (server) => {
  const { reply } = require("internal:ask").ask(TOOLS_TOPIC, { server });
  if (reply.error !== undefined) throw toolError(reply.error);
  warn(reply.warnings);
  return reply.names ?? [];
};

/** The number of finished calls. A call may make its server offer more tools. */
let finishedCalls = 0;
/** @type {Map<string, { run: number, finishedCalls: number, names: Set<string> }>} */
const cachedNames = new Map();

/** @param {string} server @returns {string[]} */
const toolsOf = (server) => {
  const names = listNames(server).map((name) => name.slice(server.length + 1));
  // A server that is still starting has an empty list.
  if (names.length === 0) cachedNames.delete(server);
  else cachedNames.set(server, { run: shared[RUN], finishedCalls, names: new Set(names.map(normalize)) });
  return names;
};

/** @param {string} server @param {string} tool normalized @returns {boolean} */
const hasTool = (server, tool) => {
  const cached = cachedNames.get(server);
  const isCurrent = cached?.run === shared[RUN] && (cached.names.has(tool) || cached.finishedCalls === finishedCalls);
  return isCurrent ? cached.names.has(tool) : toolsOf(server).map(normalize).includes(tool);
};

/**
 * @param {string} name
 * @param {(name: string, reply: string, isRaw: boolean) => unknown} [convert]
 * @returns {ToolFunction}
 */
const toolFunction = (name, convert = unwrap) => async (values, options) => {
  warnOfUnknownOptions(name, options, "raw");
  const reply = await callTool(name, values, options);
  finishedCalls++;
  return convert(name, reply, options?.raw === true);
};

/**
 * A read-only object whose properties are computed.
 * @param {object} target what `console.log` shows, since it does not run traps
 * @param {() => string[]} keys
 * @param {(key: string) => unknown} valueFor
 * @param {(normalizedKey: string) => boolean} [hasKey]
 * @returns {object}
 */
const computed = (target, keys, valueFor, hasKey = (key) => keys().map(normalize).includes(key)) =>
  new Proxy(target, {
    get: (_, key) => (isName(key) ? valueFor(key) : Reflect.get(Object.prototype, key)),
    has: (_, key) => isName(key) && hasKey(normalize(key)),
    ownKeys: keys,
    getOwnPropertyDescriptor: (_, key) =>
      isName(key) ? { value: valueFor(key), enumerable: true, configurable: true } : undefined,
    defineProperty: () => {
      throw new TypeError("`tools` is read-only; to use the name for something else, declare it with `const` or `let`");
    },
    preventExtensions: () => false,
  });

/** @param {string} name `mcp__server__tool` @returns {string} `server.tool` */
const expandFlatName = (name) => {
  const rest = name.slice(FLAT_PREFIX.length);
  /** @param {string} server */
  const toolOf = (server) => rest.slice(server.length + 2);
  // A server's name may itself contain two underscores, so several servers may fit.
  const fitting = servers().filter((server) => normalize(rest).startsWith(`${normalize(server)}__`));
  const offering = fitting.length > 1 ? fitting.filter((server) => hasTool(server, normalize(toolOf(server)))) : fitting;
  if (offering.length > 1) {
    const choices = offering.map((server) => `tools["${server}.${toolOf(server)}"]`).join(" or ");
    throw toolError({ code: "tool_not_found", message: `${name} fits several tools, so nothing was sent; call ${choices}` });
  }
  const server = offering[0] ?? fitting[0];
  return server === undefined ? rest.replace("__", ".") : `${server}.${toolOf(server)}`;
};

/** @param {string} name `mcp__server__tool` @returns {ToolFunction} */
const flatFunction = (name) => async (values, options) =>
  toolFunction(expandFlatName(name), (_name, reply, isRaw) => (isRaw ? reply : parse(reply)))(values, options);

/** @param {string} key @returns {unknown} */
const member = (key) => {
  if (key.startsWith(FLAT_PREFIX)) return flatFunction(key);
  const known = servers();
  const server = known.includes(key) ? key : known.find((name) => normalize(name) === normalize(key));
  if (server !== undefined) {
    const target = { hint: "Object.keys() lists the tools; searchTools(query) gives signatures" };
    return computed(target, () => toolsOf(server), (tool) => toolFunction(`${server}.${tool}`), (tool) => hasTool(server, tool));
  }
  if (key.includes(".") || clientTools().map(normalize).includes(normalize(key))) return toolFunction(key);
  // Either a wrong server or a tool without its server.
  return computed(toolFunction(key), () => [], (tool) => toolFunction(`${key}.${tool}`));
};

exports.tools = computed(
  { hint: "ALL_TOOLS lists the tools; searchTools(query) gives signatures" },
  () => [...new Set([...servers(), ...clientTools()])],
  member,
);

/**
 * @param {string} query
 * @param {{ limit?: number, signal?: AbortSignal }} [options]
 * @returns {Promise<{ name: string, signature: string }[]>}
 */
exports.searchTools = async (query, options) => {
  if (typeof query !== "string") throw new TypeError("searchTools: the query must be a string");
  warnOfUnknownOptions("searchTools", options, "limit");
  const found = parse(await send({ action: "search", query: query.slice(0, 1000).toWellFormed(), limit: options?.limit }, options));
  warn(found.warnings);
  return found.tools;
};

/** @type {{ run: number, names: readonly string[] } | undefined} */
let listed;
Object.defineProperty(exports, "ALL_TOOLS", {
  get: () => {
    if (listed?.run !== shared[RUN]) listed = { run: shared[RUN], names: ObjectFreeze(listNames()) };
    return listed.names;
  },
});
