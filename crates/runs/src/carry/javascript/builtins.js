// Describes the globals and the built-in modules. The description of an empty heap, the baseline, shows what a session has changed.

import { isObject, markOf, ownValue } from "./common.js";

/**
 * The position of the object's holder, or -1 for a root; its key there; and its members' labels and marks.
 * @typedef {[number, string, string]} SurveyedObject
 */

/**
 * @typedef {object} Baseline
 * @property {SurveyedObject[]} objects
 * @property {string[]} listeners
 */

/** @typedef {{ key: string | symbol, descriptor?: PropertyDescriptor, value: unknown, mark: string }} Member */
/** @typedef {{ holder: object, event: string | symbol, callback: Function, isOnce: boolean, mark: string }} Listener */
/** @typedef {{ load: (specifier: string, options?: object) => Promise<any>, run: (code: string) => any, createRequire: (path: string) => any }} Entry */

export const GLOBAL_ROOT = "globalThis";
export const PROTOTYPE_LABEL = "__proto__";
export const EXTENSIBLE_LABEL = "[[Extensible]]";
/** Ends the mark of a function that has members of its own. Only those functions are described. */
export const HOLDER_SUFFIX = "+";
/** `domain` replaces methods of `EventEmitter`, which would hide the session's. The others hold the runtime's pools. */
const SKIPPED_MODULE = /^node:(domain$|_)/;
const FUNCTION_KEYS = ["length", "name", "arguments", "caller"];
const WELL_KNOWN_SYMBOLS = new Set(Object.getOwnPropertyNames(Symbol).map((name) => ownValue(Symbol, name)));

/** Loads all built-in modules, because one may add to the members of another. @param {any} global @param {any} require */
export function loadRoots(global, require) {
  /** @type {Map<string, any>} */
  const roots = new Map([["node:process", require("node:process")], [GLOBAL_ROOT, global]]);
  for (const name of require("node:module").builtinModules) {
    const specifier = name.replace(/^(node:)?/, "node:");
    try {
      if (!SKIPPED_MODULE.test(specifier)) roots.set(specifier, require(specifier));
    } catch {
      // The session's patches keep it from loading, so the session cannot have changed it.
    }
  }
  return roots;
}

/** Whether accessors at this path hold settings or lazy exports. Those of a prototype need an instance. @param {string[]} path */
export const hasReadableAccessors = (path) =>
  path[0] !== GLOBAL_ROOT && path.length <= 2 && path[1] !== "prototype" && path[1] !== PROTOTYPE_LABEL;

/** @param {Function} definition */
function hasMembers(definition) {
  return Object.getOwnPropertyNames(definition).some((key) => {
    const prototype = key === "prototype" ? ownValue(definition, key) : undefined;
    if (!isObject(prototype)) return !FUNCTION_KEYS.includes(key);
    return /^[A-Z]/.test(ownValue(definition, "name")) || Object.getOwnPropertyNames(prototype).length > 1;
  });
}

/**
 * @param {any} holder
 * @param {boolean} readsAccessors
 * @param {(value: unknown) => boolean} isProxy
 * @param {Set<unknown>} [ownSymbols] The runtime adds keys that are symbols of its own at any time, so only these count.
 * @returns {Map<string, Member>}
 */
export function readMembers(holder, readsAccessors, isProxy, ownSymbols) {
  /** @type {Map<string, Member>} */
  const members = new Map();
  for (const key of Reflect.ownKeys(holder)) {
    if (typeof key === "symbol" && !WELL_KNOWN_SYMBOLS.has(key) && !Symbol.keyFor(key) && !ownSymbols?.has(key)) continue;
    if (typeof holder === "function" && FUNCTION_KEYS.includes(/** @type {string} */ (key))) continue;
    let descriptor = Object.getOwnPropertyDescriptor(holder, key) ?? {};
    let { value } = descriptor;
    if (descriptor.get && readsAccessors) {
      try {
        value = holder[key];
      } catch {
        // The sandbox lacks this feature.
      }
      // A lazy getter replaces itself.
      descriptor = Object.getOwnPropertyDescriptor(holder, key) ?? {};
    }
    const accessors = "value" in descriptor ? "" : `${markOf(descriptor.get, isProxy)}/${markOf(descriptor.set, isProxy)}\n`;
    // Nobody can have assigned what has only a getter, and its value may change by itself.
    const mark = accessors + (accessors && !descriptor.set && !isObject(value) ? "" : markOf(value, isProxy));
    const suffix = typeof value === "function" && !isProxy(value) && hasMembers(value) ? HOLDER_SUFFIX : "";
    members.set(String(key), { key, descriptor, value, mark: mark + suffix });
  }
  const prototype = Object.getPrototypeOf(holder);
  if (!members.has(PROTOTYPE_LABEL)) members.set(PROTOTYPE_LABEL, { key: PROTOTYPE_LABEL, value: prototype, mark: markOf(prototype, isProxy) });
  if (!Object.isExtensible(holder)) members.set(EXTENSIBLE_LABEL, { key: EXTENSIBLE_LABEL, value: false, mark: "false" });
  return members;
}

