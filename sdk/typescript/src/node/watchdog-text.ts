// Generated from protocol.ts and watchdog.ts by scripts/embed-watchdog.mjs. Do not edit.

export const WATCHDOG_TEXT: string = `export const PROTOCOL = 1;
export const SOCKET_NAME = "lib.sock";
export const START_MS_MAX = 120_000;
export function firstLine(stream) {
    return new Promise((resolve) => {
        const timer = setTimeout(finish, START_MS_MAX);
        let text = "";
        function finish() {
            clearTimeout(timer);
            stream.off("data", append);
            resolve(/^([^\\n]*)\\n/.exec(text)?.[1]);
        }
        function append(chunk) {
            text += chunk;
            if (chunk.includes("\\n"))
                finish();
        }
        stream.setEncoding("utf8").on("data", append).on("end", finish).on("error", finish);
    });
}
import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { createServer } from "node:net";
import process from "node:process";
const STOP_MS_MAX = 5000;
const LAUNCHER = 'exec 3<&0; (read -r _ <&3; kill 0) >/dev/null & exec "$@" </dev/null 3<&-';
async function supervise({ command, env, directory, scratch, greeting }) {
    const node = spawn("/bin/sh", ["-c", LAUNCHER, "sh", ...command], { env, stdio: ["pipe", "pipe", "inherit"] });
    const listener = createServer({ allowHalfOpen: true });
    const leases = new Set();
    let isStarterWaiting = true;
    let isStopping = false;
    function stop() {
        if (isStopping)
            return;
        isStopping = true;
        listener.close();
        for (const lease of leases)
            lease.destroy();
        node.kill("SIGTERM");
        setTimeout(() => node.kill("SIGKILL"), STOP_MS_MAX);
    }
    function release(lease) {
        leases.delete(lease);
        if (leases.size === 0 && !isStarterWaiting)
            stop();
        else
            lease.destroy();
    }
    process.stdin.on("end", () => {
        isStarterWaiting = false;
        if (leases.size === 0)
            stop();
    });
    process.on("SIGTERM", stop).on("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
    node.on("exit", () => {
        stop();
        process.exit();
    });
    const url = node.stdout && (await firstLine(node.stdout))?.split(" ").at(-1);
    if (!url || isStopping)
        return stop();
    listener.on("connection", (lease) => {
        leases.add(lease);
        lease.on("end", () => release(lease)).on("error", () => release(lease));
        lease.resume().write(\`\${JSON.stringify({ ...greeting, url })}\\n\`);
    });
    process.chdir(directory);
    process.umask(0o077);
    rmSync(SOCKET_NAME, { force: true });
    listener.listen(SOCKET_NAME, () => console.log("ready"));
}
const config = await firstLine(process.stdin);
if (config)
    await supervise(JSON.parse(config));
`;
