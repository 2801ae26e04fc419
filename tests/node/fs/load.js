// Loads the worker's `fs` in this Node, with an empty workspace. Node's own modules stand in for all that `fs` needs
// from the rest of the worker; tests/node/scripts/fs/ tests it in the product.

"use strict";

const { AsyncResource } = require("node:async_hooks");
const { readFileSync } = require("node:fs");
const { join } = require("node:path");
const { runInThisContext } = require("node:vm");
// These need --expose-internals.
const errors = require("internal/errors");
const { primordials } = require("internal/test/binding");
const validators = require("internal/validators");

const FOLDER = join(__dirname, "../../../worker/src/node");
const OURS = /^(?:internal:)?(?:ask|cwd|fs|process\/umask|workspace)\b/u;

const unavailable = (what) =>
  Object.assign(new Error(`${what} is not available`), { code: "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM" });

const standIns = {
  "internal:async_context": {
    get: () => new AsyncResource("fs"),
    callIn: (context, callback, self, args) => context.runInAsyncScope(callback, self, ...args),
  },
  "internal:errors": { ...errors, unavailable },
  "internal:validators": validators,
};

// `shared` stays zero, which means that no node answers, so all files are in memory.
const host = { dropBytes() {}, fetchPages() {}, recordClockRead() {}, shared: new Int32Array(4), untrackedDateMs: Date.now };
const internal = {
  PACKING: 0, RUN: 1, UNTIDY: 2, WORKSPACE_MB: 3, createTask: (run) => run, modules: {}, pauseHooks: [], queueTask: setImmediate,
  primordials: {
    __proto__: primordials,
    define: (target, key, value, enumerable = false) =>
      Object.defineProperty(target, key, { value, enumerable, writable: true, configurable: true }),
    list: () => Object.setPrototypeOf([], null),
  },
};

/** The `require` of the built-in modules. */
exports.load = () => {
  const modules = new Map();
  const requireFresh = (id) => {
    const name = id.replace(/^node:/u, "");
    if (!OURS.test(name)) return standIns[name] ?? require(name);
    if (!modules.has(name)) {
      const filename = join(FOLDER, `${name.replace(":", "/")}.js`);
      const start = '(function (exports, require, module, internal, host) { "use strict"; ';
      const run = runInThisContext(`${start}${readFileSync(filename, "utf8")}\n})`, { filename });
      const module = { exports: {} };
      modules.set(name, module);
      run.call(undefined, module.exports, requireFresh, module, internal, host);
    }
    return modules.get(name).exports;
  };
  return requireFresh;
};
