// `process.exit`, `process.exitCode`, and the `exit` and `beforeExit` events. The exit code belongs to one run.

const { validateInteger } = require("internal:validators");
const { exitState, peekExitState, process } = internal;
const { exitRun } = host;

class ProcessExit extends Error {
  name = "ProcessExit";
  code = "ERR_PROCESS_EXIT";

  /**
   * @param {string} message
   * @param {number} exitCode
   */
  constructor(message, exitCode) {
    super(message);
    this.exitCode = exitCode;
  }
}

const getExitCode = () => peekExitState()?.code;

/** @param {unknown} given an integer, a string that contains one, null or undefined */
const setExitCode = (given) => {
  const isNumeric = typeof given === "string" && given !== "" && !Number.isNaN(Number(given));
  const code = /** @type {number | undefined} */ (isNumeric ? Number(given) : given ?? undefined);
  if (code !== undefined) validateInteger(code, "code");
  const state = exitState();
  state.code = code;
  // Created here, so that its stack points to the assignment.
  state.error = code ? new ProcessExit(`process.exitCode was set to ${code}`, code) : undefined;
};

const emitExit = () => {
  const state = exitState();
  if (state.isExiting) return;
  state.isExiting = state.hasEmittedExit = true;
  try {
    process.emit("exit", state.code ?? 0);
  } finally {
    state.isExiting = false;
  }
};

/**
 * Ends the run at once, and fails it if the exit code is not 0. No `catch`, `finally` or disposal runs.
 * @param {unknown} [code]
 * @returns {never}
 */
const exit = (code) => {
  if (code !== undefined) setExitCode(code);
  emitExit();
  const status = getExitCode() ?? 0;
  // From here on the error carries the code.
  setExitCode(undefined);
  const error = new ProcessExit(`process.exit(${status}) was called`, status);
  // The interpreter would not survive the loss of its frames.
  if (internal.isPythonRun()) throw error;
  exitRun(status === 0 ? undefined : error);
  // V8 terminates the code at a loop's next iteration.
  for (;;);
};

const emitBeforeExit = () => {
  process.emit("beforeExit", getExitCode() ?? 0);
};

/**
 * Emits `exit` if the process ends with this run, and throws if the exit code is not 0.
 * @param {boolean} isLastRun
 * @param {number} failureCode the exit code of a run that has already failed, or 0
 */
const settleExitCode = (isLastRun, failureCode) => {
  const state = exitState();
  if (failureCode !== 0) state.code = failureCode;
  if (isLastRun && !state.hasEmittedExit) emitExit();
  if (state.error !== undefined) throw state.error;
};

module.exports = { ProcessExit, emitBeforeExit, exit, getExitCode, setExitCode, settleExitCode };
