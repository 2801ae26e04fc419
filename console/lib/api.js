// The client for the HTTP API: credentials, errors, retries and the state of the connection.

import { withQuery } from "./address.js";
import { parseJson } from "./json.js";

const TOKEN_KEY = "mcp-v8.token";
const RETRY_DELAY_MS_MIN = 250;
const RETRY_DELAY_MS_MAX = 4000;
/** A read that has no response after this long is retried, because a lost node may never close its connections. */
const READ_TIMEOUT_MS = 30_000;
/** Error codes that mean that another node, or this one a little later, can serve the request. */
const TRANSIENT_CODES = ["no_response", "draining", "lagging", "no_leader", "node_unreachable", "not_member"];
/** The transient errors after which a write has certainly had no effect. */
export const REFUSAL_CODES = ["draining", "no_leader", "not_member"];

/**
 * Emits `change` when `outageReason()` changes, `unauthorized` when the server rejects the credential, and `write`
 * after each request that may have changed something.
 */
export const connection = new EventTarget();

/** The operations that are waiting to retry, with the reason for each. @type {Map<object, string>} */
const outages = new Map();

export class ApiError extends Error {
  /**
   * @param {{ code: string, detail: string, hint?: string }} problem
   * @param {string | null} [requestId]
   */
  constructor(problem, requestId) {
    super(problem.detail);
    this.code = problem.code;
    this.hint = problem.hint;
    this.requestId = requestId;
  }
}

/**
 * @param {unknown} error
 * @param {string[]} codes
 */
export function hasCode(error, ...codes) {
  return error instanceof ApiError && codes.includes(error.code);
}

export function storedToken() {
  return sessionStorage.getItem(TOKEN_KEY);
}

/** @param {string | null} token */
export function storeToken(token) {
  if (token === null) sessionStorage.removeItem(TOKEN_KEY);
  else sessionStorage.setItem(TOKEN_KEY, token);
}

/** Why requests are failing, or undefined if the server is reachable. */
export function outageReason() {
  return outages.values().next().value;
}

/**
 * The absolute URL of an API path. It is relative to the console, so that a reverse proxy can add a path prefix.
 * @param {string} path
 * @param {Query} [query]
 */
export function apiUrl(path, query) {
  return new URL(`..${withQuery(path, query)}`, location.href).href;
}

/** A random id. Unlike `crypto.randomUUID`, this also works on pages that are served over plain HTTP. */
export function randomId() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Resolves after the delay, or rejects when `signal` aborts.
 * @param {number} delayMs
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function sleep(delayMs, signal) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = () => reject(signal?.reason);
    signal?.addEventListener("abort", abort, { once: true });
    setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve();
    }, delayMs);
  });
}

/**
 * Returns a function that calls `load`, one call at a time. Requests that arrive meanwhile share one further call, so
 * data that changes faster than it loads is still shown.
 * @param {() => Promise<void>} load
 */
export function coalesced(load) {
  let running = Promise.resolve();
  /** @type {Promise<void> | undefined} */
  let queued;
  const start = () => {
    queued = undefined;
    running = load();
    return running;
  };
  return () => {
    queued ??= running.then(start, start);
    return queued;
  };
}

/** @param {string} [requestId] */
export function noResponse(requestId) {
  const hint = "check whether the request took effect before you repeat it";
  return new ApiError({ code: "no_response", detail: "The server did not respond", hint }, requestId);
}

/**
 * Sends one request, and throws an `ApiError` unless it succeeds.
 * @param {string} path
 * @param {RequestOptions} options
 */
