// `exec` and `execFile`, which collect a command's output for a callback or a promise.

const { Buffer } = require("node:buffer");
const { spawn } = require("internal:child_process/child");
const { maxBufferOf, requireCommands, splitArguments, textEncoding, withShell } = require("internal:child_process/options");
const { codes } = require("internal:errors");
const { customPromisify } = require("internal:util");
const { validateFunction, validateString } = require("internal:validators");

/** @typedef {(error: Error | null, stdout: string | Buffer, stderr: string | Buffer) => void} Callback */

/**
 * Collects a stream's output, up to a limit.
 * @param {import("./options").Stream} stream
 * @param {{ maxBuffer: number, encoding: string | undefined }} limits
 * @param {() => void} onOverflow
 * @returns {() => string | Buffer} returns the output so far
 */
const collect = (stream, { maxBuffer, encoding }, onOverflow) => {
  /** @type {Uint8Array[]} */
  const chunks = [];
  let length = 0;
  // As in Node, other listeners of the stream also receive text.
  if (encoding !== undefined) stream.setEncoding(encoding);
  stream.on("data", (/** @type {string | Uint8Array} */ chunk) => {
    const bytes = typeof chunk === "string" ? Buffer.from(chunk, stream.readableEncoding) : chunk;
    if (length < maxBuffer) chunks.push(bytes.subarray(0, Math.min(bytes.length, maxBuffer - length)));
    length += bytes.length;
    if (length > maxBuffer) onOverflow();
  });
  return () => (stream.readableEncoding ? Buffer.concat(chunks).toString(stream.readableEncoding) : Buffer.concat(chunks));
};

/**
 * Removes the callback, which follows the last given parameter.
 * @param {any[]} parameters
 * @param {number} last the callback's position if all parameters are given
 * @returns {[parameters: any[], callback: Callback | undefined]}
 */
const splitCallback = (parameters, last) => {
  const at = parameters.findIndex((parameter) => typeof parameter === "function");
  if (at !== -1) return [parameters.slice(0, at), parameters[at]];
  if ((parameters[last] ?? undefined) !== undefined) validateFunction(parameters[last], "callback");
  return [parameters, undefined];
};

/** @param {string} file @param {...unknown} parameters `args`, `options` and `callback`, each optional */
function execFile(file, ...parameters) {
  requireCommands("execFile");
  const [given, callback] = splitCallback(parameters, 2);
  const [args, options] = splitArguments(given[0], given[1]);
  const limits = { maxBuffer: maxBufferOf(options), encoding: textEncoding("encoding" in options ? options.encoding : "utf8") };
  const child = spawn(file, args, { ...options, stdio: "pipe" });
  const cmd = [file, ...args].join(" ");
  /** @type {Error | undefined} */
  let failure;
  const [stdout, stderr] = ["stdout", "stderr"].map((name) =>
    collect(child[name], limits, () => {
      if (failure !== undefined) return;
      failure = Object.assign(new RangeError(`${name} maxBuffer length exceeded`), { code: "ERR_CHILD_PROCESS_STDIO_MAXBUFFER" });
      child.kill(options.killSignal ?? "SIGTERM");
    }),
  );
  child.on("error", (/** @type {Error} */ error) => {
    failure ??= error;
  });
  child.once("close", (/** @type {number | null} */ code, /** @type {string | null} */ signal) => {
    if (failure === undefined && code !== 0) {
      failure = Object.assign(new Error(`Command failed: ${cmd}\n${stderr()}`), { code, killed: child.killed, signal });
    }
    callback?.(failure === undefined ? null : Object.assign(failure, { cmd }), stdout(), stderr());
  });
  return child;
}

/** @param {string} command @param {...unknown} parameters `options` and `callback`, each optional */
function exec(command, ...parameters) {
  requireCommands("exec");
  validateString(command, "command");
  if (command === "") throw new codes.ERR_INVALID_ARG_VALUE("command", command, "cannot be empty");
  const [[options], callback] = splitCallback(parameters, 1);
  return execFile(command, withShell(options), callback);
}

for (const original of [exec, execFile]) {
  /** The promise has the process as `child`, and its error has the output. @param {string} first @param {...unknown} parameters */
  const promisified = (first, ...parameters) => {
    const { promise, resolve, reject } = Promise.withResolvers();
    /** @type {Callback} */
    const settle = (error, stdout, stderr) => {
      if (error === null) resolve({ stdout, stderr });
      else reject(Object.assign(error, { stdout, stderr }));
    };
    return Object.assign(promise, { child: original(first, ...parameters, settle) });
  };
  Object.defineProperty(original, customPromisify, { value: promisified });
}

module.exports = { exec, execFile };
