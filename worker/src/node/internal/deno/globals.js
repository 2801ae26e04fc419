// The global variables that the crate's files see. User code can neither read nor change this object.

/** Classes that the crate only compares errors with. No operation here throws them. */
const DENO_ERRORS = ["BadResource", "Interrupted", "NotCapable", "NotFound", "TimedOut"];

/** The parts of Deno's namespace that the crate's files use. */
function createDeno() {
  const env = {
    get: (/** @type {string} */ name) => internal.process.env[name],
    toObject: () => ({ ...internal.process.env }),
  };
  return {
    build: { arch: host.machine, os: "linux" },
    cwd: () => require("node:process").cwd(),
    env,
    errors: Object.fromEntries(DENO_ERRORS.map((name) => [name, class extends Error {}])),
    noColor: true,
    pid: 1,
  };
}

/**
 * @param {{ primordials: object }} bootstrap
 * @returns {object}
 */
module.exports = (bootstrap) => {
  // `util.format` takes the own properties of `globalThis` for the language's built-in classes, so the rest is inherited.
  const inherited = Object.create(null);
  const globals = Object.create(inherited);
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    const { value } = /** @type {PropertyDescriptor} */ (Object.getOwnPropertyDescriptor(globalThis, name));
    if (value !== undefined) (name in bootstrap.primordials ? globals : inherited)[name] = value;
  }
  Object.assign(globals, { __bootstrap: bootstrap, Deno: createDeno(), globalThis: globals, process: internal.process });

  // A file reads its globals when it starts, which is too early to load another module.
  for (const name of ["setTimeout", "setInterval", "setImmediate", "clearTimeout", "clearInterval", "clearImmediate"]) {
    globals[name] = (/** @type {unknown[]} */ ...args) => require("node:timers")[name](...args);
  }
  return globals;
};
