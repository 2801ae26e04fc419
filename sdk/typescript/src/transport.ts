// HTTP requests, with retries on other nodes, paging and event streams.

import {
  type ApiError,
  CertificateError,
  fromProblem,
  isTransient,
  NotFoundError,
  OutcomeUnknownError,
  outcomeUnknown,
  UnavailableError,
} from "./errors.ts";
import { parse, stringify } from "./json.ts";
import { Liveness } from "./liveness.ts";
import { proxyNote, runtimeFetch } from "./runtime.ts";
import { sleep } from "./time.ts";
import { certificateError } from "./tls.ts";

export const POLL_SECS = 20;
/** Event streams have a keep-alive every 15 s, and long polls return within POLL_SECS. */
export const POLL_TIMEOUT_MS = 45_000;
/** A file write is silent while it waits behind a run, which can take 300 s. */
const TIMEOUT_MS = 330_000;
/** The setup of a project or a template is silent until it ends, and the operator sets its limit. */
export const SETUP_TIMEOUT_MS = 3_600_000;
const PROBE_TIMEOUT_MS = 5000;
const PROBE_AFTER_MS = 1000;
const RETRY_MS = 15_000;
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 1000;
/** The share by which a pause may exceed the one that the server asks for. */
const JITTER_SHARE_MAX = 0.5;
/** Retrying does not resolve these within seconds. */
const LASTING_CODES = ["quota_exceeded", "older_member"];

export interface ConnectOptions {
  /** An API key or a token. */
  key?: string;
  /** The PEM text of the CAs to trust instead of the runtime's. These connections use no proxy. */
  ca?: string;
  /** How long to retry after a request's first failure. */
  retry_ms?: number;
  fetch?: typeof fetch;
}

/** A node that `local()` has started or joined. */
export interface LocalNode {
  /** Signs an admin's token. Throws if the node is gone. */
  token(subject: string): string;
  /** Releases the node. If it has no other client, waits until it has stopped. */
  close(): Promise<void>;
}

export type Query = Record<string, string | number | boolean | undefined>;

export interface RequestOptions {
  json?: unknown;
  body?: string | Uint8Array | Blob;
  query?: Query;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** The longest silence of the server. */
  timeoutMs?: number;
  /** Whether a request whose outcome is unknown may be sent again. The default is true. */
  repeatable?: boolean;
  /** Overrides the client's `retry_ms`. */
  retryMs?: number;
  /** Who sends the request to a local node. */
  subject?: "admin" | "approver";
}

/** What a request needs that does not go through `fetch`. */
export interface Endpoint {
  url: URL;
  key?: string;
  ca?: string;
}

export interface Reply {
  headers: Headers;
  chunks: AsyncIterable<Uint8Array<ArrayBuffer>>;
}

/** Sends requests to one node until it fails, and then to the next. */
export class Transport {
  readonly localNode: LocalNode | undefined;
  readonly #liveness: Liveness;
  readonly #urls: string[];
  readonly #options: ConnectOptions;
  #node = 0;
  #respondedAt = -Infinity;

  constructor(urls: string[], options: ConnectOptions, localNode?: LocalNode) {
    this.localNode = localNode;
    this.#liveness = new Liveness(urls, (url, signal) => this.#fetch(url, { signal }, PROBE_TIMEOUT_MS));
    this.#urls = urls;
    this.#options = options;
  }

  /** The node that gets the next request. */
  get url(): string {
    return this.#urls[this.#node];
  }

