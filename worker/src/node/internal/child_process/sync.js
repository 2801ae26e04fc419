// `spawnSync`, `execFileSync` and `execSync`.

const { Buffer } = require("node:buffer");
const {
  invocationOf,
  maxBufferOf,
  requireCommands,
  signalName,
  splitArguments,
  textEncoding,
  withShell,
} = require("internal:child_process/options");
const { nextPid, readFrom, spawnError, writeTo } = require("internal:child_process/system");
const { codes } = require("internal:errors");
const { validateString } = require("internal:validators");

/**
 * @param {unknown} input the `input` option, which overrides `source`
 * @param {string | undefined} encoding
 * @param {any} source the first entry of `stdio`
 * @returns {Uint8Array | undefined}
 */
const inputOf = (input, encoding, source) => {
  if (typeof input === "string") return Buffer.from(input, encoding);
  if (ArrayBuffer.isView(input)) return new Uint8Array(input.buffer, input.byteOffset, input.byteLength);
  if (input) throw new codes.ERR_INVALID_ARG_TYPE("options.input", ["Buffer", "TypedArray", "DataView", "string"], input);
  if (typeof source === "string") return undefined;
  const fd = typeof source === "number" ? source : source.fd;
  // A stream without a file descriptor cannot be read synchronously.
  if (typeof fd !== "number") throw new codes.ERR_INVALID_ARG_VALUE("stdio", source);
  return readFrom(fd);
};

/** @param {string} file @param {string[] | object} [args] @param {object} [options] */
function spawnSync(file, args, options) {
  requireCommands("spawnSync");
  const [list, given] = splitArguments(args, options);
  const invocation = invocationOf(file, list, given);
  const { stdio, timeout, killSignal, cwd, env } = invocation;
  const encoding = textEncoding(given.encoding);
  const input = inputOf(given.input, encoding, stdio[0]);
  /** @type {Uint8Array[][]} */
  const chunks = [[], [], []];
  let spaceBytes = maxBufferOf(given);
  /** @param {number} fd @param {Uint8Array} bytes */
  const onOutput = (fd, bytes) => {
    if (stdio[fd] !== "pipe") {
      if (stdio[fd] !== "ignore") writeTo(stdio[fd], Buffer.from(bytes));
    } else if (spaceBytes >= 0) {
      chunks[fd].push(Buffer.from(bytes));
      spaceBytes -= bytes.length;
    }
    return spaceBytes >= 0;
  };
  const command = { file: invocation.file, args: invocation.args, cwd, env, input, timeoutMs: timeout, killSignal };
  const end = require("internal:commands/command").runCommandSync(command, onOutput);

  const stopped = spaceBytes < 0 ? "ENOBUFS" : end.timedOut && "ETIMEDOUT";
  const cause = end.error ?? (stopped ? { code: stopped } : undefined);
  const error = cause === undefined ? {} : { error: spawnError(cause, "spawnSync", invocation) };
  if (cause?.code === "ENOENT" || cause?.code === "EACCES") {
    return { ...error, status: null, signal: null, output: null, pid: 0, stdout: null, stderr: null };
  }
  const output = chunks.map((parts, fd) => {
    if (fd === 0 || stdio[fd] !== "pipe") return null;
    return encoding === undefined ? Buffer.concat(parts) : Buffer.concat(parts).toString(encoding);
  });
  const signal = signalName(end.signal);
  return { ...error, status: end.code, signal, output, pid: nextPid(), stdout: output[1], stderr: output[2] };
}

/** @param {string} file @param {string[] | object} [args] @param {object} [options] @returns {string | Buffer | null} */
function execFileSync(file, args, options) {
  requireCommands("execFileSync");
  const [list, given] = splitArguments(args, options);
  const result = spawnSync(file, list, given);
  const hasStderr = result.stderr?.length > 0;
  if (hasStderr && !given.stdio) writeTo(2, result.stderr);
  if (result.error === undefined && result.status === 0) return result.stdout;
  const message = `Command failed: ${[file, ...list].join(" ")}${hasStderr ? `\n${result.stderr}` : ""}`;
  const { error = new Error(message), ...details } = result;
  throw Object.assign(error, details);
}

/** @param {string} command @param {object} [options] @returns {string | Buffer | null} */
function execSync(command, options) {
  requireCommands("execSync");
  validateString(command, "command");
  return execFileSync(command, withShell(options));
}

module.exports = { execFileSync, execSync, spawnSync };
