// Names that code written for Node takes for granted. What a module makes is there when somebody touches it first, and
// nothing of that module is read before.

const { ReflectDefineProperty, SymbolToStringTag, defineGlobal, globalThis } = internal.primordials;
const { isBuiltin } = host;
const { requireBuiltin } = internal.modules;

/** What was touched, by its name: these are no names of the user's. */
const touched = { __proto__: null };
internal.touchedGlobals = touched;

// Code may have frozen the object; then each touch asks the module again.
const put = (object, name, value) => {
  ReflectDefineProperty(object, name, {
    __proto__: null, value, writable: true, enumerable: false, configurable: true,
  });
};

const defineLazily = (name, module) => {
  ReflectDefineProperty(globalThis, name, {
    __proto__: null,
    get() {
      const value = requireBuiltin(module)[name];
      touched[name] = value;
      put(globalThis, name, value);
      return value;
    },
    // `var Buffer = ...` and an assignment make it the user's own.
    set(value) {
      put(this, name, value);
    },
    enumerable: false, configurable: true,
  });
};

defineGlobal("global", globalThis);
defineLazily("Buffer", "buffer");
defineLazily("setImmediate", "timers");
defineLazily("clearImmediate", "timers");
defineLazily("DOMMatrix", "internal:dom_matrix");

// In Node the global `performance` is that of `perf_hooks`.
const performanceNames = [
  "clearMarks", "clearMeasures", "getEntries", "getEntriesByName", "getEntriesByType", "mark", "markResourceTiming",
  "measure",
];
const { performance } = globalThis;
for (let i = 0; i < performanceNames.length; i++) {
  const name = performanceNames[i];
  put(performance, name, (a, b, c) => requireBuiltin("perf_hooks").performance[name](a, b, c));
}

// Of `process` the environment is always there. The first touch of anything else makes it what Node has.
const processNames = [
  "abort", "addListener", "allowedNodeEnvironmentFlags", "arch", "argv", "argv0", "availableMemory", "binding", "chdir",
  "config", "constrainedMemory", "cpuUsage", "cwd", "debugPort", "dlopen", "emit", "emitWarning", "eventNames",
  "execArgv", "execPath", "exit", "exitCode", "features", "getActiveResourcesInfo", "getBuiltinModule",
  "getMaxListeners", "getegid", "geteuid", "getgid", "getgroups", "getuid", "hasUncaughtExceptionCaptureCallback",
  "hrtime", "kill", "listenerCount", "listeners", "memoryUsage", "nextTick", "off", "on", "once", "pid", "platform",
  "ppid", "prependListener", "prependOnceListener", "rawListeners", "release", "removeAllListeners", "removeListener",
  "report", "resourceUsage", "setMaxListeners", "setSourceMapsEnabled", "setUncaughtExceptionCaptureCallback", "stderr",
  "stdin", "stdout", "title", "umask", "uptime", "version", "versions",
];
const { process } = internal;
// Libraries ask for this to know where they are.
if (isBuiltin("process")) {
  ReflectDefineProperty(process, SymbolToStringTag, {
    __proto__: null, value: "process", writable: false, enumerable: false, configurable: true,
  });
}
for (let i = 0; i < processNames.length && isBuiltin("process"); i++) {
  const name = processNames[i];
  ReflectDefineProperty(process, name, {
    __proto__: null,
    get: () => requireBuiltin("process")[name],
    set: (value) => put(process, name, value),
    enumerable: false, configurable: true,
  });
}
