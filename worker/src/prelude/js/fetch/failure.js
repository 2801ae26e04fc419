// Why there is no response: a TypeError that says "fetch failed", and the reason in its `cause`. An approver's denial
// is a NotAllowedError instead, so that libraries do not retry it as a network error.

const { Error, TypeError, define } = internal.primordials;
const { DOMException } = globalThis;

/** @param {unknown} cause */
const fetchFailed = (cause) => new TypeError("fetch failed", { __proto__: null, cause });

/** For what goes wrong on this side. @param {string} message @param {string} code */
const failure = (message, code) => {
  const cause = new Error(message);
  define(cause, "code", code, true);
  return fetchFailed(cause);
};

/** What the node tells. @param {{ code: string, message: string, host?: string }} told */
const toldFailure = ({ code, host: place, message }) => {
  const cause = new Error(message);
  define(cause, "code", code, true);
  if (place !== undefined) define(cause, "host", place, true);
  if (code === "approval_denied") return new DOMException(message, { __proto__: null, name: "NotAllowedError", cause });
  return fetchFailed(cause);
};

internal.failures = { __proto__: null, failure, fetchFailed, toldFailure };
