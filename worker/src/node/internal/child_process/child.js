// `ChildProcess` and `spawn`.

const { Buffer } = require("node:buffer");
/** @type {new () => { emit(name: string, ...values: unknown[]): boolean }} */
const EventEmitter = require("node:events");
const asyncContext = require("internal:async_context");
const { invocationOf, requireCommands, signalName, signalNumber, splitArguments } = require("internal:child_process/options");
const { nextPid, readFrom, spawnError, writeTo } = require("internal:child_process/system");
const { AbortError } = require("internal:errors");
const { nextTick } = require("internal:ticks");
const { Readable, Writable } = require("node:stream");

/**
 * @typedef {import("../commands/remote").CommandEnd} CommandEnd
 * @typedef {import("./options").Invocation} Invocation
 * @typedef {import("./options").Stdio} Stdio
 * @typedef {import("./options").Stream} Stream
 */

/** Unread output that pauses the command. A pause stops both streams, so the buffer is larger than a pipe's. */
const OUTPUT_BUFFER_BYTES = 2 ** 20;

/** @type {(child: ChildProcess, invocation: Invocation) => void} */
let start;

class ChildProcess extends EventEmitter {
  connected = false;
  /** @type {string | null} */
  signalCode = null;
  /** @type {number | null} */
  exitCode = null;
  killed = false;
  /** @type {string | null} */
  spawnfile = null;
  /** @type {string[]} */
  spawnargs = [];
  /** @type {number | undefined} */
  pid = undefined;
  /** @type {Stream | null} */
  stdin = null;
  /** @type {Stream | null} */
  stdout = null;
  /** @type {Stream | null} */
  stderr = null;
  /** @type {(Stream | null)[]} */
  stdio = [];
  /** The running command, or `undefined` before its start and after its end. @type {any} */
  #command;
  #hasSpawned = false;
  /** The output streams whose buffers are full. @type {Set<Stream>} */
  #full = new Set();
  /** The `close` event waits for the exit and for each output pipe. */
  #pendingCloses = 1;
  /** @type {(() => void)[]} */
  #cleanups = [];

  static {
    start = (child, invocation) => child.#start(invocation);
  }

  /** Starts a program. The first entry of `args` is its name. @param {{ file: string, args?: string[] }} options */
  spawn(options) {
    requireCommands("spawn");
    this.#start(invocationOf(options?.file, options?.args?.slice(1) ?? [], options));
  }

