// What a package.json says: of the files around it, and of what a package exports and imports.

const { coded } = require("internal:fs/errors");
const { dirname, isFile, isInstalled, isSame, join, take } = require("internal:modules/files");

/**
 * @typedef {import("./files").Snapshot} Snapshot
 * @typedef {{ directory: string, taken: Snapshot, data: any }} Package
 */

/** By their directories. @type {Map<string, Package>} */
const known = new Map();

/** How often one of them has become another. */
let changes = 0;

/** The package.json in a directory; its `data` is nothing if there is none. @returns {Package} */
const read = (directory) => {
  const before = known.get(directory);
  if (before !== undefined && isSame(before.taken)) return before;
  if (before !== undefined) changes++;
  const path = join(directory, "package.json");
  const taken = take(path);
  let data;
  if (taken.text !== undefined) {
    try {
      data = JSON.parse(taken.text);
    } catch (error) {
      throw coded(Error, "ERR_INVALID_PACKAGE_CONFIG", `Invalid package config ${path}. ${error.message}`);
    }
    if (data === null || typeof data !== "object") data = {};
    Object.setPrototypeOf(data, null);
  }
  const found = { directory, taken, data };
  known.set(directory, found);
  return found;
};
exports.read = read;

/** Other files that affect resolution, by path. @type {Map<string, Snapshot>} */
const watched = new Map();

/** The current snapshot of a file whose changes count like those of a package.json. @returns {Snapshot} */
exports.watch = (path) => {
  const before = watched.get(path);
  if (before !== undefined && isSame(before)) return before;
  if (before !== undefined) changes++;
  const snapshot = take(path);
  if (snapshot.text === undefined) watched.delete(path);
  else watched.set(path, snapshot);
  return snapshot;
};

/** The path of the nearest tsconfig.json. Installed packages are already compiled, so they have none. */
exports.tsconfigAround = (file) => {
  if (isInstalled(file)) return undefined;
  for (let directory = dirname(file); ; directory = dirname(directory)) {
    const path = join(directory, "tsconfig.json");
    if (isFile(path)) return path;
    if (directory === "/") return undefined;
  }
};

/** A number that is another one when a package.json that was looked for has changed. */
exports.changes = () => {
  for (const path of [...watched.keys()]) exports.watch(path);
  for (const directory of [...known.keys()]) {
    try {
      read(directory);
    } catch {
      // It is no JSON any more, which has counted.
    }
  }
  return changes;
};

/** The package that a file belongs to. @param {string} file @returns {Package | undefined} */
exports.around = (file) => {
  for (let directory = dirname(file); !directory.endsWith("/node_modules"); directory = dirname(directory)) {
    const found = read(directory);
    if (found.data !== undefined) return found;
    if (directory === "/") break;
  }
  return undefined;
};

/** The error for machine code that a file is or asks for. @param {string} file @param {string} what */
exports.nativeAddOn = (file, what) => {
  let found = exports.around(file);
  // One without a name only tells the type of a directory.
  while (found !== undefined && found.data.name === undefined && found.directory !== "/") {
    found = exports.around(found.directory);
  }
  const who = found?.data.name === undefined ? "The code" : `The package '${found.data.name}'`;
  const reason = `${who} needs a native add-on (${what}), but native add-ons cannot be loaded in the sandbox`;
  const usual = `use a package that is written in JavaScript or WebAssembly, or ${require("internal:packages/alternatives").USE_A_COMMAND}`;
  const createError = (alternative = usual) => coded(Error, "ERR_DLOPEN_DISABLED", `${reason}: ${alternative}`);
  return require("internal:packages/refusals").refuse(createError, file);
};

const has = (object, key) => Object.prototype.hasOwnProperty.call(object, key);

const invalidTarget = (from, key, target) => coded(
  Error, "ERR_INVALID_PACKAGE_TARGET",
  `Invalid target ${JSON.stringify(target)} for "${key}" in the package config ${from.directory}/package.json`,
);

// A part of a path that leads out of the package, or into another one.
const leadsOut = /(?:^|[\\/])(?:\.|\.\.|node_modules|%2e|%2e%2e)(?:[\\/]|$)/i;

/**
 * What a target stands for: a path, `{ specifier }` of another package, `null` if it is closed, or nothing.
 * @param {Package} from
 * @param {string} key
 * @param {any} target
 * @param {string | undefined} match what stands for `*`
 * @param {Set<string>} conditions
 */
