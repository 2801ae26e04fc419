// A command that runs on the node, controlled through blocking calls. The requests are `Request` in
// `crates/runs/src/run/commands/protocol.rs`.

const { COMMAND, ask } = require("internal:ask");
const activity = require("internal:commands/activity");
const { apply } = require("internal:commands/apply");
const { requireNoConflict } = require("internal:commands/conflicts");
const { currentVersion, describe, isCurrent } = require("internal:commands/describe");
const kept = require("internal:commands/kept");
const { withoutSecrets } = require("internal:commands/secrets");
const { cwd } = require("internal:cwd");
// Creates the standard directories.
require("internal:workspace");
const { root } = require("internal:workspace/paths");

/**
 * @typedef {object} CommandOptions
 * @property {string} file
 * @property {string[]} args
 * @property {string} [cwd]
 * @property {Record<string, string>} [env] added to the environment that the operator has configured
 * @property {"program" | "script" | "refresh"} [purpose] `Purpose` in `protocol.rs`
 *
 * @typedef {{ code: string, message: string }} CommandError
 * @typedef {{ code: number | null, signal: number | null, error: CommandError | undefined, isKept?: boolean }} CommandEnd
 * @typedef {{ output: boolean, drain: boolean }} Interest the events to wait for besides the end of the command
 */

/** Maximum size of one write to a command's standard input. */
const INPUT_CHUNK_BYTES = 2 ** 20;
/** More than the number of checkouts that a session uses at once. */
const CHECKOUTS_MAX = 8;

/**
 * The workspace version that each recently used checkout holds, by the token that the node issued for that state.
 * @type {Map<string, import("./describe").Version>}
 */
const checkouts = new Map();
let lastId = 0;

/** @param {object} request @param {Uint8Array | Uint8Array[]} [body] @param {boolean} isActivity */
const call = (request, body, isActivity = true) => {
  const answer = ask(COMMAND, request, body);
  if (answer.reply.error !== undefined) throw answer.reply.error;
  if (!isActivity) return answer;
  if (activity.lastRun !== host.shared[internal.RUN]) activity.changesBefore = currentVersion().changes;
  activity.lastRun = host.shared[internal.RUN];
  return answer;
};

/** @param {string} token @param {import("./describe").Version} version */
const remember = (token, version) => {
  checkouts.set(token, version);
  const [oldest] = checkouts.keys();
  if (checkouts.size > CHECKOUTS_MAX) checkouts.delete(oldest);
};

/** The end of a command that could not run or finish. @param {any} error @returns {CommandEnd} */
exports.failure = (error) => ({
  code: null,
  signal: null,
  error: { code: error?.code ?? "EIO", message: String(error?.message ?? error?.text ?? error) },
});

/** @param {Uint8Array} bytes */
exports.splitInput = (bytes) => {
  const chunks = [];
  for (let at = 0; at < bytes.length; at += INPUT_CHUNK_BYTES) chunks.push(bytes.subarray(at, at + INPUT_CHUNK_BYTES));
  return chunks;
};

/**
 * The options of the current `bash` run, if it has any. An older node rejects the request.
 * @returns {import("./shell").ScriptOptions | undefined}
 */
exports.scriptOptions = () => {
  const { reply } = ask(COMMAND, { script_options: {} });
  return (internal.primordials.ObjectHasOwn(reply, "options") && reply.options) || undefined;
};

