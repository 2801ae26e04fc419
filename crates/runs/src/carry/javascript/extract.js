// Runs in a discarded fork of the old heap, in a context of its own, and writes the session's JavaScript values to files.

/** @import { Manifest, Variable } from "./common.js" */

import { MOVE_RECORD, VALUES_DIRECTORY, isObject, ownValue, sourceOf } from "./common.js";
import { Encoder } from "./encoder.js";
import { readLeftovers, readPackages } from "./leftovers.js";
import { OriginIndex } from "./origins.js";
import { Patches } from "./patches.js";

/**
 * The session's context.
 * @typedef {object} Realm
 * @property {any} global
 * @property {(expression: string) => any} run Only submitted code, which this is part of, sees a declaration such as `const URL`.
 * @property {(specifier: string, options?: object) => Promise<any>} load
 * @property {any} require
 * @property {any} fs
 * @property {any} types
 * @property {Uint8ArrayConstructor} ByteArray
 * @property {WeakSet<Function>} [topLevelFunctions] The functions that an earlier move has defined.
 */

/**
 * @typedef {object} Binding
 * @property {string} name
 * @property {Variable["binding"]} binding
 * @property {PropertyDescriptor} descriptor
 * @property {string | symbol} [key] For a change to a built-in, whose name is only a description.
 * @property {string[]} [holder]
 * @property {Variable["action"]} [action]
 * @property {string} [mark]
 * @property {boolean} [isOptional]
 */

const IDENTIFIER = /^[$_\p{ID_Start}][$\p{ID_Continue}]*$/u;

/** Whether a `let`, `const` or `class` declaration has the name. @param {Realm} realm @param {string} name */
function isLexical({ global, run }, name) {
  if (!IDENTIFIER.test(name)) return false;
  const descriptor = Object.getOwnPropertyDescriptor(global, name);
  if (descriptor === undefined) return true;
  const marker = {};
  // A property that cannot change is a `var`, or was defined like one.
  if (!Reflect.defineProperty(global, name, { value: marker })) return false;
  try {
    return run(`(() => { let ${name}; })`) && run(name) !== marker;
  } catch (error) {
    // A reserved word cannot be declared, and an uninitialized declaration cannot be read.
    return /** @type {Error} */ (error).name === "ReferenceError";
  } finally {
    Object.defineProperty(global, name, descriptor);
  }
}

/** @param {Realm} realm @param {string} name @returns {Binding[]} */
function readLexical({ run }, name) {
  /** @type {PropertyDescriptor} */
  const descriptor = { writable: true, enumerable: true, configurable: true };
  try {
    descriptor.value = run(name);
  } catch {
    // Its initializer has thrown.
    return [];
  }
  try {
    run(`${name} = ${name}`);
    return [{ name, binding: "let", descriptor }];
  } catch {
    return [{ name, binding: "const", descriptor }];
  }
}

/** @param {Realm} realm @param {string} name @returns {Binding[]} */
function readProperty({ global }, name) {
  const descriptor = Object.getOwnPropertyDescriptor(global, name);
  const isVar = descriptor?.writable && descriptor.enumerable && !descriptor.configurable && IDENTIFIER.test(name);
  return descriptor ? [{ name, binding: isVar ? "var" : "property", descriptor }] : [];
}

/**
 * Packages keep their own state in globals, such as `__zod_globalConfig`, and set it up again when they are imported.
 * @param {Binding} binding
 * @param {string[]} history
 */
const belongsToPackage = ({ name, binding }, history) =>
  binding === "property" && (name.startsWith("__") || name === "module") && !history.some((code) => code.includes(`.${name}`));

/**
 * @param {import("./builtins.js").Entry} entry
 * @param {{ names: string[], history: string[], isHistoryComplete: boolean, baseline: string }} request
 */
