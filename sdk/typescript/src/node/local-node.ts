// Starts a private node for `local()`, or joins the one that already serves the directory.

import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import process from "node:process";
import type { LocalOptions } from "../local.ts";
import { sleep } from "../time.ts";
import { findServer } from "./executable.ts";
import { findInterpreter } from "./interpreter.ts";
import { followLog, Lease } from "./lease.ts";
import { firstLine, PROTOCOL, START_MS_MAX, type WatchdogConfig } from "./protocol.ts";
import { WATCHDOG_TEXT } from "./watchdog-text.ts";

/** A start fails if another process locks the directory first, and that process may be gone by the next attempt. */
const STARTS_MAX = 3;
const JOIN_POLL_MS = 50;
const PRIVATE_FLAGS = { "http-port": "0", "bind-host": "127.0.0.1", auth: "tokens", "role-claim": "role" };

interface NodeCommand {
  program: string;
  flags: Record<string, string>;
  env: Record<string, string>;
}

/** The node exited before it listened. */
class StartError extends Error {}

export async function openNode(directory: string | undefined, { binary, env = {}, ...settings }: LocalOptions): Promise<Lease> {
  if (process.platform !== "linux") throw new Error("local() needs Linux; run mcp-v8 in Docker and use connect()");
  const { "directory-path": path = directory, ...flags } = flagsOf(settings);
  const command = { program: findServer(binary), flags, env };
  return path === undefined ? start(command) : joinOrStart(command, path);
}

async function joinOrStart(command: NodeCommand, directory: string): Promise<Lease> {
  const failures: StartError[] = [];
  for (const deadline = performance.now() + START_MS_MAX; performance.now() < deadline; await sleep(JOIN_POLL_MS)) {
    const lease = await join(command, directory);
    if (lease) return lease;
    if (isLockedByLocalNode(directory)) continue;
    if (failures.length === STARTS_MAX) throw failures.at(-1);
    try {
      return await start(command, directory);
    } catch (error) {
      if (!(error instanceof StartError)) throw error;
      failures.push(error);
    }
  }
  throw new Error(`${directory} is in use by a local node that does not share it; stop that application, or upgrade its library`);
}

async function join(command: NodeCommand, directory: string): Promise<Lease | undefined> {
  const lease = await Lease.join(directory);
  if (!lease) return undefined;
  const { protocol, options: theirs = {} } = lease.greeting;
  const ours = comparableOptions(command);
  const differences = Object.keys({ ...ours, ...theirs }).filter((name) => ours[name] !== theirs[name]);
  if (protocol === PROTOCOL && differences.length === 0) return lease;
  await lease.close();
  if (protocol !== PROTOCOL) throw new Error(`${directory} is in use by an incompatible release of this library; stop that application`);
  const names = differences.sort().join(", ").replaceAll("-", "_");
  throw new Error(`the node in ${directory} runs with different options (${names}); pass the same ones, or close its other clients`);
}

async function start(command: NodeCommand, directory?: string): Promise<Lease> {
  const interpreter = findInterpreter();
  const config = watchdogConfig(command, directory);
  const script = `${config.scratch}/watchdog.mjs`;
  writeFileSync(script, WATCHDOG_TEXT);
  const log = openSync(config.greeting.log, "a", 0o600);
  const finishLog = followLog(config.greeting.log);
  const watchdog = spawn(interpreter.program, [...interpreter.args, script], {
    // Ctrl-C interrupts the application, which may continue to use the node.
    detached: true,
    env: interpreter.env,
    stdio: ["pipe", "pipe", log],
  });
  closeSync(log);
  // The missing first line reports these failures.
  watchdog.on("error", () => {}).stdin?.on("error", () => {});
  watchdog.stdin?.write(`${JSON.stringify(config)}\n`);
  let lease: Lease | undefined;
  let logTail: string;
  try {
    if (watchdog.stdout && (await firstLine(watchdog.stdout))) lease = await Lease.join(config.directory);
  } finally {
    logTail = finishLog();
    watchdog.stdin?.destroy();
    watchdog.stdout?.destroy();
    watchdog.unref();
  }
  if (lease) return lease;
  rmSync(config.scratch, { recursive: true, force: true });
  throw new StartError(`mcp-v8 did not start:\n${logTail}`);
}

function watchdogConfig(command: NodeCommand, directory: string | undefined): WatchdogConfig {
  const options = comparableOptions(command);
  const scratch = mkdtempSync(resolve(tmpdir(), "mcp-v8-local-"));
  const secret = randomBytes(32).toString("hex");
  const flags = { "directory-path": directory ?? `${scratch}/data`, ...command.flags };
  // Variables that are meant for a shared server could open further ports.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("MCP_V8_") && name !== "JWKS_URL");
  return {
    command: [command.program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)],
    env: { ...Object.fromEntries(inherited), RUST_LOG: "warn", ...command.env, JWT_SECRET: secret },
    directory: resolve(flags["directory-path"]),
    scratch,
    greeting: { protocol: PROTOCOL, secret, log: `${scratch}/log`, options },
  };
}

function flagsOf(settings: LocalOptions): Record<string, string> {
  const flags: Record<string, string> = { "drain-timeout-secs": "0" };
  for (const [name, value] of Object.entries(settings)) {
    if (value === undefined || value === null) continue;
    const flag = name.replaceAll("_", "-");
    if (flag in PRIVATE_FLAGS || flag === "cluster-addr") {
      throw new TypeError(`a local node is private, so it does not accept ${name}; start a server and use connect()`);
    }
    if (typeof value === "object" && !Array.isArray(value)) throw new TypeError(`${name} must be a string, number, boolean or array`);
    flags[flag] = String(value);
  }
  if (flags["audit-log"] === "-") throw new TypeError("a local node's standard output is not read; set audit_log to a file");
  return { ...flags, ...PRIVATE_FLAGS };
}

function comparableOptions({ program, flags, env }: NodeCommand): Record<string, string> {
  const options: Record<string, string> = { ...flags, binary: realpathSync(program) };
  for (const [name, value] of Object.entries(env)) options[`env.${name}`] = value;
  if (flags.config && isFile(flags.config)) options["config file"] = createHash("sha256").update(readFileSync(flags.config)).digest("hex");
  return options;
}

/** Such a node is starting or stopping if its watchdog does not answer. */
function isLockedByLocalNode(directory: string): boolean {
  try {
    const pid = Number(readFileSync(`${directory}/mcp.lock`, "utf8"));
    const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    // The lock file keeps the id after a stop, when another node may reuse it, but the socket is removed.
    return args.includes("--role-claim=role") && args.includes("--http-port=0") && existsSync(`${directory}/mcp.sock`);
  } catch {
    return false;
  }
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}