export async function send(path, { method = "GET", query, json, body, headers, signal, idempotencyKey, isRead = method === "GET" }) {
  const token = storedToken();
  const requestId = randomId();
  const allHeaders = {
    "X-Request-Id": requestId,
    ...(token && { Authorization: `Bearer ${token}` }),
    ...(json !== undefined && { "Content-Type": "application/json" }),
    ...(idempotencyKey && { "Idempotency-Key": idempotencyKey }),
    ...headers,
  };
  const timeout = new AbortController();
  const timer = isRead ? setTimeout(() => timeout.abort(), READ_TIMEOUT_MS) : undefined;
  /** @type {Response} */
  let response;
  try {
    response = await fetch(apiUrl(path, query), {
      method,
      headers: allHeaders,
      body: json === undefined ? body : JSON.stringify(json),
      signal: AbortSignal.any(signal ? [signal, timeout.signal] : [timeout.signal]),
      cache: "no-store",
    });
  } catch {
    signal?.throwIfAborted();
    throw noResponse(requestId);
  } finally {
    clearTimeout(timer);
    if (!isRead) connection.dispatchEvent(new Event("write"));
  }
  if (response.ok) return response;
  if (response.status === 401) connection.dispatchEvent(new Event("unauthorized"));
  const problem = await response.json().catch(() => null);
  if (problem?.code && problem.detail) throw new ApiError(problem, response.headers.get("X-Request-Id") ?? requestId);
  // Anything but a problem document comes from a proxy.
  if (response.status >= 502 && response.status <= 504) throw noResponse(requestId);
  throw new ApiError({ code: "http_error", detail: `The server responded with status ${response.status}` }, requestId);
}

/**
 * Repeats `attempt` for as long as it fails with a transient error, and reports the outage meanwhile.
 * @template T
 * @param {(recovered: () => void) => Promise<T>} attempt A long-lived attempt calls `recovered` once it is connected.
 * @param {AbortSignal} [signal]
 * @param {string[]} [codes] The errors that count as transient.
 */
export async function retry(attempt, signal, codes = TRANSIENT_CODES) {
  const operation = {};
  let delayMs = RETRY_DELAY_MS_MIN;
  const recovered = () => {
    delayMs = RETRY_DELAY_MS_MIN;
    if (outages.delete(operation)) connection.dispatchEvent(new Event("change"));
  };
  try {
    for (;;) {
      try {
        return await attempt(recovered);
      } catch (error) {
        if (!(error instanceof ApiError && codes.includes(error.code))) throw error;
        outages.set(operation, error.message);
        connection.dispatchEvent(new Event("change"));
      }
      await sleep(delayMs * (0.5 + Math.random()), signal);
      delayMs = Math.min(delayMs * 2, RETRY_DELAY_MS_MAX);
    }
  } finally {
    recovered();
  }
}

/**
 * Sends a request and reads the response. A write without an idempotency key is retried only if it was refused.
 * @template T
 * @param {string} path
 * @param {RequestOptions} options
 * @param {(response: Response) => Promise<T>} read
 */
export function exchange(path, options, read) {
  const attempt = async () => {
    const response = await send(path, options);
    return read(response).catch(() => {
      options.signal?.throwIfAborted();
      throw noResponse();
    });
  };
  const isRepeatable = (options.method ?? "GET") === "GET" || options.isRead || options.idempotencyKey !== undefined;
  return retry(attempt, options.signal, isRepeatable ? TRANSIENT_CODES : REFUSAL_CODES);
}

/**
 * Sends a request and returns its JSON response, or undefined if the response is empty.
 * @param {string} path
 * @param {RequestOptions} [options]
 * @returns {Promise<Json>}
 */
export async function request(path, options = {}) {
  const text = await exchange(path, options, (response) => response.text());
  return text ? parseJson(text) : undefined;
}

/**
 * Like `request`, but returns undefined if this node does not offer the feature.
 * @param {string} path
 * @param {RequestOptions} options
 */
export async function requestOptional(path, options) {
  try {
    return await request(path, options);
  } catch (error) {
    if (hasCode(error, "not_durable", "sessions_off", "model_unavailable")) return undefined;
    throw error;
  }
}

/**
 * @param {string} path
 * @param {unknown} [json]
 * @param {RequestOptions} [options]
 */
export function post(path, json, options) {
  return request(path, { method: "POST", json, ...options });
}
