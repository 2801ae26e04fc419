// node:process: the object that code has as `process`, with all that Node's has and that means something here.

const { ROOT, cwd } = require("internal:cwd");
const EventEmitter = require("events");
const {
  codes: { ERR_INVALID_ARG_TYPE, ERR_OUT_OF_RANGE, ERR_UNKNOWN_SIGNAL }, unavailable,
} = require("internal:errors");
const { signals } = require("internal:os_constants");
const { nextTick } = require("internal:ticks");
const { validateArray, validateObject, validateString } = require("internal:validators");
const versions = require("internal:versions");
const emitWarning = require("internal:warnings");
const { process } = internal;
const { exitBy, memoryUsage, nowMs, v8Version } = host;

const PATH = "/usr/local/bin/node";
// No user here is anybody outside: these are the first that a Linux machine gives.
const USER = 1000;

const hrtime = (before) => {
  const ms = nowMs();
  let [seconds, nanoseconds] = [Math.floor(ms / 1000), Math.round((ms % 1000) * 1e6)];
  if (before !== undefined) {
    validateArray(before, "time");
    if (before.length !== 2) throw new ERR_OUT_OF_RANGE("time", 2, before.length);
    seconds -= before[0];
    nanoseconds -= before[1];
    if (nanoseconds < 0) [seconds, nanoseconds] = [seconds - 1, nanoseconds + 1e9];
  }
  return [seconds, nanoseconds];
};
hrtime.bigint = () => BigInt(Math.round(nowMs() * 1e6));

const memory = () => {
  const [heapTotal, heapUsed, external, arrayBuffers] = memoryUsage();
  return { rss: heapTotal + external, heapTotal, heapUsed, external, arrayBuffers };
};
memory.rss = () => memory().rss;

const cpuUsage = (before) => {
  if (before !== undefined) validateObject(before, "prevValue");
  // Code alone keeps the processor busy, so the time that passed stands for it.
  return { user: Math.round(nowMs() * 1000) - (before?.user ?? 0), system: 0 };
};

const failing = (name, instead) => () => {
  throw unavailable(`process.${name}`, instead);
};

class ProcessExit extends Error {
  name = "ProcessExit";
}

/** Ends the run by an error that fails it only where the status is not 0. What was printed and the session stay. */
const exit = (code) => {
  if (code !== undefined) process.exitCode = code;
  const status = process.exitCode ?? 0;
  process.emit("exit", status);
  // The next run of the session begins without one.
  process.exitCode = undefined;
  const error = new ProcessExit(`process.exit(${status}) was called`);
  Object.assign(error, { code: "ERR_PROCESS_EXIT", exitCode: status });
  if (Number(status) === 0) exitBy(error);
  throw error;
};

const kill = (pid, signal = "SIGTERM") => {
  if (typeof pid !== "number") throw new ERR_INVALID_ARG_TYPE("pid", "number", pid);
  if (signal !== 0 && signals[signal] === undefined && !Object.values(signals).includes(signal)) {
    throw new ERR_UNKNOWN_SIGNAL(signal);
  }
  // Signal 0 asks whether the process is there.
  if (signal === 0 && pid === process.pid) return true;
  throw unavailable("process.kill", "there are no other processes, and this one ends with its run");
};

let title = "node";

const members = {
  abort: failing("abort", "throw an error to end a run"),
  allowedNodeEnvironmentFlags: new Set(),
  arch: "x64",
  argv: [PATH, `${ROOT}/main.js`],
  argv0: "node",
  availableMemory: () => 2 ** 30,
  binding: failing("binding", "use the module that offers the function"),
  chdir(directory) {
    validateString(directory, "directory");
    require("internal:workspace").changeDirectory(directory);
  },
  config: { target_defaults: {}, variables: {} },
  constrainedMemory: () => 0,
  cpuUsage,
  cwd,
  debugPort: 9229,
  dlopen: failing("dlopen", "native addons can't be loaded; use WebAssembly or JavaScript"),
  emitWarning,
  execArgv: [],
  execPath: PATH,
  exit,
  exitCode: undefined,
  features: Object.freeze({
    inspector: false, debug: false, uv: false, ipv6: true, tls_alpn: false, tls_sni: false, tls_ocsp: false, tls: false,
    cached_builtins: true, require_module: true, typescript: "transform",
  }),
  getActiveResourcesInfo: () => [],
  getBuiltinModule(id) {
    validateString(id, "id");
    return require("module").isBuiltin(id) ? require(id) : undefined;
  },
  getegid: () => USER,
  geteuid: () => USER,
  getgid: () => USER,
  getgroups: () => [USER],
  getuid: () => USER,
  hasUncaughtExceptionCaptureCallback: () => false,
  hrtime,
  kill,
  memoryUsage: memory,
  nextTick,
  pid: 1,
  platform: "linux",
  ppid: 0,
  release: { name: "node", lts: versions.lts },
  report: undefined,
  resourceUsage: () => ({ userCPUTime: cpuUsage().user, systemCPUTime: 0, maxRSS: Math.ceil(memory().rss / 1024) }),
  setSourceMapsEnabled: (value) => void value,
  setUncaughtExceptionCaptureCallback: failing(
    "setUncaughtExceptionCaptureCallback", 'use process.on("uncaughtException")',
  ),
  umask: () => 0o22,
  uptime: () => nowMs() / 1000,
  version: `v${versions.node}`,
  versions: Object.freeze({
    node: versions.node, v8: v8Version, modules: versions.modules, napi: versions.napi, sqlite: host.sqliteVersion,
  }),
};

// The prelude has put accessors there that lead here.
for (const name of Object.getOwnPropertyNames(process)) {
  if (Object.getOwnPropertyDescriptor(process, name).get) delete process[name];
}

// Node's is an emitter, and prints as `process`.
const { process: Process } = { process: function () {} };
const prototype = Object.create(EventEmitter.prototype, {
  constructor: { value: Process, writable: true, configurable: true },
  [Symbol.toStringTag]: { value: "process", configurable: true },
});
// A console takes the name of a class that it is an instance of.
Process.prototype = prototype;
Object.setPrototypeOf(process, prototype);
EventEmitter.call(process);
// What the emitter keeps is no part of what is seen.
for (const key of ["_events", "_eventsCount", "_maxListeners"]) {
  Object.defineProperty(process, key, { enumerable: false });
}

for (const name of Object.keys(members)) {
  // What code has put there before stays.
  if (Object.hasOwn(process, name)) continue;
  Object.defineProperty(process, name, { value: members[name], writable: true, enumerable: true, configurable: true });
}
Object.defineProperty(process, "title", {
  get: () => title, set: (value) => void (title = `${value}`), enumerable: true, configurable: true,
});
// They are not listed, so that showing the object makes none of them.
for (const name of ["stdout", "stderr", "stdin"]) {
  const get = () => require("internal:stdio")[name];
  Object.defineProperty(process, name, { get, enumerable: false, configurable: true });
}

/** Events of the global object that code for Node knows as events of `process`. */
const heard = {
  uncaughtException: ["error", (event) => [event.error, "uncaughtException"]],
  unhandledRejection: ["unhandledrejection", (event) => [event.reason, event.promise]],
  rejectionHandled: ["rejectionhandled", (event) => [event.promise]],
};
const hears = new Set();
process.on("newListener", (name) => {
  if (!Object.hasOwn(heard, name) || hears.has(name)) return;
  hears.add(name);
  const [type, argumentsOf] = heard[name];
  addEventListener(type, (event) => {
    // Whoever listens takes care of it.
    if (process.emit(name, ...argumentsOf(event))) event.preventDefault();
  });
});

module.exports = process;