const targetOf = (from, key, target, match, conditions) => {
  if (typeof target === "string") {
    const filled = match === undefined ? target : target.replaceAll("*", () => match);
    if (!target.startsWith("./")) {
      if (key[0] !== "#" || target.startsWith("../") || target[0] === "/") throw invalidTarget(from, key, target);
      return { specifier: filled };
    }
    if (leadsOut.test(target.slice(2)) || (match !== undefined && leadsOut.test(match))) {
      throw invalidTarget(from, key, target);
    }
    return join(from.directory, filled);
  }
  if (Array.isArray(target)) {
    let failure;
    for (const each of target) {
      try {
        const found = targetOf(from, key, each, match, conditions);
        if (found !== undefined && found !== null) return found;
      } catch (error) {
        if (error.code !== "ERR_INVALID_PACKAGE_TARGET") throw error;
        failure = error;
      }
    }
    if (failure !== undefined) throw failure;
    return null;
  }
  if (target === null) return null;
  if (typeof target !== "object") throw invalidTarget(from, key, target);
  for (const condition of Object.keys(target)) {
    if (condition !== "default" && !conditions.has(condition)) continue;
    const found = targetOf(from, key, target[condition], match, conditions);
    if (found !== undefined) return found;
  }
  return undefined;
};

/** Of two patterns the one with the longer beginning comes first, then the longer one. */
const comparePatterns = (a, b) => b.indexOf("*") - a.indexOf("*") || b.length - a.length;

/** What `key` stands for in a table of exports or imports. */
const lookUp = (from, key, table, conditions) => {
  if (has(table, key) && !key.includes("*") && !key.endsWith("/")) {
    return targetOf(from, key, table[key], undefined, conditions);
  }
  const fits = (pattern) => {
    const star = pattern.indexOf("*");
    if (star === -1 || star !== pattern.lastIndexOf("*") || key.length < pattern.length) return false;
    return key.startsWith(pattern.slice(0, star)) && key.endsWith(pattern.slice(star + 1));
  };
  const [best] = Object.keys(table).filter(fits).sort(comparePatterns);
  if (best === undefined) return undefined;
  const star = best.indexOf("*");
  const match = key.slice(star, key.length - (best.length - star - 1));
  return targetOf(from, best, table[best], match, conditions);
};

/**
 * The file that a package exports as `subpath`, which is `.` or begins with `./`.
 * @param {Package} from
 * @param {string} subpath
 * @param {Set<string>} conditions
 * @param {string} parent who asks
 * @returns {string}
 */
exports.exported = (from, subpath, conditions, parent) => {
  const { exports: given } = from.data;
  const config = `${from.directory}/package.json`;
  const keys = typeof given === "object" && !Array.isArray(given) ? Object.keys(given) : [];
  const dotted = keys.filter((key) => key[0] === ".").length;
  if (dotted > 0 && dotted < keys.length) {
    const message = `Invalid package config ${config}. "exports" has both paths and conditions`;
    throw coded(Error, "ERR_INVALID_PACKAGE_CONFIG", message);
  }
  const found = lookUp(from, subpath, dotted > 0 ? given : { __proto__: null, ".": given }, conditions);
  if (typeof found === "string") return found;
  const what = subpath === "."
    ? 'No "exports" main defined'
    : `Package subpath '${subpath}' is not defined by "exports"`;
  throw coded(Error, "ERR_PACKAGE_PATH_NOT_EXPORTED", `${what} in ${config} imported from ${parent}`);
};

/**
 * What a name with `#` stands for in the package of who asks: a path, or `{ specifier }`.
 * @param {string} name
 * @param {Set<string>} conditions
 * @param {string} parent
 */
exports.imported = (name, conditions, parent) => {
  const from = exports.around(parent);
  const table = from?.data.imports;
  if (table !== null && typeof table === "object" && name !== "#") {
    const found = lookUp(from, name, table, conditions);
    if (found !== undefined && found !== null) return found;
  }
  const where = from === undefined ? "" : ` in package ${from.directory}/package.json`;
  const message = `Package import specifier "${name}" is not defined${where} imported from ${parent}`;
  throw coded(TypeError, "ERR_PACKAGE_IMPORT_NOT_DEFINED", message);
};