export async function extract({ load, run, createRequire }, { names, history: laterHistory, isHistoryComplete, baseline }) {
  const require = createRequire("/workspace/[move].js");
  const global = run("this");
  const record = ownValue(Object.getPrototypeOf(global), MOVE_RECORD);
  const fs = require("node:fs");
  const ByteArray = Object.getPrototypeOf(require("node:buffer").Buffer.prototype).constructor;
  /** @type {Realm} */
  const realm = { global, run, load, require, fs, types: require("node:util").types, ByteArray, topLevelFunctions: record?.functions };
  /** @type {[string, string][]} */
  const earlierAbsences = record ? [...record.absences] : [];
  // A move replaces the history, and records what it has evaluated and imported instead.
  /** @type {string[]} */
  const history = [...JSON.parse(record?.history ?? "[]"), ...laterHistory];

  const present = names.filter((name) => !record?.isTombstone(Object.getOwnPropertyDescriptor(global, name)));
  const lexicalNames = new Set(present.filter((name) => isLexical(realm, name)));
  const bindings = present.flatMap((name) => (lexicalNames.has(name) ? readLexical : readProperty)(realm, name));
  for (const binding of bindings) binding.isOptional = belongsToPackage(binding, history);
  const values = bindings.map(({ descriptor }) => descriptor.value);
  const patches = new Patches(realm, JSON.parse(baseline), new Set(values));
  patches.disarm();
  // This script serializes some arrays and objects of the session's context.
  for (const holder of [run("[]"), run("{}")]) Reflect.deleteProperty(Object.getPrototypeOf(holder), "toJSON");
  const leftovers = readLeftovers(realm);
  const packages = readPackages(realm);

  const origins = new OriginIndex(realm, patches);
  origins.addGlobals(new Set(names.filter((name) => !lexicalNames.has(name))));
  await origins.addModule("require", "node:sqlite");
  await origins.addImportsOf(history);
  if (!isHistoryComplete || (record && !record.history)) await origins.addLikelyModules(packages.asked.map(([key]) => key), values);

  fs.mkdirSync(VALUES_DIRECTORY, { recursive: true });
  const encoder = new Encoder(realm, origins, new Set(values));
  // A method or a URL's parameters can only be recreated through a holder that was found first.
  for (const value of values.filter((value) => isObject(value) && !realm.types.isProxy(value))) {
    if (typeof value === "function" ? /^class\b/.test(sourceOf(value)) : "searchParams" in value) encoder.encode(value);
  }
  const lost = [...patches.lost, ...leftovers.lost];
  const variables = [...bindings, ...patches.bindings].flatMap(({ descriptor, key, ...variable }) => {
    if (encoder.canEncodeKey(key)) return [{ ...variable, property: encoder.encodeProperty(key ?? variable.name, descriptor) }];
    lost.push(variable.name);
    return [];
  });
  encoder.writeNodes();

  const sources = [...encoder.sources];
  const definingRuns = history.filter((code) => sources.some((source) => code.includes(source)));
  // The text of a function from TypeScript is in no run.
  const areAllFound = sources.every((source) => definingRuns.some((code) => code.includes(source)));
  /** @type {Manifest} */
  const manifest = {
    chunkCount: encoder.chunkCount,
    variables,
    hiddenProperties: [...lexicalNames].filter((name) => Object.hasOwn(global, name)),
    earlierAbsences: earlierAbsences.filter(([name]) => !present.includes(name)),
    history: areAllFound ? definingRuns : history,
    isHistoryComplete,
    lost,
    effectImports: [...origins.effectImports],
    sessionModules: [...origins.sessionModules],
    leftovers,
    packages,
  };
  fs.writeFileSync(`${VALUES_DIRECTORY}/manifest`, JSON.stringify(manifest));
  // The worker would serialize an object with the session's `toJSON`.
  return JSON.stringify({ packs: packages.entries.flatMap(({ packs }) => packs.map((/** @type {[string]} */ [id]) => id)) });
}
