// Connects the interpreter to the session's files, secrets and host calls. `_mcp_v8/bridge.py` is the Python side.

import { Buffer } from "node:buffer";
import { pbkdf2Sync, scryptSync } from "node:crypto";
import process from "node:process";
import { applyAes } from "./ciphers.js";
import { runCommand, setAlarm } from "./commands.js";
import { trackDatabases } from "./databases.js";
import { fileActivity, fileVersion, mountSessionFiles } from "./files.js";
import { localTimeFunctions } from "./local_time.js";
import { trackMountedDatabases } from "./mounted_databases.js";
import { createOperations } from "./operations.js";
import { trackTransactions } from "./transactions.js";

/** The placeholders of the current run's secrets and the URLs of its logins, as lines of NAME=VALUE. */
function listSecrets() {
  let lines = "";
  for (const name in process.env) {
    const value = process.env[name];
    if (typeof value !== "string") continue;
    const isPlaceholder = /^mcpv8_\w+$/.test(value) && value.startsWith(`mcpv8_${name}_`);
    if (isPlaceholder || /^\w+:\/\/[^\s/]+\.secret\.invalid:\S+$/.test(value)) lines += `${name}=${value}\n`;
  }
  return lines;
}

/** Computes PBKDF2 if the request has a digest, and otherwise scrypt. All bytes are hexadecimal. @param {string} requestJson */
function deriveKey(requestJson) {
  const { password, salt, length, digest, iterations, ...costs } = JSON.parse(requestJson);
  const [passwordBytes, saltBytes] = [password, salt].map((text) => Buffer.from(text, "hex"));
  const key = digest ? pbkdf2Sync(passwordBytes, saltBytes, iterations, length, digest) : scryptSync(passwordBytes, saltBytes, length, costs);
  return key.toString("hex");
}

/**
 * @param {Bridge.Pyodide} pyodide
 * @param {Bridge.Host} host
 * @returns {{ beforeRun(): void, afterRun(): void }}
 */
export function installBridge(pyodide, host) {
  /** @param {string} name @param {string[]} args */
  const callPython = (name, ...args) => {
    const target = pyodide.pyimport(`_mcp_v8.${name}`);
    try {
      return target(...args);
    } finally {
      target.destroy();
    }
  };

  const databases = trackDatabases(pyodide._module, (path) => callPython("databases.checkpoint", path));
  mountSessionFiles(pyodide._module, databases.onMapped, (stream) => transactions.isOutdated(stream));
  const transactions = trackTransactions(pyodide._module, host, trackMountedDatabases(pyodide._module, host));
  const publish = () => {
    databases.publish();
    transactions.publish();
  };
  const refresh = () => {
    fileActivity.generation++;
    transactions.refresh();
    databases.refresh();
  };
  pyodide.registerJsModule("_mcp_v8_bridge", {
    ...createOperations(host),
    ...localTimeFunctions,
    file_version: fileVersion,
    file_generation: () => fileActivity.generation,
    derive_key: deriveKey,
    apply_aes: applyAes,
    set_alarm: (/** @type {number | undefined} */ delayMs) => setAlarm(pyodide, delayMs),
    /** @param {string} requestJson @param {Uint8Array} input */
    run_command(requestJson, input) {
      publish();
      const result = runCommand(requestJson, input);
      refresh();
      return result;
    },
  });

  let knownSecrets = "";
  return {
    beforeRun() {
      refresh();
      // Comparing here saves a call into Python in all runs whose secrets are unchanged.
      const secrets = listSecrets();
      if (secrets === knownSecrets) return;
      callPython("bridge.set_secrets", knownSecrets, secrets);
      knownSecrets = secrets;
    },
    afterRun: publish,
  };
}
