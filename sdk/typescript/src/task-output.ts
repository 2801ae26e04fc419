// Forwards a task's console output while the task runs.

import { segment } from "./encoding.ts";
import { ApiError } from "./errors.ts";
import { OUTPUT_PAGE_BYTES } from "./tasks.ts";
import { sleep } from "./time.ts";
import type { Transport } from "./transport.ts";

const POLL_MS_MIN = 50;
const POLL_MS_MAX = 400;
/** A carriage return ends a state of a progress bar, unless a newline follows it. */
const LINE_END = /\n|(?<=[^\n]\r)(?=[^\n])/;

interface Page {
  data: string;
  next_byte_offset: number;
  total_bytes: number;
  has_more: boolean;
}

/** Reads a task's log, and passes each line on once. */
export class OutputReader {
  readonly #transport: Transport;
  readonly #path: string;
  readonly #onLine: (text: string) => unknown;
  #offset = 0;
  #unfinishedLine = "";

  constructor(transport: Transport, taskId: string, onLine: (text: string) => unknown) {
    this.#transport = transport;
    this.#path = `/api/tasks/${segment(taskId)}/log`;
    this.#onLine = onLine;
  }

  /** Skips the output so far. */
  async skip(): Promise<void> {
    this.#offset = (await this.#page(1))?.total_bytes ?? 0;
  }

  /** Forwards output until `end` aborts, and then forwards the rest. `signal` stops it at once. */
  async follow(end: AbortSignal, signal: AbortSignal): Promise<void> {
    for (let pauseMs = POLL_MS_MIN, isLast = false; !isLast; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      await sleep(pauseMs, end);
      isLast = end.aborted;
      while (await this.#forwardPage(signal));
    }
    if (this.#unfinishedLine) await this.#onLine(this.#unfinishedLine);
  }

  /** Returns whether another page is ready. */
  async #forwardPage(signal: AbortSignal): Promise<boolean> {
    const page = await this.#page(OUTPUT_PAGE_BYTES, signal);
    if (!page || page.next_byte_offset <= this.#offset) return false;
    this.#offset = page.next_byte_offset;
    const lines = (this.#unfinishedLine + page.data).split(LINE_END);
    this.#unfinishedLine = lines.pop() ?? "";
    for (const line of lines) await this.#onLine(line);
    return page.has_more;
  }

  async #page(byte_limit: number, signal?: AbortSignal): Promise<Page | undefined> {
    try {
      return await this.#transport.get(this.#path, { byte_offset: this.#offset, byte_limit }, signal);
    } catch (error) {
      // A task has no log before it starts or while it moves. Its reply has the output in any case.
      if (error instanceof ApiError) return undefined;
      throw error;
    }
  }
}
