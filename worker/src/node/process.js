// node:process: the object that code has as `process`, with all that Node's has and that means something here.

const { ROOT, cwd } = require("internal:cwd");
const EventEmitter = require("events");
const { codes: { ERR_OUT_OF_RANGE }, unavailable } = require("internal:errors");
const { emitBeforeExit, exit, getExitCode, setExitCode, settleExitCode } = require("internal:process/exit");
const { umask } = require("internal:process/umask");
const uncaught = require("internal:process/uncaught");
const { nextTick } = require("internal:ticks");
const { validateArray, validateString } = require("internal:validators");
const versions = require("internal:versions");
const emitWarning = require("internal:warnings");
const { process } = internal;
const { activeMs, memoryUsage, nowMs, v8Version } = host;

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
  const [heapTotal, heapUsed, tracked, , arrayBuffers] = memoryUsage();
  const external = Math.max(tracked, arrayBuffers);
  return { rss: heapTotal + external, heapTotal, heapUsed, external, arrayBuffers };
};
memory.rss = () => memory().rss;

const availableMemory = () => {
  const [, heapUsed, , heapLimit] = memoryUsage();
  return Math.max(heapLimit - heapUsed, 0);
};

const failing = (name, instead) => () => {
  throw unavailable(`process.${name}`, instead);
};

let title = "node";

const members = {
  abort: failing("abort", "throw an error to end a run"),
  allowedNodeEnvironmentFlags: new Set(),
  arch: host.machine === "aarch64" ? "arm64" : "x64",
  argv: [PATH, `${ROOT}/main.js`],
  argv0: "node",
  availableMemory,
  binding: failing("binding", "use the module that offers the function"),
  chdir(directory) {
    validateString(directory, "directory");
    require("internal:workspace").changeDirectory(directory);
  },
  config: { target_defaults: {}, variables: {} },
  constrainedMemory: () => 0,
  cwd,
  debugPort: 9229,
  dlopen() {
    const remedy = `use WebAssembly or JavaScript, or ${require("internal:packages/alternatives").USE_A_COMMAND}`;
    throw require("internal:unavailable").refused("process.dlopen, which loads a native add-on,", remedy);
  },
  emitWarning,
  execArgv: [],
  execPath: PATH,
  exit,
  features: Object.freeze({
    inspector: false, debug: false, uv: false, ipv6: true, tls_alpn: false, tls_sni: false, tls_ocsp: false, tls: false,
    cached_builtins: true, require_module: true, typescript: "transform",
  }),
  getBuiltinModule(id) {
    validateString(id, "id");
    return require("module").isBuiltin(id) ? require(id) : undefined;
  },
  getegid: () => USER,
  geteuid: () => USER,
  getgid: () => USER,
  getgroups: () => [USER],
  getuid: () => USER,
  hasUncaughtExceptionCaptureCallback: uncaught.hasUncaughtExceptionCaptureCallback,
  hrtime,
  memoryUsage: memory,
  nextTick,
  pid: 1,
  platform: "linux",
  ppid: 0,
  release: { name: "node", lts: versions.lts },
  // The loaders of native add-ons read the C library from the report before they try to load anything.
  report: {
    excludeNetwork: false,
    getReport: () => ({
      header: { arch: members.arch, platform: members.platform, nodejsVersion: members.version, glibcVersionRuntime: "2.36" },
      sharedObjects: [],
    }),
    writeReport: failing("report.writeReport", "use process.memoryUsage()"),
  },
  resourceUsage: () => ({ userCPUTime: Math.round(activeMs() * 1000), systemCPUTime: 0, maxRSS: Math.ceil(memory().rss / 1024) }),
  setSourceMapsEnabled: (value) => void value,
  setUncaughtExceptionCaptureCallback: uncaught.setUncaughtExceptionCaptureCallback,
  umask,
  uptime: () => nowMs() / 1000,
  version: `v${versions.node}`,
  versions: Object.freeze({
    node: versions.node, v8: v8Version, modules: versions.modules, napi: versions.napi, sqlite: host.sqliteVersion,
  }),
};

for (const name of [
  "_getActiveHandles", "_getActiveRequests", "_kill", "cpuUsage", "getActiveResourcesInfo", "kill", "ref", "setegid",
  "seteuid", "setgid", "setgroups", "setuid", "threadCpuUsage", "unref",
]) {
  members[name] = { [name]: (...args) => require("internal:process/system")[name](...args) }[name];
}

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
Object.defineProperty(process, "exitCode", { get: getExitCode, set: setExitCode, enumerable: true, configurable: true });
Object.defineProperty(process, "_exiting", {
  get: () => internal.peekExitState()?.isExiting ?? false,
  set: (value) => void (internal.exitState().isExiting = Boolean(value)),
  enumerable: false, configurable: true,
});
// They are not listed, so that showing the object makes none of them.
for (const name of ["stdout", "stderr", "stdin"]) {
  const get = () => require("internal:stdio")[name];
  Object.defineProperty(process, name, { get, enumerable: false, configurable: true });
}

process.on("newListener", (name) => {
  if (name === "exit" || name === "beforeExit") internal.noteExitListener();
  else uncaught.onNewListener(name);
});
internal.processHooks = { dispatchUncaught: uncaught.dispatchUncaught, emitBeforeExit, settleExitCode };

module.exports = process;
