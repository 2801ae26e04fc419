// A program that runs a node for as long as any process holds a lease on it, and then deletes a temporary directory.
// An application cannot do this itself, because it may be killed, or exit before the others.
//
// Standard input carries the configuration, and counts as a lease until the starting client has connected.
// The library runs the copy in watchdog-text.ts. After a change, run scripts/embed-watchdog.mjs.

import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import process from "node:process";
import { firstLine, SOCKET_NAME, type WatchdogConfig } from "./protocol.ts";

const STOP_MS_MAX = 5000;
/** Stops the node if the watchdog is killed, which closes the pipe. Node.js cannot set a parent-death signal. */
const LAUNCHER = 'exec 3<&0; (read -r _ <&3; kill 0) >/dev/null & exec "$@" </dev/null 3<&-';

async function supervise({ command, env, directory, scratch, greeting }: WatchdogConfig): Promise<void> {
  const node = spawn("/bin/sh", ["-c", LAUNCHER, "sh", ...command], { env, stdio: ["pipe", "pipe", "inherit"] });
  const listener = createServer({ allowHalfOpen: true });
  const leases = new Set<Socket>();
  let isStarterWaiting = true;
  let isStopping = false;

  function stop(): void {
    if (isStopping) return;
    isStopping = true;
    // The clients must stop sending before the node gives up its port.
    listener.close();
    for (const lease of leases) lease.destroy();
    node.kill("SIGTERM");
    setTimeout(() => node.kill("SIGKILL"), STOP_MS_MAX);
  }

  function release(lease: Socket): void {
    leases.delete(lease);
    // The last lease closes when the watchdog exits, which tells its holder that the directory is free.
    if (leases.size === 0 && !isStarterWaiting) stop();
    else lease.destroy();
  }

  process.stdin.on("end", () => {
    isStarterWaiting = false;
    if (leases.size === 0) stop();
  });
  process.on("SIGTERM", stop).on("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
  node.on("exit", () => {
    stop();
    process.exit();
  });

  const url = node.stdout && (await firstLine(node.stdout))?.split(" ").at(-1);
  if (!url || isStopping) return stop();
  listener.on("connection", (lease: Socket) => {
    leases.add(lease);
    lease.on("end", () => release(lease)).on("error", () => release(lease));
    lease.resume().write(`${JSON.stringify({ ...greeting, url })}\n`);
  });
  // The node has locked the directory by now, so no other watchdog uses the path.
  process.chdir(directory);
  process.umask(0o077);
  rmSync(SOCKET_NAME, { force: true });
  listener.listen(SOCKET_NAME, () => console.log("ready"));
}

const config = await firstLine(process.stdin);
if (config) await supervise(JSON.parse(config));
