// Validates the arguments of `node:child_process`, and converts them to a command for the sandbox.

const { codes, unavailable } = require("internal:errors");
const { signals } = require("internal:os_constants");
const { validateAbortSignal, validateObject, validateString } = require("internal:validators");

/**
 * @typedef {any} Stream a stream of `node:stream`, which has no type declarations here
 *
 * Where a standard stream leads: to the caller, nowhere, to a file descriptor or to a stream.
 * @typedef {"pipe" | "ignore" | number | Stream} Stdio
 *
 * @typedef {object} Invocation
 * @property {string} file
 * @property {string[]} args the arguments after the program's name
 * @property {string | undefined} cwd
 * @property {Record<string, string>} env
 * @property {Stdio[]} stdio standard input, output and error
 * @property {number} timeout in milliseconds; 0 means none
 * @property {number} killSignal
 * @property {AbortSignal | undefined} signal
 */

const MAX_BUFFER_BYTES = 2 ** 20;
const DISABLED =
  "this server does not run commands. Its operator can enable them with --allow-commands. " +
  'To run a project\'s tests without them, call require("node:test").run(), or run({ files }) for some of them';

/** Throws unless the node runs commands. @param {string} name the public function */
exports.requireCommands = (name) => {
  if (internal.features().commands === undefined) throw require("internal:unavailable").refused(`child_process.${name}`, DISABLED);
};

/** @param {any} value @param {string} name @returns {string} */
const checkedText = (value, name) => {
  validateString(value, name);
  if (value.includes("\0")) throw new codes.ERR_INVALID_ARG_VALUE(name, value, "must be a string without null bytes");
  return value;
};

/** @param {unknown} signal a name or a number @returns {number} */
const signalNumber = (signal) => {
  if (typeof signal === "number" && Object.values(signals).includes(signal)) return signal;
  const number = typeof signal === "string" ? signals[signal.toUpperCase()] : undefined;
  if (typeof number !== "number") throw new codes.ERR_UNKNOWN_SIGNAL(String(signal));
  return number;
};
exports.signalNumber = signalNumber;

/** @param {number | null} number @returns {string | null} */
exports.signalName = (number) => Object.keys(signals).find((name) => signals[name] === number) ?? null;

/** @param {{ maxBuffer?: unknown }} options @returns {number} */
exports.maxBufferOf = ({ maxBuffer }) => {
  if (maxBuffer === undefined || maxBuffer === null) return MAX_BUFFER_BYTES;
  if (typeof maxBuffer === "number" && maxBuffer >= 0) return maxBuffer;
  throw new codes.ERR_OUT_OF_RANGE("options.maxBuffer", "a positive number", maxBuffer);
};

/** Returns the encoding for output, or `undefined` for buffers. @param {unknown} encoding */
exports.textEncoding = (encoding) => (require("node:buffer").Buffer.isEncoding(encoding) ? encoding : undefined);

/**
 * Resolves the optional `args` and `options` parameters.
 * @param {unknown} args
 * @param {unknown} options
 * @returns {[args: unknown[], options: Record<string, any>]}
 */
exports.splitArguments = (args, options) => {
  const hasList = Array.isArray(args) || args === undefined || args === null;
  if (!hasList && typeof args !== "object") throw new codes.ERR_INVALID_ARG_TYPE("args", "object", args);
  const given = (hasList ? options : args) ?? {};
  validateObject(given, "options");
  return [hasList ? (args ?? []) : [], given];
};

/** The options of `exec` and `execSync`, which always use a shell. @param {Record<string, any> | undefined} options */
exports.withShell = (options) => ({ ...options, shell: typeof options?.shell === "string" ? options.shell : true });

/** @param {any} entry @param {number} fd @returns {Stdio} */
const stdioEntry = (entry, fd) => {
  if (entry === undefined || entry === null || entry === "pipe" || entry === "overlapped") return "pipe";
  if (entry === "inherit") return fd;
  if (entry === "ignore" || (Number.isInteger(entry) && entry >= 0)) return entry;
  if (typeof entry[fd === 0 ? "pipe" : "write"] === "function") return entry;
  throw new codes.ERR_INVALID_ARG_VALUE("stdio", entry);
};

/** @param {unknown} stdio @returns {Stdio[]} */
const stdioOf = (stdio) => {
  const entries = typeof stdio === "string" ? [stdio, stdio, stdio] : (stdio ?? []);
  if (!Array.isArray(entries)) throw new codes.ERR_INVALID_ARG_VALUE("stdio", stdio);
  if (entries.includes("ipc") || entries.slice(3).some((entry) => (entry ?? "ignore") !== "ignore")) {
    throw unavailable("An IPC channel or a fourth stream of a child process", "use its standard streams or a file");
  }
  return [0, 1, 2].map((fd) => stdioEntry(entries[fd], fd));
};

/** @param {Record<string, unknown>} env @returns {Record<string, string>} */
const environmentOf = (env) => {
  /** @type {Record<string, string>} */
  const variables = Object.create(null);
  // Node includes inherited properties.
  for (const name in env) {
    const label = `options.env['${name}']`;
    if (env[name] !== undefined) variables[checkedText(name, label)] = checkedText(`${env[name]}`, label);
  }
  return variables;
};

/** @param {unknown} cwd @returns {string | undefined} */
const directoryOf = (cwd) => {
  if (cwd === undefined || cwd === null || cwd === "") return undefined;
  return checkedText(cwd instanceof URL ? require("node:url").fileURLToPath(cwd) : cwd, "options.cwd");
};

/** @param {any} timeout @returns {number} */
const timeoutOf = (timeout) => {
  if (timeout === undefined || timeout === null) return 0;
  if (Number.isInteger(timeout) && timeout >= 0) return timeout;
  throw new codes.ERR_OUT_OF_RANGE("timeout", "an unsigned integer", timeout);
};

/** @param {string[]} words @param {unknown} shell @returns {string[]} the program and its arguments */
const commandLine = (words, shell) => {
  if (!["undefined", "boolean", "string"].includes(typeof (shell ?? undefined))) {
    throw new codes.ERR_INVALID_ARG_TYPE("options.shell", ["boolean", "string"], shell);
  }
  if (!shell) return words;
  return [shell === true ? "/bin/sh" : checkedText(shell, "options.shell"), "-c", words.join(" ")];
};

/**
 * @param {any} file
 * @param {unknown[]} args
 * @param {Record<string, any>} options
 * @returns {Invocation}
 */
exports.invocationOf = (file, args, options) => {
  if (checkedText(file, "file") === "") throw new codes.ERR_INVALID_ARG_VALUE("file", file, "cannot be empty");
  for (const name of ["uid", "gid", "argv0"]) {
    if ((options[name] ?? undefined) !== undefined) throw unavailable(`The option ${name} of a child process`);
  }
  validateAbortSignal(options.signal, "options.signal");
  const process = require("node:process");
  // `process.execPath` names no real file, but code uses it to start Node.js.
  const words = [file === process.execPath ? "node" : file, ...args.map((it, at) => checkedText(`${it}`, `args[${at}]`))];
  const [program, ...rest] = commandLine(words, options.shell);
  return {
    file: program,
    args: rest,
    cwd: directoryOf(options.cwd),
    env: environmentOf(options.env ?? process.env),
    stdio: stdioOf(options.stdio),
    timeout: timeoutOf(options.timeout),
    killSignal: signalNumber(options.killSignal ?? "SIGTERM"),
    signal: options.signal,
  };
};
