// Runs in the new heap. It rebuilds the values, and returns the code of the run that declares them and cleans up.

/** @import { Manifest, Variable } from "./common.js" */

import { MOVE_DIRECTORY, MOVE_RECORD, VALUES_DIRECTORY, isObject, markOf, ownValue, walk, zoneMark } from "./common.js";
import { Decoder, positionsOfProperty } from "./decoder.js";

/** The global through which the last run gets the values. The session's declarations cannot shadow it. */
const HANDOVER = "move\u00b7values";
const SESSION_DIRECTORIES = ["/workspace", "/tmp"];

const fs = require("node:fs");

/** @param {{ entries: any[], asked: [string, string][], shared?: [string, string][] }} packages */
function installPackages({ entries, asked, shared }) {
  const tables = require("node:module")._packageTables();
  for (const entry of entries) {
    tables.installed.set(entry.id, { ...entry, dependencies: { __proto__: null, ...entry.dependencies }, isChanged: undefined });
    for (const peer of entry.peers) tables.shared.set(peer, entry.dependencies[peer]);
  }
  for (const [key, id] of asked) {
    tables.asked.set(key, id);
    tables.shared.set(id.slice(0, id.lastIndexOf("@")), id);
  }
  for (const [name, id] of shared ?? []) tables.shared.set(name, id);
}

/** Creates what the node has not. It can be repeated. @param {any[]} entries */
function completeFiles(entries) {
  for (const { path, isDirectory, base64, target, sameAs } of entries) {
    if (isDirectory) fs.mkdirSync(path, { recursive: true });
    if (base64 !== undefined) fs.writeFileSync(path, base64, "base64");
    if (target !== undefined || sameAs !== undefined) fs.rmSync(path, { force: true });
    if (target !== undefined) fs.symlinkSync(target, path);
    if (sameAs !== undefined) fs.linkSync(sameAs, path);
  }
}

function listFiles() {
  /** @type {Set<string>} */
  const paths = new Set();
  for (const top of SESSION_DIRECTORIES) walk(fs, top, (path) => Boolean(paths.add(path)));
  return paths;
}

/** Returns the names of what was left out. An older engine may have ignored `TZ`, and kept values that are not strings. @param {[string, any][]} entries @param {string} zone */
function restoreEnvironment(entries, zone) {
  const omitted = entries.filter(([, value]) => typeof value !== "string").map(([name]) => `process.env.${name}`);
  const { TZ, ...others } = Object.fromEntries(entries.filter(([, value]) => typeof value === "string"));
  Object.assign(process.env, others);
  if (TZ === undefined) return omitted;
  try {
    process.env.TZ = TZ;
    if (zoneMark() === zone) return omitted;
  } catch {
    // It names no zone.
  }
  delete process.env.TZ;
  return [...omitted, "process.env.TZ"];
}

/** Makes a variable's stale descriptor fail, instead of reaching a file that is opened later. @param {number[]} descriptors */
function reserveDescriptors(descriptors) {
  const opened = [];
  while ((opened.at(-1) ?? 0) < (descriptors.at(-1) ?? 0)) opened.push(fs.openSync("/"));
  for (const descriptor of opened.filter((descriptor) => !descriptors.includes(descriptor))) fs.closeSync(descriptor);
}

/** Removes what the imports have created, and the scripts. @param {any[]} entries @param {Set<string>} paths */
function finishFiles(entries, paths) {
  completeFiles(entries);
  for (const top of SESSION_DIRECTORIES) {
    walk(fs, top, (path) => {
      if (!paths.has(path)) fs.rmSync(path, { recursive: true });
      return paths.has(path);
    });
  }
  for (const language of fs.readdirSync(MOVE_DIRECTORY).filter((/** @type {string} */ name) => !name.includes("."))) {
    for (const name of fs.readdirSync(`${MOVE_DIRECTORY}/${language}`)) {
      if (name.endsWith(".sqlite")) fs.renameSync(`${MOVE_DIRECTORY}/${language}/${name}`, `/tmp/${name}`);
    }
  }
  fs.rmSync(MOVE_DIRECTORY, { recursive: true });
  for (const { path, mode, modifiedMs, linkModifiedMs } of entries) {
    if (linkModifiedMs !== undefined) fs.lutimesSync(path, new Date(linkModifiedMs), new Date(linkModifiedMs));
    if (mode === undefined) continue;
    fs.chmodSync(path, mode);
    fs.utimesSync(path, new Date(modifiedMs), new Date(modifiedMs));
  }
}

/**
 * Makes each use of an absent variable throw, until the session assigns or declares it.
 * @param {Map<string, string>} absences
 * @param {Function[]} functions
 * @param {string} history The code that stands for the earlier runs in the next move, as JSON.
 */
function placeTombstones(absences, functions, history) {
  // The session may replace these later.
  const AbsenceError = ReferenceError;
  const { defineProperty, deleteProperty } = Reflect;
  const global = globalThis;
  const prototype = Object.getPrototypeOf(global);
  const getters = new WeakSet();
  for (const [name, reason] of absences) {
    // The prototype's properties are not listed as variables, but a built-in of the same name would hide them.
    const holder = Object.hasOwn(global, name) ? global : prototype;
    const get = () => {
      throw new AbsenceError(`${name} was not carried when this session moved to a new engine, because ${reason}. Define it again.`);
    };
    const set = (/** @type {unknown} */ value) => {
      deleteProperty(holder, name);
      defineProperty(global, name, { value, writable: true, enumerable: true, configurable: true });
    };
    getters.add(get);
    defineProperty(holder, name, { get, set, enumerable: false, configurable: true });
  }
  const isTombstone = (/** @type {PropertyDescriptor | undefined} */ descriptor) => descriptor?.get && getters.has(descriptor.get);
  defineProperty(prototype, MOVE_RECORD, { value: { absences, functions: new WeakSet(functions), history, isTombstone } });
}

