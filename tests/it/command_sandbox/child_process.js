// Checks `node:child_process`. The script also passes in Node.js, as a module in an empty directory.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { exec, execFile, execFileSync, execSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

const run = promisify(exec);
const runFile = promisify(execFile);
const eventsOf = (child) =>
  new Promise((resolve) => {
    const events = [];
    child.on("spawn", () => events.push("spawn"));
    child.on("error", (error) => events.push(`error ${error.code}`));
    child.on("exit", (code, signal) => events.push(`exit ${code} ${signal}`));
    child.on("close", (code, signal) => resolve([...events, `close ${code} ${signal}`]));
  });

// Files, options and results.
fs.mkdirSync("sub");
fs.writeFileSync("sub/names", "pear\napple\n");
assert.deepEqual(execSync("sort names | tee sorted", { cwd: "sub" }), Buffer.from("apple\npear\n"));
assert.equal(fs.readFileSync("sub/sorted", "utf8"), "apple\npear\n");
assert.equal(execFileSync("printenv", ["A"], { env: { ...process.env, A: 1 }, encoding: "utf8" }), "1\n");
const result = spawnSync("cat; echo problem >&2; exit 3", { shell: true, input: "input", encoding: "utf8" });
assert.deepEqual([result.status, result.signal, result.output, result.error], [3, null, [null, "input", "problem\n"], undefined]);
assert.deepEqual(await runFile("echo", ["a  b", "$HOME"]), { stdout: "a  b $HOME\n", stderr: "" });
const log = fs.openSync("log", "w");
assert.equal(spawnSync("echo", ["logged"], { stdio: ["ignore", log, "ignore"] }).stdout, null);
fs.closeSync(log);
assert.equal(fs.readFileSync("log", "utf8"), "logged\n");

// Failures.
const failing = "echo out; echo err >&2; exit 2";
const message = `Command failed: ${failing}\nerr\n`;
assert.throws(() => execSync(failing, { stdio: "pipe", encoding: "utf8" }), { message, status: 2, stdout: "out\n" });
await assert.rejects(run(failing), { message, code: 2, killed: false, signal: null, cmd: failing, stderr: "err\n" });
const missing = { code: "ENOENT", errno: -2, path: "missing", spawnargs: ["a"] };
assert.throws(() => execFileSync("missing", ["a"]), { ...missing, message: "spawnSync missing ENOENT", status: null });
await assert.rejects(runFile("missing", ["a"]), { ...missing, message: "spawn missing ENOENT", cmd: "missing a" });
assert.deepEqual(await eventsOf(spawn("missing")), ["error ENOENT", "close -2 null"]);
assert.equal(spawnSync("./log").error.code, "EACCES");
assert.equal(spawnSync("true", { cwd: "missing" }).error.code, "ENOENT");
assert.throws(() => spawn(1), { code: "ERR_INVALID_ARG_TYPE" });
assert.throws(() => spawn("a\0b"), { code: "ERR_INVALID_ARG_VALUE" });
assert.throws(() => spawn("true", "a"), { code: "ERR_INVALID_ARG_TYPE" });
assert.throws(() => exec("true", { timeout: -1 }), { code: "ERR_OUT_OF_RANGE" });
assert.throws(() => execSync("true", { killSignal: "SIGNONE" }), { code: "ERR_UNKNOWN_SIGNAL" });

// Ways to stop a program.
assert.throws(() => execFileSync("sleep", ["600"], { timeout: 20 }), { code: "ETIMEDOUT", signal: "SIGTERM" });
await assert.rejects(runFile("sleep", ["600"], { timeout: 20, killSignal: "SIGKILL" }), { killed: true, signal: "SIGKILL" });
assert.equal(spawnSync("yes", { maxBuffer: 10 }).error.code, "ENOBUFS");
await assert.rejects(runFile("yes", { maxBuffer: 4 }), { code: "ERR_CHILD_PROCESS_STDIO_MAXBUFFER", stdout: "y\ny\n" });
await assert.rejects(runFile("sleep", ["600"], { signal: AbortSignal.timeout(20) }), { name: "AbortError" });
const sleeper = spawn("sleep", ["600"]);
sleeper.on("spawn", () => sleeper.kill("SIGINT"));
assert.deepEqual(await eventsOf(sleeper), ["spawn", "exit null SIGINT", "close null SIGINT"]);
assert.equal(sleeper.kill(), false);

// Streams: a dialogue, a pipeline with more data than the buffers hold, and a reader that starts late.
const echo = spawn("cat");
echo.stdin.write("ping");
assert.equal(String(await once(echo.stdout, "data")), "ping");
echo.stdin.end();
assert.deepEqual(await once(echo, "close"), [0, null]);
const [producer, consumer] = [spawn("head", ["-c", "3000000", "/dev/zero"]), spawn("wc", ["-c"])];
producer.stdout.pipe(consumer.stdin);
assert.equal(await text(consumer.stdout), "3000000\n");
const large = spawn("head", ["-c", "2500000", "/dev/zero"]);
await run("true");
assert.equal((await text(large.stdout)).length, 2500000);

// Concurrent programs, and the context of callbacks.
await Promise.all([1, 2, 3].map((number) => run(`echo ${number} >file${number}`)));
assert.deepEqual([1, 2, 3].map((number) => fs.readFileSync(`file${number}`, "utf8")), ["1\n", "2\n", "3\n"]);
const storage = new AsyncLocalStorage();
assert.equal(await storage.run(7, () => new Promise((resolve) => exec("true", () => resolve(storage.getStore())))), 7);
