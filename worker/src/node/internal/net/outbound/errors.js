// The errors of connections to other hosts.

const { errorMonitor } = require("node:events");
const { errno } = require("internal:net/stream_handle");
const { refused } = require("internal:unavailable");

const { toldFailure } = internal.failures;

/**
 * Node's codes and system calls for the failures that have one, because libraries decide by them whether to retry.
 * Other failures keep the code that `fetch` reports, such as `network_denied`.
 * @type {Record<string, [string, string] | undefined>}
 */
const SYSTEM_ERRORS = {
  call_timeout: ["ETIMEDOUT", "read"],
  connection_failed: ["ETIMEDOUT", "connect"],
  connection_lost: ["ECONNRESET", "read"],
  connection_refused: ["ECONNREFUSED", "connect"],
  dns_failed: ["ENOTFOUND", "getaddrinfo"],
};

/**
 * Converts the failure of a host call. The `cause` is the error that `fetch` would throw.
 * @param {Net.Failure} failure
 */
const callError = (failure) => {
  const error = new Error(failure.message, { cause: toldFailure(failure) });
  const [code, syscall] = SYSTEM_ERRORS[failure.code] ?? [];
  if (code === undefined) return Object.assign(error, { code: failure.code });
  return Object.assign(error, { errno: errno(code === "ENOTFOUND" ? "EAI_NONAME" : code), code, syscall });
};

/**
 * Adds a `cause` to the error of a truncated response. Its message stays "aborted", because libraries compare it.
 * @param {any} request the `http.ClientRequest`, if there is one
 * @param {Net.Failure} failure
 */
const explainTruncation = (request, failure) => {
  /** @param {any} response */
  const watch = (response) => response.once(errorMonitor, (/** @type {Error} */ error) => (error.cause ??= callError(failure)));
  if (request?.res) watch(request.res);
  else if (request?.listenerCount("response") > 0) request.prependOnceListener("response", watch);
};

/** @param {string} authority the host and port @returns {Error} */
const rawConnectionError = (authority) =>
  refused(
    `A raw TCP connection to ${authority}`,
    `start the server with --allow-net tcp://${authority}. Without such an entry, only HTTP/1.1 and WebSocket requests ` +
      "can leave the sandbox",
  );

module.exports = { callError, explainTruncation, rawConnectionError };