/**
 * @param {Manifest} manifest
 * @param {Decoder} decoder
 * @param {string[]} lost
 * @returns {[string, string[]][]} Sentences, and the names that each applies to.
 */
function remarksOn({ packages, leftovers, sessionModules }, { definer }, lost) {
  const assumed = [...(definer?.assumed ?? [])].map((definition) => ownValue(definition, "name")).map((name) => (typeof name === "string" && name) || "(anonymous)");
  const changed = packages.entries.filter((/** @type {any} */ entry) => entry.isChanged).map((/** @type {any} */ entry) => entry.id);
  const imported = packages.asked.map((/** @type {string[]} */ [, id]) => id.slice(0, id.lastIndexOf("@")));
  return [
    ["These changes to JavaScript's global state could not be copied, and are undone until you repeat them", lost],
    ["These functions now use the top-level variables, which is wrong only if one was a closure", assumed],
    ["The private state of these JavaScript modules is reset, so repeat their set-up", [...sessionModules.filter((name) => !name.endsWith(".json")), ...imported]],
    ["Changes to the files of these packages are undone", changed],
    ["These file descriptors are closed", leftovers.descriptors.map(String)],
  ];
}

/** Returns the built-in at a path, if this engine has it. @param {string[]} path @returns {any} */
function findHolder([root, ...path]) {
  try {
    return path.reduce((value, key) => value[key], root.startsWith("node:") ? require(root) : globalThis);
  } catch {
    return undefined;
  }
}

/**
 * Returns a function that repeats a change. It uses no built-in that an earlier change may have replaced.
 * @param {any} holder
 * @param {PropertyKey} key
 * @param {PropertyDescriptor} descriptor
 * @param {Variable["action"]} action
 * @returns {() => unknown}
 */
function changeOf(holder, key, descriptor, action) {
  if (action === "on" || action === "once") return holder[action].bind(holder, key, descriptor.value);
  if (action === "assign") return Reflect.set.bind(null, holder, key, descriptor.value, holder);
  if (action === "delete") return Reflect.deleteProperty.bind(null, holder, key);
  return Reflect.defineProperty.bind(null, holder, key, Object.setPrototypeOf(descriptor, null));
}

/** @param {(code: string) => any} evaluate */
export async function restore(evaluate) {
  /** @type {Manifest} */
  const manifest = JSON.parse(fs.readFileSync(`${VALUES_DIRECTORY}/manifest`, "utf8"));
  const { entries, descriptors, directory, environment, zone, umask } = manifest.leftovers;
  installPackages(manifest.packages);
  completeFiles(entries);
  const paths = listFiles();
  reserveDescriptors(descriptors);
  const lost = [...manifest.lost, ...restoreEnvironment(environment, zone)];
  const hidden = manifest.hiddenProperties.filter((name) => !Object.hasOwn(globalThis, name));
  const decoder = new Decoder(manifest, evaluate);
  await decoder.rebuild();

  /** @type {[string, string][]} */
  const absent = hidden.map((name) => [`globalThis.${name}`, "a declaration of the same name hid it"]);
  const absences = new Map(manifest.earlierAbsences);
  /** @type {[Variable, unknown][]} */
  const declared = [];
  /** @type {(() => unknown)[]} */
  const changes = [];
  const { isProxy } = require("node:util").types;
  for (const variable of manifest.variables) {
    const { name, binding, holder: path, action, mark, property, isOptional } = variable;
    const holder = path ? findHolder(path) : globalThis;
    const key = decoder.decode(property[0]);
    const isRepeated = isObject(holder) && mark !== undefined && Object.hasOwn(holder, key) && markOf(ownValue(holder, key), isProxy) === mark;
    if (isRepeated || (isOptional && (name in holder || name === "module"))) continue;
    const failure = positionsOfProperty(property).map((position) => decoder.failures.get(position)).find(Boolean);
    if (failure === undefined && isObject(holder)) {
      if (binding === "property") changes.push(changeOf(holder, key, decoder.descriptorOf(property), action));
      else declared.push([variable, decoder.decode(property[1])]);
    } else if (failure === undefined || path || isOptional) {
      lost.push(name);
    } else {
      const reason = `it ${failure[1] ? "needs" : "is"} ${failure[0]}`;
      absent.push([name, reason]);
      absences.set(name, reason);
    }
  }
  const remarks = remarksOn(manifest, decoder, lost);
  const { deleteProperty } = Reflect;
  const global = globalThis;
  const { functions } = decoder;
  const history = JSON.stringify([...(decoder.definer?.evaluated ?? []), ...decoder.imports]);
  const finish = () => {
    deleteProperty(global, HANDOVER);
    finishFiles(entries, paths);
    process.umask(umask);
    if (fs.existsSync(directory)) process.chdir(directory);
    placeTombstones(absences, functions, history);
    // Last, because these may replace built-ins.
    for (let index = 0; index < changes.length; index++) changes[index]();
  };
  Reflect.defineProperty(global, HANDOVER, { value: { values: declared.map(([, value]) => value), finish }, configurable: true });
  const declarations = declared.map(([{ binding, name }], index) => `${binding} ${name} = ${HANDOVER}.values[${index}];\n`);
  return {
    absent,
    remarks,
    has_imported_files: decoder.importedFiles.size > 0,
    declarations: `// Declares the variables that the session had in its previous engine.\n${declarations.join("")}${HANDOVER}.finish();`,
  };
}