  /** @param {string | number} [signal] @returns {boolean} whether the process was still running */
  kill(signal = "SIGTERM") {
    const number = signal === 0 ? 0 : signalNumber(signal);
    if (this.#command === undefined) return false;
    if (number !== 0) {
      this.killed = true;
      this.#command.kill(number);
    }
    return true;
  }

  ref() {
    this.#command?.ref();
  }

  unref() {
    this.#command?.unref();
  }

  [Symbol.dispose]() {
    if (!this.killed) this.kill();
  }

  /** @param {Invocation} invocation */
  #start(invocation) {
    const { file, args, cwd, env, stdio } = invocation;
    const input = typeof stdio[0] === "number" ? readFrom(stdio[0]) : undefined;
    const context = asyncContext.get();
    /** @type {(method: Function) => (...values: unknown[]) => void} */
    const inContext = (method) => internal.keepOrigin((...values) => asyncContext.callIn(context, method, this, values));
    /** @type {(fd: number, bytes: Uint8Array) => void} */
    const onOutput = (fd, bytes) => this.#onOutput(this.stdio[fd], stdio[fd], bytes);
    this.#command = require("internal:commands/command").startCommand(
      { file, args, cwd, env },
      {
        onSpawn: inContext(this.#onSpawn),
        onOutput: inContext(onOutput),
        onExit: inContext((/** @type {CommandEnd} */ end) => this.#onExit(end, invocation)),
      },
    );
    this.pid = nextPid();
    this.spawnfile = file;
    this.spawnargs = [file, ...args];
    this.stdio = stdio.map((entry, fd) => (fd === 0 ? this.#connectInput(entry, input) : this.#connectOutput(entry)));
    [this.stdin, this.stdout, this.stderr] = this.stdio;
    this.#killWhenDue(invocation);
  }

  /** @param {Stdio} source @param {Uint8Array | undefined} input @returns {Stream | null} */
  #connectInput(source, input) {
    const stream = new Writable({
      /** @type {(chunk: Uint8Array, encoding: string, callback: () => void) => void} */
      write: (chunk, _encoding, callback) => (this.#command ? this.#command.write(chunk, () => callback()) : callback()),
      final: (/** @type {() => void} */ callback) => {
        this.#command?.endInput();
        callback();
      },
    });
    this.#cleanups.push(() => stream.destroy());
    stream.once("close", () => stream.writableFinished || this.#command?.endInput());
    if (source === "pipe") return stream;
    if (typeof source === "object") source.pipe(stream);
    else stream.end(input);
    return null;
  }

  /** @param {Stdio} target @returns {Stream | null} */
  #connectOutput(target) {
    if (target !== "pipe") return null;
    const release = () => {
      if (this.#full.delete(stream) && this.#full.size === 0) this.#command?.resume();
    };
    const stream = new Readable({ highWaterMark: OUTPUT_BUFFER_BYTES, read: release });
    this.#pendingCloses++;
    stream.once("close", () => {
      release();
      this.#countClose();
    });
    return stream;
  }

  /** @param {Invocation} invocation */
  #killWhenDue({ timeout, killSignal, signal }) {
    if (timeout > 0) {
      const timer = setTimeout(() => this.kill(killSignal), timeout);
      this.#cleanups.push(() => clearTimeout(timer));
    }
    if (signal === undefined) return;
    const abort = () => {
      if (this.kill(killSignal)) this.emit("error", new AbortError(undefined, { cause: signal.reason }));
    };
    if (signal.aborted) nextTick(abort);
    signal.addEventListener("abort", abort, { once: true });
    this.#cleanups.push(() => signal.removeEventListener("abort", abort));
  }

  #onSpawn() {
    this.#hasSpawned = true;
    this.emit("spawn");
  }

  /** @param {Stream | null} pipe @param {Stdio} target @param {Uint8Array} bytes */
  #onOutput(pipe, target, bytes) {
    if (target === "ignore" || pipe?.destroyed) return;
    const chunk = Buffer.from(bytes);
    if (pipe === null) return writeTo(target, chunk);
    if (pipe.push(chunk) || pipe.destroyed) return;
    this.#full.add(pipe);
    this.#command?.pause();
  }

  /** @param {CommandEnd} end @param {Invocation} invocation */
  #onExit({ code, signal, error: cause }, invocation) {
    const error = cause === undefined ? undefined : spawnError(cause, "spawn", invocation);
    const hasFailedToStart = error !== undefined && !this.#hasSpawned;
    this.#command = undefined;
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    if (hasFailedToStart) {
      this.pid = undefined;
      this.exitCode = error.errno ?? -1;
    } else {
      this.exitCode = code;
      this.signalCode = code === null ? (signalName(signal) ?? "SIGKILL") : null;
    }
    // Scheduled first, so that the streams also close if a listener throws.
    nextTick(() => this.#closeOutput());
    if (error !== undefined) this.emit("error", error);
    if (!hasFailedToStart) this.emit("exit", this.exitCode, this.signalCode);
  }

  #closeOutput() {
    for (const stream of [this.stdout, this.stderr]) {
      stream?.push(null);
      // A stream that nothing reads would never close.
      if (stream?.readableFlowing === null) stream.resume();
    }
    this.#countClose();
  }

  #countClose() {
    if (--this.#pendingCloses === 0) this.emit("close", this.exitCode, this.signalCode);
  }
}

/** @param {string} file @param {string[] | object} [args] @param {object} [options] @returns {ChildProcess} */
function spawn(file, args, options) {
  requireCommands("spawn");
  const invocation = invocationOf(file, ...splitArguments(args, options));
  const child = new ChildProcess();
  start(child, invocation);
  return child;
}

module.exports = { ChildProcess, spawn };
