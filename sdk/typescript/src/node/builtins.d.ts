// The parts of Node.js that this directory uses, so that the package builds with only the compiler.

declare module "node:events" {
  class EventEmitter {
    on(event: string, listener: (...values: never[]) => void): this;
    off(event: string, listener: (value: never) => void): this;
  }
}

declare module "node:stream" {
  import { EventEmitter } from "node:events";
  class Readable extends EventEmitter {
    static toWeb(stream: Readable): unknown;
    setEncoding(encoding: "utf8"): this;
    resume(): this;
    destroy(): void;
  }
  interface Writable extends EventEmitter {
    write(data: string | Uint8Array, done?: (error: unknown) => void): boolean;
    end(data?: Uint8Array): void;
    destroy(): void;
  }
}

declare module "node:net" {
  import type { EventEmitter } from "node:events";
  import type { Readable, Writable } from "node:stream";
  interface Socket extends Readable, Writable {
    readonly readableEnded: boolean;
    readonly writableEnded: boolean;
    [Symbol.asyncIterator](): AsyncIterator<Uint8Array>;
    pause(): void;
    resetAndDestroy(): void;
    setNoDelay(isOn: boolean): void;
    unref(): void;
    unshift(data: Uint8Array): void;
  }
  interface Server extends EventEmitter {
    maxConnections: number;
    address(): { port: number };
    listen(address: string | { host: string; port: number }, ready: () => void): void;
    close(): void;
  }
  function connect(path: string): Socket;
  function createServer(options: { allowHalfOpen: boolean; noDelay?: boolean }): Server;
}

declare module "node:http" {
  import type { Readable, Writable } from "node:stream";
  class Agent {
    constructor(options: { keepAlive: boolean; timeout?: number; proxyEnv?: object });
  }
  interface IncomingMessage extends Readable {
    statusCode?: number;
    headers: object;
  }
  function request(url: URL, options: object, onResponse: (response: IncomingMessage) => void): Writable;
}

declare module "node:https" {
  export { Agent, request } from "node:http";
}

declare module "node:child_process" {
  import type { EventEmitter } from "node:events";
  import type { Readable, Writable } from "node:stream";
  interface ChildProcess extends EventEmitter {
    stdin: Writable | null;
    stdout: Readable | null;
    kill(signal: string): void;
    unref(): void;
  }
  function spawn(program: string, args: string[], options: { detached?: boolean; env: object; stdio: (string | number)[] }): ChildProcess;
  function spawnSync(
    program: string,
    args: string[],
    options: { env: object; encoding: "utf8" },
  ): { status: number | null; stdout: string; stderr: string; error?: Error };
}

declare module "node:process" {
  const process: import("node:events").EventEmitter & {
    arch: string;
    argv: string[];
    env: Record<string, string | undefined>;
    execPath: string;
    platform: string;
    stdin: import("node:stream").Readable;
    versions: { bun?: string };
    chdir(path: string): void;
    exit(): never;
    getBuiltinModule?(name: "node:sea"): { isSea(): boolean } | undefined;
    geteuid?(): number;
    umask(mask: number): void;
  };
  export default process;
}

declare module "node:crypto" {
  interface Hash {
    update(data: string | Uint8Array): this;
    digest(encoding: "hex" | "base64url"): string;
  }
  function createHash(algorithm: string): Hash;
  function createHmac(algorithm: string, key: string): Hash;
  function randomBytes(length: number): { toString(encoding: "hex" | "base64"): string };
}

declare module "node:fs" {
  function closeSync(descriptor: number): void;
  function existsSync(path: string): boolean;
  function fstatSync(descriptor: number): { size: number };
  function lstatSync(path: string, options: { throwIfNoEntry: false }): { uid: number } | undefined;
  function mkdtempSync(prefix: string): string;
  function openSync(path: string, flags: string, mode?: number): number;
  function readFileSync(path: string): Uint8Array;
  function readFileSync(path: string, encoding: "utf8"): string;
  function readSync(descriptor: number, buffer: Uint8Array, offset: number, length: number, position: number): number;
  function realpathSync(path: string): string;
  function rmSync(path: string, options: { recursive?: boolean; force: boolean; maxRetries?: number }): void;
  function statSync(path: string): { mode: number; size: number; isFile(): boolean };
  function writeFileSync(path: string, data: string): void;
}

declare module "node:os" {
  function tmpdir(): string;
}

declare module "node:path" {
  function dirname(path: string): string;
  function resolve(...paths: string[]): string;
}

declare module "node:url" {
  function fileURLToPath(url: string): string;
}
