// Reads server-sent events with `fetch`. `EventSource` cannot send an Authorization header.

import { ApiError, noResponse, retry, send, sleep } from "./api.js";
import { parseJson } from "./json.js";

/** The server sends a keep-alive comment every 15 seconds, so a longer silence means that the connection is dead. */
const SILENCE_MS_MAX = 40_000;
/** Between two polls, wait this many times as long as a poll took, up to the maximum. */
const POLL_PAUSE_FACTOR = 5;
const POLL_PAUSE_MS_MAX = 15_000;

/** Parses the `text/event-stream` format incrementally. */
export class EventParser {
  #pending = "";
  /** @type {{ name: string, id?: string, data: string[] }} */
  #event = { name: "message", data: [] };

  /**
   * Returns the events that this chunk completes.
   * @param {string} chunk
   */
  push(chunk) {
    const lines = chunk.split("\n");
    lines[0] = this.#pending + lines[0];
    this.#pending = lines.pop() ?? "";
    const events = [];
    for (const line of lines) {
      const [, field, value] = /^([^:\r]*):? ?([^\r]*)/.exec(line) ?? [];
      if (field === "data") this.#event.data.push(value);
      else if (field === "event") this.#event.name = value;
      else if (field === "id") this.#event.id = value;
      else if (line === "" || line === "\r") {
        if (this.#event.data.length) events.push({ ...this.#event, data: this.#event.data.join("\n") });
        this.#event = { name: "message", data: [] };
      }
    }
    return events;
  }
}

/**
 * Resolves once the tab is visible.
 * @param {AbortSignal} signal
 */
export async function untilVisible(signal) {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));
  }
}

/**
 * Calls `read` repeatedly while the tab is visible, until it returns "stop" or `signal` aborts.
 * @param {number} pauseMsMin
 * @param {AbortSignal} signal
 * @param {() => Promise<unknown>} read
 */
export async function poll(pauseMsMin, signal, read) {
  for (;;) {
    const startMs = performance.now();
    if ((await read()) === "stop") return;
    await sleep(Math.max(pauseMsMin, Math.min((performance.now() - startMs) * POLL_PAUSE_FACTOR, POLL_PAUSE_MS_MAX)), signal);
    await untilVisible(signal);
  }
}

/**
 * Passes each event to `onEvent` until the `end` event. After a lost connection, it resumes at the last event.
 *
 * A hidden tab disconnects, because a browser shares six HTTP/1.1 connections to a host among all its tabs.
 * @param {string} path
 * @param {{ query?: Query, signal: AbortSignal, onConnect?: () => void }} options
 * @param {(name: string, data: Json) => void} onEvent
 */
export function follow(path, { query, signal, onConnect }, onEvent) {
  /** @type {string | undefined} */
  let lastId;

  /**
   * Reads one connection. Returns true after the last event, and false if the tab was hidden.
   * @param {() => void} recovered
   */
  async function read(recovered) {
    const closer = new AbortController();
    const close = () => closer.abort();
    document.addEventListener("visibilitychange", close, { signal: closer.signal });
    /** @param {unknown} error */
    const interrupted = (error) => {
      signal.throwIfAborted();
      if (document.hidden) return undefined;
      throw error instanceof ApiError ? error : noResponse();
    };
    try {
      const headers = { Accept: "text/event-stream", ...(lastId && { "Last-Event-ID": lastId }) };
      const response = await send(path, { query, headers, signal: AbortSignal.any([signal, closer.signal]) }).catch(interrupted);
      if (!response?.body) return false;
      recovered();
      onConnect?.();
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      const parser = new EventParser();
      for (;;) {
        const watchdog = setTimeout(close, SILENCE_MS_MAX);
        const chunk = await reader.read().finally(() => clearTimeout(watchdog)).catch(interrupted);
        if (!chunk) return false;
        if (chunk.done) throw noResponse();
        for (const event of parser.push(chunk.value)) {
          const data = parseJson(event.data);
          if (event.name === "error" && data.detail) throw new ApiError(data, response.headers.get("X-Request-Id"));
          lastId = event.id ?? lastId;
          onEvent(event.name, data);
          if (event.name === "end") return true;
        }
      }
    } finally {
      close();
    }
  }

  return retry(async (recovered) => {
    do await untilVisible(signal);
    while (!(await read(recovered)));
  }, signal);
}

/**
 * Passes a page of a list to `onPage`, at first and after each change, until `signal` aborts.
 * @param {string} path
 * @param {{ query?: Query, signal: AbortSignal }} options
 * @param {(page: Json) => void} onPage
 */
export function followList(path, options, onPage) {
  return follow(path, options, (_name, page) => onPage(page));
}
