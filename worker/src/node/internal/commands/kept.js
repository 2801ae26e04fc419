// What the heap knows about the session's kept processes. They live on one node, so after a fork or a failover only
// this record is left, and it names them in the warning.

const moves = require("internal:workspace/moves");

const { shared } = host;

/** @typedef {import("./describe").Version} Version */
/** @typedef {{ pid: number, name: string, ports: number[] }} KeptProcess */

const UNKNOWN_CAUSE = "processes do not survive a fork, an export, a reset, a restart or a move to another node";

/** The names of the processes, until a `bash` run has reported their loss. @type {string[] | undefined} */
let names;
/** Why they were lost, if another run has found that out. @type {string | undefined} */
let knownCause;
/**
 * The workspace versions that the sandbox's files may correspond to, by the node's token. There are two after a run
 * has published changes, because the node writes those only once the run is committed.
 * @type {Map<string, Version>}
 */
const states = new Map();
exports.states = states;
/** Whether the sandbox has `/tmp` and the home directory as files of the session. */
exports.options = { persistsTmp: false };

/**
 * Records that the sandbox continues.
 * @param {KeptProcess[]} processes
 * @param {string | null} token `null` in a replay
 * @param {Version} version
 */
exports.keep = (processes, token, version) => {
  // Processes that have exited can still have written something that is lost with the sandbox.
  if (processes.length > 0 || names === undefined) names = [...new Set(processes.map(({ name }) => name))];
  knownCause = undefined;
  states.clear();
  moves.reset();
  if (token !== null) states.set(token, version);
  shared[internal.KEPT_PROCESSES] = 1;
};

/** Records that the sandbox has ended with all its files read. */
const forget = () => {
  names = undefined;
  knownCause = undefined;
  states.clear();
  moves.reset();
  shared[internal.KEPT_PROCESSES] = 0;
};
exports.forget = forget;

/**
 * Warns that the processes are gone, if there were any. A run other than a script leaves the warning for the next
 * script too, because the reply to an upload may reach nobody. `warnings.rs` in the node writes the same text.
 * @param {string | null | undefined} cause
 * @param {boolean} isScript
 * @param {string[]} [namesAtReset] from the node, because a reset can lead to a heap that predates the processes
 */
exports.lose = (cause, isScript, namesAtReset) => {
  const lost = namesAtReset?.length ? namesAtReset : names;
  const reason = knownCause ?? cause ?? UNKNOWN_CAUSE;
  if (lost === undefined) return;
  const subject = `the session's background processes (${lost.join(", ")})`;
  const temporary = exports.options.persistsTmp ? "" : ", as are /tmp and the home directory";
  host.warn(`${subject} were ended, because ${reason}. What they wrote since the last run is lost${temporary}, and nothing was restarted`);
  forget();
  if (isScript) return;
  names = lost;
  knownCause = reason;
};
