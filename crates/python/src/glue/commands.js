// Runs a program in the command sandbox, and times a script in the interpreter, for `subprocess.run`.

import process from "node:process";
import { describeFailure } from "./operations.js";

const SIGALRM = 14;
const ALARM_REPEAT_MS = 20;
const POLLS_PER_CLOCK_READ = 64;
const { now } = Date;

/**
 * Raises SIGALRM after a delay, and then repeatedly until it is cancelled. CPython polls this buffer between instructions.
 * @param {Bridge.Pyodide} pyodide @param {number | undefined} delayMs undefined cancels the alarm
 */
export function setAlarm(pyodide, delayMs) {
  if (delayMs === undefined) return pyodide.setInterruptBuffer(undefined);
  let dueMs = now() + delayMs;
  let polls = 0;
  pyodide.setInterruptBuffer({
    get 0() {
      if (++polls % POLLS_PER_CLOCK_READ !== 0 || now() < dueMs) return 0;
      dueMs = now() + ALARM_REPEAT_MS;
      return SIGALRM;
    },
    set 0(_cleared) {},
  });
}

/**
 * @param {Bridge.Pyodide} pyodide
 * @param {string} requestJson the program with its arguments, the descriptors that it inherits, and options of `spawnSync`
 * @param {Uint8Array} input
 * @returns {{ status: number, stdout: Uint8Array, stderr: Uint8Array, failure: string | undefined }}
 */
export function runCommand({ _module: { FS } }, requestJson, input) {
  const { words, inherited, ...options } = JSON.parse(requestJson);
  /** @param {number} fd */
  const streamFor = (fd) => ({ write: (/** @type {Uint8Array} */ bytes) => FS.write(FS.streams[fd], bytes, 0, bytes.length) });
  const stdio = [0, 1, 2].map((fd) => (inherited.includes(fd) ? streamFor(fd) : "pipe"));
  const empty = new Uint8Array(0);
  try {
    const { spawnSync } = process.getBuiltinModule("node:child_process");
    // The run's memory limit bounds the output.
    const result = spawnSync(words[0], words.slice(1), { ...options, stdio, input, maxBuffer: Infinity, killSignal: "SIGKILL" });
    return {
      status: result.status ?? -9,
      stdout: new Uint8Array(result.stdout ?? empty),
      stderr: new Uint8Array(result.stderr ?? empty),
      failure: result.error && describeFailure(result.error),
    };
  } catch (error) {
    return { status: -1, stdout: empty, stderr: empty, failure: describeFailure(error) };
  }
}