/** @param {Map<string, Member>} members */
export const marksOf = (members) => Array.from(members, ([label, { mark }]) => `${label}\t${mark}`).join("\v");

/** @param {string} marks */
export const parseMarks = (marks) => new Map(marks.split("\v").map((entry) => /** @type {[string, string]} */ (entry.split("\t"))));

/** Returns the listeners of `process` and of the global object. @param {any} global @param {any} require @returns {Listener[]} */
export function readListeners(global, require) {
  const process = require("node:process");
  const { isProxy } = require("node:util").types;
  // The runtime adds its own listeners to the global object with the first one of this kind.
  const ignore = () => {};
  process.on("uncaughtException", ignore).off("uncaughtException", ignore);
  /** @type {(holder: object, event: string | symbol, callback: Function, isOnce: boolean) => Listener} */
  const listener = (holder, event, callback, isOnce) => ({ holder, event, callback, isOnce, mark: `${String(event)} ${markOf(callback, isProxy)}` });
  const listeners = [];
  for (const event of process.eventNames()) {
    for (const raw of process.rawListeners(event)) listeners.push(listener(process, event, raw.listener ?? raw, raw.listener !== undefined));
  }
  // `events.getEventListeners` reads this accessor, but only for one type of event.
  for (const [event, entries] of Object.entries(global[Symbol.for("nodejs.event_target.data")]?.listeners ?? {})) {
    for (const { callback } of entries) listeners.push(listener(global, event, callback, false));
  }
  return listeners;
}

/** Runs in an empty heap of the old engine. @param {Entry} entry */
export function survey({ run, createRequire }) {
  const require = createRequire("/workspace/[move].js");
  const global = run("this");
  const { isProxy } = require("node:util").types;
  const roots = loadRoots(global, require);
  const listeners = readListeners(global, require).map(({ mark }) => mark);
  // These have the environment, the tombstones of absent variables, and the session's modules.
  const seen = new Set([require("node:process").env, Object.getPrototypeOf(global), require.cache, global.module, global.exports]);
  seen.add(require("node:events"));
  /** @type {[any, number, string[]][]} */
  const queue = [];
  /** @param {unknown} value @param {number} parent @param {string[]} path */
  const add = (value, parent, path) => {
    if (isObject(value) && !seen.has(value) && !isProxy(value) && !ArrayBuffer.isView(value)) queue.push([value, parent, path]);
    seen.add(value);
  };
  /** @type {SurveyedObject[]} */
  const objects = [];
  /** These come last, so that `Array.prototype` is not named after an array. @type {[unknown, number, string[]][]} */
  const prototypes = [];
  const visitAll = () => {
    while (objects.length < queue.length || prototypes.length > 0) {
      if (objects.length === queue.length) {
        for (const entry of prototypes.splice(0)) add(...entry);
        continue;
      }
      const [holder, parent, path] = queue[objects.length];
      const members = readMembers(holder, hasReadableAccessors(path), isProxy);
      for (const { key, value, mark } of members.values()) {
        if (typeof key !== "string" || (typeof value === "function" && !mark.endsWith(HOLDER_SUFFIX))) continue;
        if (key === PROTOTYPE_LABEL) prototypes.push([value, objects.length, [...path, key]]);
        else if (!key.startsWith("_")) add(value, objects.length, [...path, key]);
      }
      objects.push([parent, /** @type {string} */ (path.at(-1)), marksOf(members)]);
    }
  };
  // Modules also reach the standard objects, which must get their usual names. `process` only inherits from `events`.
  for (const name of ["node:process", GLOBAL_ROOT]) add(roots.get(name), -1, [name]);
  visitAll();
  seen.delete(require("node:events"));
  for (const [name, root] of roots) add(root, -1, [name]);
  visitAll();
  /** @type {Baseline} */
  const baseline = { objects, listeners };
  return JSON.stringify(baseline);
}
