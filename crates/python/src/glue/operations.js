// The asynchronous operations that Python can start. Each is the JavaScript function of the same purpose, so rules,
// approvals, limits and durability need nothing specific to Python. `_mcp_v8/operations.py` is the other side.

const { AbortController } = globalThis;
const { parse, stringify, rawJSON } = /** @type {JSON & { rawJSON(text: string): object }} */ (JSON);

/** Parses JSON into a value that is written with the same digits, since Python's integers have any size. @param {string} json */
const parseExactly = (json) =>
  parse(
    json,
    /** @param {string} _key @param {unknown} value @param {{ source: string }} [context] */
    (_key, value, context) =>
      typeof value === "number" && context && Math.abs(value) > Number.MAX_SAFE_INTEGER ? rawJSON(context.source) : value,
  );

/** Describes an error as the JSON of a `Failure`. @param {any} error @returns {string} */
export const describeFailure = (error) => {
  const code = error?.cause?.code ?? error?.code;
  return stringify({
    name: error?.name ?? "Error",
    message: error?.cause?.message ?? error?.message ?? String(error),
    code: typeof code === "string" ? code : null,
    data: error?.data,
  });
};

/** @param {Bridge.Host} host */
export function createOperations(host) {
  const { clearTimeout, fetch, setTimeout, signal: waitForSignal, sleep } = host.builtins;

  /** @type {Record<string, (request: any, signal: AbortSignal, payload: any) => Promise<unknown>>} */
  const operations = {
    sleep: (time, signal) => sleep(time, { signal }),
    timer: (delayMs, signal) =>
      new Promise((resolve, reject) => {
        const timer = setTimeout(resolve, delayMs);
        signal.addEventListener("abort", () => {
          clearTimeout(timer);
          reject(signal.reason);
        });
      }),
    // `sleep` refuses a time beyond the run's timeout, but asyncio code often starts such a sleep and cancels it.
    asyncioSleep: (delayMs, signal) =>
      sleep(delayMs, { signal }).catch((error) => {
        if (error.name !== "RangeError") throw error;
        return operations.timer(delayMs, signal, undefined);
      }),
    signal: ({ name, ...options }, signal) => waitForSignal(name, { ...options, signal, [Symbol.for("mcp-v8.rawReply")]: true }),
    callTool: (name, signal, json) => host.tools().callTool(name, parseExactly(json), { signal }),
    listTools: async () => stringify(host.tools().globals.ALL_TOOLS),
    searchTools: async ({ query, limit }, signal) => stringify(await host.tools().globals.searchTools(query, { limit, signal })),
    async fetch({ url, method, headers }, signal, body) {
      // The Python libraries follow redirects themselves, with their own rules for cookies and credentials.
      const response = await fetch(url, { method, headers, body, signal, redirect: "manual" });
      const reader = response.body?.getReader();
      return {
        head: stringify([response.status, response.statusText, [...response.headers]]),
        read: async () => (await reader?.read())?.value,
        close: () => void reader?.cancel().catch(() => {}),
      };
    },
    socketWait: (state, signal, socket) => socket.until(state, signal),
    readBody: (_request, _signal, response) => response.read(),
  };

  return {
    /**
     * Starts an operation, and calls `onSettled` once it has ended or has been aborted.
     * @param {string} name
     * @param {string} requestJson
     * @param {unknown} payload
     * @param {(value: unknown, failureJson: string | undefined) => void} onSettled
     * @returns {AbortController & { abandon(): void }}
     */
    start_operation(name, requestJson, payload, onSettled) {
      const controller = new AbortController();
      const run = async () => await operations[name](parse(requestJson), controller.signal, payload);
      const earlierId = host.races?.newestId();
      // Only the operation acts for its caller. The code that it wakes has an origin of its own.
      (host.callWithOrigin?.(run) ?? run()).then(
        (value) => onSettled(value, undefined),
        (error) => onSettled(undefined, describeFailure(error)),
      );
      const id = host.races?.newestId();
      const abandon = () => {
        if (id !== undefined && id !== earlierId) host.races?.abandon(id);
      };
      return Object.assign(controller, { abandon });
    },

    // An engine up to 0.6.0 has no sockets, and routes nothing.
    route_socket: (/** @type {string} */ name, /** @type {number} */ port) => host.sockets?.().routeOf(name, port),
    resolve_name: (/** @type {string} */ name) => host.sockets?.().resolve(name),
    open_socket: (/** @type {string} */ name, /** @type {number} */ port) => host.sockets?.().open(name, port),
    /** @param {{ error?: Error & { code?: string } }} socket */
    socket_failure: ({ error }) => error && stringify({ name: error.name, message: error.message, code: error.code ?? null }),

    /** Lists a server's tools, or the members of `tools` for "". @param {string} server */
    list_tools(server) {
      try {
        const { globals } = host.tools();
        return { json: stringify(Object.keys(server === "" ? globals.tools : globals.tools[server])), failure: undefined };
      } catch (error) {
        return { json: "[]", failure: describeFailure(error) };
      }
    },
  };
}
