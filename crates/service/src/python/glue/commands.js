// Runs a program in the command sandbox, for `_mcp_v8/commands.py`.

import process from "node:process";
import { describeFailure } from "./operations.js";

/**
 * @param {string} requestJson the program with its arguments, and options of `spawnSync`
 * @param {Uint8Array} input
 * @returns {{ status: number, stdout: Uint8Array, stderr: Uint8Array, failure: string | undefined }}
 */
export function runCommand(requestJson, input) {
  const { words, ...options } = JSON.parse(requestJson);
  const empty = new Uint8Array(0);
  try {
    const { spawnSync } = process.getBuiltinModule("node:child_process");
    // The run's memory limit bounds the output.
    const result = spawnSync(words[0], words.slice(1), { ...options, input, maxBuffer: Infinity, killSignal: "SIGKILL" });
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
