// One client's claim on a local node: a connection to the node's watchdog. sdk/DESIGN.md has the protocol.

import { createHmac } from "node:crypto";
import { closeSync, fstatSync, lstatSync, openSync, readSync } from "node:fs";
import { connect, type Socket } from "node:net";
import process from "node:process";
import type { LocalNode } from "../transport.ts";
import { firstLine, type Greeting, SOCKET_NAME } from "./protocol.ts";

const STOP_MS_MAX = 60_000;
const LOG_TAIL_BYTES = 2000;
const TOKEN_SECS = 10 * 365 * 86_400;

/** Keeps the node running until it is closed or its process ends. It does not keep the process running. */
export class Lease implements LocalNode {
  readonly url: string;
  readonly greeting: Greeting;
  readonly #socket: Socket;
  readonly #ended: Promise<void>;
  readonly #tokensExpireAt = Math.floor(Date.now() / 1000) + TOKEN_SECS;
  #endReason: string | undefined;

  /** Returns a lease on the node that serves a directory, if there is one. */
  static async join(directory: string): Promise<Lease | undefined> {
    const file = lstatSync(`${directory}/${SOCKET_NAME}`, { throwIfNoEntry: false });
    if (!file) return undefined;
    if (file.uid !== process.geteuid?.())
      throw new Error(`${directory} is in use by another user (${file.uid}); choose a different directory`);
    // The absolute path may be too long for a socket's address.
    const descriptor = openSync(directory, "r");
    const socket = connect(`/proc/self/fd/${descriptor}/${SOCKET_NAME}`);
    const line = await firstLine(socket).finally(() => closeSync(descriptor));
    if (line) return new Lease(socket, JSON.parse(line));
    socket.destroy();
    return undefined;
  }

  private constructor(socket: Socket, greeting: Greeting) {
    this.url = greeting.url;
    this.greeting = greeting;
    this.#socket = socket;
    const finishLog = followLog(greeting.log);
    this.#ended = new Promise<void>((resolve) => socket.on("end", resolve).on("close", () => resolve())).then(() => {
      const tail = finishLog();
      this.#endReason ??= `the local node has exited:\n${tail}`;
    });
    socket.unref();
  }

  token(subject: string): string {
    // Once the node has exited, any local user can listen on its port.
    if (this.#endReason) throw new Error(this.#endReason);
    const encode = (part: object) => btoa(JSON.stringify(part)).replaceAll("=", "").replaceAll("+", "-").replaceAll("/", "_");
    const message = `${encode({ alg: "HS256", typ: "JWT" })}.${encode({ sub: subject, role: "admin", exp: this.#tokensExpireAt })}`;
    return `${message}.${createHmac("sha256", this.greeting.secret).update(message).digest("base64url")}`;
  }

  async close(): Promise<void> {
    this.#endReason = "the client is closed";
    const timer = setTimeout(() => this.#socket.destroy(), STOP_MS_MAX);
    this.#socket.end();
    await this.#ended;
    clearTimeout(timer);
  }
}

/** Opens a node's log, which its watchdog will delete. The returned function closes it and returns its last lines. */
export function followLog(path: string): () => string {
  try {
    const descriptor = openSync(path, "r");
    return () => {
      const tail = new Uint8Array(LOG_TAIL_BYTES);
      const length = readSync(descriptor, tail, 0, tail.length, Math.max(0, fstatSync(descriptor).size - tail.length));
      closeSync(descriptor);
      return new TextDecoder().decode(tail.subarray(0, length)).trim();
    };
  } catch (error) {
    // The application that started the node may have its own /tmp.
    return () => `its log is not readable: ${error}`;
  }
}
