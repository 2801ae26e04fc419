// What the heap knows about the session's kept processes. They live on one node, so after a fork or a failover only
// this record is left, and it names them in the warning.

const moves = require("internal:workspace/moves");

const { shared } = host;

/** @typedef {import("./describe").Version} Version */
/** @typedef {{ pid: number, name: string, ports: number[] }} KeptProcess */

const UNKNOWN_CAUSE = "processes do not survive a fork, an export, a reset, a restart or a move to another node";

/** The names of the processes, until a `bash` run has reported their loss. @type {string[] | undefined} */
let names;
/** Why they ended and what became of their files, if another run has found that out. @type {string | undefined} */
let knownNotice;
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
  knownNotice = undefined;
  states.clear();
  moves.reset();
  if (token !== null) states.set(token, version);
  shared[internal.KEPT_PROCESSES] = 1;
};

/** Records that the sandbox has ended with all its files read. */
const forget = () => {
  names = undefined;
  knownNotice = undefined;
  states.clear();
  moves.reset();
  shared[internal.KEPT_PROCESSES] = 0;
};
exports.forget = forget;

/** Records the end of the sandbox in a run whose warnings nobody sees. The next run reports it. @param {string} notice */
exports.postpone = (notice) => {
  knownNotice = notice;
  states.clear();
  moves.reset();
};

/**
 * Warns that the processes are gone, if there were any. A run other than a script leaves the warning for the next
 * script too, because the reply to an upload may reach nobody. `warnings.rs` in the node writes the same text.
 * @param {{ lost?: string | null, notice?: string | null, lost_names?: string[] }} ending as in `Opened` of the node's
 *   `protocol.rs`; it has the names because a reset can lead to a heap that predates the processes
 * @param {boolean} isScript
 */
exports.lose = (ending, isScript) => {
  const lost = ending.lost_names?.length ? ending.lost_names : names;
  if (lost === undefined) return;
  const temporary = exports.options.persistsTmp ? "" : ", as are /tmp and the home directory";
  const notice = knownNotice ?? ending.notice ?? `${ending.lost ?? UNKNOWN_CAUSE}. Anything that they wrote since the last run is lost${temporary}`;
  host.warn(`the session's background processes (${lost.join(", ")}) were ended, because ${notice}, and nothing was restarted`);
  forget();
  if (isScript) return;
  names = lost;
  knownNotice = notice;
};