  #fetch(url: URL, init: RequestInit, timeoutMs: number): Promise<Response> {
    const { fetch, ca } = this.#options;
    return fetch ? fetch(url, init) : runtimeFetch(url, init, timeoutMs, ca);
  }

  /** Makes one attempt. The caller must iterate over the chunks, which releases the connection. */
  async open(method: string, path: string, options: RequestOptions = {}): Promise<Reply> {
    const nodeUrl = this.url;
    const url = new URL(nodeUrl + path);
    for (const [name, value] of Object.entries(options.query ?? {})) {
      if (value !== undefined) url.searchParams.set(name, String(value));
    }
    const headers = new Headers(options.headers);
    const key = this.localNode?.token(options.subject ?? "admin") ?? this.#options.key;
    if (key) headers.set("Authorization", `Bearer ${key}`);
    headers.set("Prefer", "model-reply");
    if (options.json !== undefined) headers.set("Content-Type", "application/json");
    const body = (options.json === undefined ? options.body : stringify(options.json)) as BodyInit | undefined;
    const silence = new AbortController();
    const signal = options.signal ? AbortSignal.any([silence.signal, options.signal]) : silence.signal;
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    // Abandoning any other request would leave its outcome unknown, although the node may recover.
    const canMove = this.#urls.length > 1 && options.repeatable !== false;

    const receive = async <T>(pending: Promise<T>): Promise<T> => {
      const timer = setTimeout(() => silence.abort(), timeoutMs);
      const stopWatching = canMove ? this.#liveness.watch(nodeUrl, () => silence.abort()) : undefined;
      try {
        return await pending;
      } catch (cause) {
        options.signal?.throwIfAborted();
        const rejection = certificateError(url, cause);
        if (rejection) throw rejection;
        const detail = `the connection to ${url.origin}${proxyNote(url)} ${silence.signal.aborted ? "is silent" : "failed"}`;
        throw method === "GET" ? new UnavailableError({ code: "unavailable", detail }, { cause }) : outcomeUnknown(detail, cause);
      } finally {
        clearTimeout(timer);
        stopWatching?.();
      }
    };

    async function* chunks(reader?: ReadableStreamDefaultReader<Uint8Array<ArrayBuffer>>): Reply["chunks"] {
      if (!reader) return;
      try {
        for (let next = await receive(reader.read()); !next.done; next = await receive(reader.read())) yield next.value;
      } finally {
        await reader.cancel().catch(() => {});
      }
    }

    const response = await receive(this.#fetch(url, { method, headers, body, signal }, timeoutMs));
    if (!response.ok) throw failure(url, response, await receive(response.text()));
    this.#respondedAt = performance.now();
    return { headers: response.headers, chunks: chunks(response.body?.getReader()) };
  }

  /** Retries an attempt that had no effect. If it is `repeatable`, also retries one whose outcome is unknown. */
  async retry<T>(attempt: () => Promise<T>, { repeatable = true, signal, retryMs }: RequestOptions): Promise<T> {
    let deadline: number | undefined;
    let doubt: ApiError | undefined;
    let outage: ApiError | undefined;
    const untrustedNodes = new Set<number>();
    for (let backoffMs = BACKOFF_MS_MIN; ; backoffMs = Math.min(backoffMs * 2, BACKOFF_MS_MAX)) {
      const node = this.#node;
      try {
        // `fetch` does not report whether a failed request was sent, so the only attempt must go to a live node.
        if (!repeatable && performance.now() - this.#respondedAt > PROBE_AFTER_MS) {
          await buffer(await this.open("GET", "/api/me", { signal, timeoutMs: PROBE_TIMEOUT_MS }));
        }
        return await attempt();
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.#node = (node + 1) % this.#urls.length;
        this.#respondedAt = -Infinity;
        deadline ??= performance.now() + (retryMs ?? this.#options.retry_ms ?? RETRY_MS);
        const askedMs = error.problem.retry_after_ms ?? 0;
        const pauseMs = Math.max((backoffMs * (1 + Math.random())) / 2, askedMs);
        const isFinal = LASTING_CODES.includes(error.code) || performance.now() + pauseMs > deadline;
        if (error instanceof OutcomeUnknownError) doubt = error;
        if (error instanceof CertificateError) untrustedNodes.add(node);
        else outage = error;
        if (untrustedNodes.size === this.#urls.length) throw doubt ?? error;
        // A later refusal does not prove that an earlier attempt had no effect.
        if (isFinal || (doubt && !repeatable)) throw doubt ?? outage ?? error;
        // Clients that were refused together must not return together.
        const jitterMs = askedMs * Math.random() * JITTER_SHARE_MAX;
        await sleep(Math.max(pauseMs, Math.min(pauseMs + jitterMs, deadline - performance.now())), signal);
      }
    }
  }

  /** Tries each node once, for a request that does not go through `fetch`. */
  async withEndpoint<T>(path: string, attempt: (endpoint: Endpoint) => Promise<T>): Promise<T> {
    for (let attemptsLeft = this.#urls.length - 1; ; attemptsLeft--) {
      const node = this.#node;
      try {
        const key = this.localNode?.token("admin") ?? this.#options.key;
        return await attempt({ url: new URL(this.url + path), key, ca: this.#options.ca });
      } catch (error) {
        if (!isTransient(error) || attemptsLeft === 0) throw error;
        this.#node = (node + 1) % this.#urls.length;
        this.#respondedAt = -Infinity;
      }
    }
  }

  request(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
    return this.retry(async () => buffer(await this.open(method, path, options)), options);
  }

  async get<T>(path: string, query?: Query, signal?: AbortSignal): Promise<T> {
    const response = await this.request("GET", path, { query, signal, timeoutMs: POLL_TIMEOUT_MS });
    return parse(await response.text());
  }

  async post<T>(path: string, json?: unknown, options?: RequestOptions): Promise<T> {
    const response = await this.request("POST", path, { json, ...options });
    return parse(await response.text());
  }

  /** Deletes a resource if it exists. A retry cannot tell whether it existed before the first attempt. */
  async delete(path: string, query?: Query): Promise<void> {
    try {
      await this.request("DELETE", path, { query });
    } catch (error) {
      if (!(error instanceof NotFoundError && error.code.endsWith("_not_found"))) throw error;
    }
  }

  async *pages<T>(path: string, field: string, filter: Query = {}, signal?: AbortSignal): AsyncGenerator<T> {
    for (let query = filter; ; ) {
      const page = await this.get<Record<string, T[]> & { next_cursor?: string }>(path, query, signal);
      yield* page[field];
      if (!page.next_cursor) return;
      query = { ...filter, cursor: page.next_cursor };
    }
  }
}

/** Yields the name and data of each event. The server writes the data as one line of JSON. */
export async function* events<Event extends { name: string; data: unknown }>(reply: Reply): AsyncGenerator<Event> {
  const decoder = new TextDecoder();
  let unfinished = "";
  let name = "";
  for await (const chunk of reply.chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    for (const line of lines) {
      if (line.startsWith("event:")) name = line.slice("event:".length).trim();
      if (line.startsWith("data:")) yield { name, data: parse(line.slice("data:".length)) } as Event;
    }
  }
}

export async function buffer(reply: Reply): Promise<Response> {
  const parts = [];
  for await (const chunk of reply.chunks) parts.push(chunk);
  return new Response(new Blob(parts), { headers: reply.headers });
}

export function failure(url: URL, response: Pick<Response, "status" | "headers">, text: string): ApiError {
  if (response.headers.get("Content-Type")?.startsWith("application/problem+json")) return fromProblem(JSON.parse(text));
  const detail = `${url}${proxyNote(url)} returned ${response.status}: ${text.slice(0, 200)}`;
  // A proxy's error does not say whether a node received the request.
  if (response.status >= 500) return outcomeUnknown(detail);
  const secs = response.headers.get("Retry-After") ?? "";
  const delay = /^\d+$/.test(secs) ? { retry_after_ms: 1000 * Number(secs) } : {};
  return fromProblem({ code: "http_error", status: response.status, detail, ...delay });
}
