// The messages between a client and a watchdog, which sdk/DESIGN.md describes. After a change, run scripts/embed-watchdog.mjs.

import type { Readable } from "node:stream";

export const PROTOCOL = 1;
export const SOCKET_NAME = "lib.sock";
export const START_MS_MAX = 120_000;

/** The line that a watchdog sends to each client. */
export interface Greeting {
  protocol: number;
  url: string;
  secret: string;
  log: string;
  /** What the clients of one node must agree on. */
  options: Record<string, string>;
}

export interface WatchdogConfig {
  command: string[];
  env: Record<string, string | undefined>;
  directory: string;
  scratch: string;
  greeting: Omit<Greeting, "url">;
}

/** Resolves to nothing if the stream fails, ends or stays silent for `START_MS_MAX`. Later data is discarded. */
export function firstLine(stream: Readable): Promise<string | undefined> {
  return new Promise((resolve) => {
    const timer = setTimeout(finish, START_MS_MAX);
    let text = "";
    function finish(): void {
      clearTimeout(timer);
      stream.off("data", append);
      resolve(/^([^\n]*)\n/.exec(text)?.[1]);
    }
    function append(chunk: string): void {
      text += chunk;
      if (chunk.includes("\n")) finish();
    }
    stream.setEncoding("utf8").on("data", append).on("end", finish).on("error", finish);
  });
}
