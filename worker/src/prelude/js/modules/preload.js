// Which of Node's modules are there when a run begins. This happens once, before there is any user code.

const { Error, ReflectOwnKeys, globalThis } = internal.primordials;
const { process, touchedGlobals } = internal;
const { forgetModules, requireBuiltin } = internal.modules;

// Each module costs all forks some pages to copy, so the others are loaded when somebody asks for them.
const PRELOADED = [
  "internal:deno/loader", "internal:deno/adapters",
  "buffer", "crypto", "events", "fs", "fs/promises", "http", "module", "os", "path", "process", "stream", "timers", "url", "util",
  "zlib",
  "internal:modules/load", "internal:modules/prepared", "internal:modules/registry", "internal:modules/resolve",
  "internal:tools/globals",
];
const GLOBALS = ["Buffer", "clearImmediate", "setImmediate"];

/**
 * Loads modules to try them out. `process` adds to the object that code has by this name, so there it gets another one.
 * @param {string[]} names
 */
internal.beginTrial = (names) => {
  internal.process = { env: {} };
  for (let i = 0; i < names.length; i++) requireBuiltin(names[i]);
};

/** Forgets them with all that they have come to, and loads those that stay. */
internal.endTrial = () => {
  // Such a name would go on to stand for what is forgotten.
  if (ReflectOwnKeys(touchedGlobals).length > 0) throw new Error("preloading modules accessed a global variable");
  requireBuiltin("internal:modules/records").forgetAll();
  forgetModules();
  internal.process = process;
  internal.modules.importTracer = internal.modules.requireTracer = undefined;
  internal.exportsOfModule = internal.checkSocketInterception = internal.refusalOfRun = undefined;
  for (let i = 0; i < PRELOADED.length; i++) requireBuiltin(PRELOADED[i]);
  // Their first touch would write to the global object.
  for (let i = 0; i < GLOBALS.length; i++) void globalThis[GLOBALS[i]];
  // What they did left its marks in `RegExp.$1` and its kin.
  /(?:)/.exec("");
};