/** Every method except `close` throws a `CommandError` on failure. */
exports.RemoteCommand = class {
  id = ++lastId;
  /** The workspace version that the command started with. */
  #version = currentVersion();
  #command;
  #purpose;
  /** Whether the checkout is that of the kept sandbox. */
  #isJoined = false;

  /** @param {CommandOptions} options */
  constructor({ file, args, cwd: directory = ".", env = {}, purpose = "program" }) {
    this.#purpose = purpose;
    /** @param {unknown} value */
    const text = (value) => String(value).toWellFormed();
    this.#command = {
      program: text(file),
      args: args.map(text),
      // The sandbox sets PWD to this text, so it must not contain `.` components.
      cwd: text(directory.startsWith("/") ? directory : `${cwd()}/${directory}`).replace(/\/\.?(?=\/|$)/g, "") || "/",
      env: Object.entries(env).map((variable) => variable.map(text)),
      // The node creates this link when it copies a project.
      project: root.entries.get(".project")?.target?.toWellFormed(),
    };
  }

  /**
   * Starts the command on the current files. Returns `undefined` if it must wait for other commands of the run, and
   * otherwise an object with an `end` if the program could not be started.
   * @param {boolean} isSync the code cannot let other commands finish first
   * @returns {{ end: CommandEnd | undefined } | undefined}
   */
  start(isSync) {
    const { id } = this;
    const purpose = this.#purpose;
    const isCommand = purpose !== "refresh";
    const tokens = { checkouts: [...checkouts.keys()], kept: [...kept.states.keys()] };
    const command = { ...this.#command, env: withoutSecrets(this.#command.args, this.#command.env) };
    const opened = call({ open: { id, command, is_sync: isSync, purpose, ...tokens } }, undefined, isCommand).reply;
    if (opened.is_busy) return undefined;
    this.#isJoined = opened.is_kept === true;
    if (purpose !== "program" && !opened.is_replay) {
      if (!this.#isJoined) kept.lose(opened, isCommand);
      if (!this.#isJoined && !isCommand) return { end: undefined };
      kept.options.persistsTmp = opened.persist_tmp === true;
    }
    const since = (this.#isJoined ? kept.states : checkouts).get(opened.checkout);
    checkouts.delete(opened.checkout);
    const { tree, body } = describe(opened.is_replay ? currentVersion() : since, opened.persist_tmp === true);
    this.#version = currentVersion();
    return { end: this.#finish(call({ start: { id, tree } }, body, isCommand).reply.end) };
  }

  /** Sends input. Call it only after the previous input has drained. @param {Uint8Array} bytes */
  write(bytes) {
    call({ write: { id: this.id } }, bytes);
  }

  endInput() {
    call({ end_input: { id: this.id } });
  }

  /** @param {number} signal */
  kill(signal) {
    call({ kill: { id: this.id, signal } });
  }

  /**
   * Collects the command's events. If it has ended, its file changes are applied.
   * @param {Interest} interest
   * @param {number | null} waitMs how long to wait for an event; `null` waits without a limit
   * @returns {{ output: [fd: number, bytes: Uint8Array][], isDrained: boolean, end: CommandEnd | undefined }}
   */
  poll(interest, waitMs) {
    const { reply, bytes } = call({ poll: { id: this.id, interest, wait_ms: waitMs } });
    let at = 0;
    /** @type {[number, Uint8Array][]} */
    const output = [];
    for (const [fd, length] of reply.output) {
      output.push([fd, bytes.subarray(at, at + length)]);
      at += length;
    }
    return { output, isDrained: reply.is_drained, end: this.#finish(reply.end) };
  }

  /** Kills the command if it is still running, and discards its changes. */
  close() {
    ask(COMMAND, { close: { id: this.id } });
  }

  /** @param {any} end @returns {CommandEnd | undefined} */
  #finish(end) {
    if (end === null) return undefined;
    const wasCurrent = isCurrent(this.#version);
    try {
      if (end.replaced !== undefined && !wasCurrent) requireNoConflict(end.changes.entries, end.replaced, this.#version);
      const isExact = end.changes === null || apply(end.changes);
      // If the workspace changed while the command ran, the checkout still lacks those changes.
      const version = wasCurrent ? currentVersion() : this.#version;
      if (end.processes !== undefined) kept.keep(end.processes, end.checkout, version);
      else if (isExact && end.checkout !== null) remember(end.checkout, version);
    } catch (error) {
      const failed = exports.failure(error);
      if (end.processes !== undefined) ask(COMMAND, { reject_kept_files: { cause: failed.error?.message } });
      this.#endKept({ lost: `their files could not be stored: ${failed.error?.message}` });
      return failed;
    }
    if (end.is_unreported === true) kept.postpone(end.notice);
    else if (end.processes === undefined) this.#endKept(end.code === null ? { lost: "a command could not start", ...end } : undefined);
    const isKept = this.#isJoined || end.processes !== undefined;
    return { code: end.code, signal: end.signal, error: end.failure ?? undefined, isKept };
  }

  /** @param {{ lost: string, notice?: string } | undefined} ending `undefined` if the processes had all exited, and their files were read */
  #endKept(ending) {
    if (this.#purpose === "program") return;
    if (ending === undefined) kept.forget();
    else kept.lose(ending, this.#purpose === "script");
  }
};
