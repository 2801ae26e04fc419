// Connects the interpreter to the session's files, secrets and host calls. `_mcp_v8/bridge.py` is the Python side.

import { Buffer } from "node:buffer";
import { createHmac, pbkdf2Sync, scryptSync, timingSafeEqual } from "node:crypto";
import process from "node:process";
import { applyAes } from "./ciphers.js";
import { runCommand, setAlarm } from "./commands.js";
import { trackDatabases } from "./databases.js";
import { fileActivity, fileVersion, mountSessionFiles } from "./files.js";
import { localTimeFunctions } from "./local_time.js";
import { trackMountedDatabases } from "./mounted_databases.js";
import { createOperations } from "./operations.js";
import { trackTransactions } from "./transactions.js";

/** The placeholders of the current run's secrets and the URLs of its logins, as lines of NAME=VALUE. @param {Bridge.Host} host */
function listSecrets(host) {
  const announced = host.secrets?.state()?.announced ?? [];
  let lines = "";
  for (const name in process.env) {
    const value = process.env[name];
    if (typeof value !== "string") continue;
    const isPlaceholder = /^mcpv8_\w+$/.test(value) && value.startsWith(`mcpv8_${name}_`);
    const isKey = announced.some((secret) => secret.name === name && value === secret.prefix + secret.placeholder);
    if (isPlaceholder || isKey || /^\w+:\/\/[^\s/]+\.secret\.invalid:\S+$/.test(value)) lines += `${name}=${value}\n`;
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

/** The functions of `_mcp_v8/placeholders.py`. Bytes are Latin-1 strings. @param {Bridge.Host} host */
function createSecretFunctions({ secrets }) {
  const bytesOf = (/** @type {string} */ text) => Buffer.from(text, "latin1");
  return {
    secret_patterns: () => secrets?.rules()?.describePatterns() ?? "[[],[]]",
    refuse_placeholders: (/** @type {string} */ data) => secrets?.rules()?.refusePlaceholders(data),
    is_secret_key: (/** @type {string} */ key) => secrets?.rules()?.isSecretKey(bytesOf(key)),
    /** @param {string} hash @param {string} key @param {string} message */
    secret_hmac: (hash, key, message) => createHmac(hash, bytesOf(key)).update(bytesOf(message)).digest("hex"),
    /** @param {string} left @param {string} right */
    is_equal_to_secret: (left, right) => timingSafeEqual(bytesOf(left), bytesOf(right)),
  };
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
    ...createSecretFunctions(host),
    file_version: fileVersion,
    file_generation: () => fileActivity.generation,
    derive_key: deriveKey,
    apply_aes: applyAes,
    set_alarm: (/** @type {number | undefined} */ delayMs) => setAlarm(pyodide, delayMs),
    /** @param {string} requestJson @param {Uint8Array} input */
    run_command(requestJson, input) {
      publish();
      const result = runCommand(pyodide, requestJson, input);
      refresh();
      return result;
    },
  });

  let knownSecrets = "";
  /** @type {unknown} */
  let knownState;
  return {
    beforeRun() {
      refresh();
      // Comparing here saves a call into Python in all runs whose secrets are unchanged.
      const secrets = listSecrets(host);
      const state = host.secrets?.state();
      if (secrets === knownSecrets && state === knownState) return;
      knownState = state;
      callPython("bridge.set_secrets", knownSecrets, secrets);
      knownSecrets = secrets;
    },
    afterRun: publish,
  };
}
