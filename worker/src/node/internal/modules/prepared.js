// Imports that another process has made before (`prepare.js`): which files they come to, in one reply. It holds for each
// package for as long as nobody has changed its files, so these need not be read.

const { installed, isUntouched } = require("internal:modules/installed");
const { dropPrepared, fetchPrepared, preparedStamp, preparedText, shared } = host;
const { UNTIDY, WORKSPACE_MB, modules } = internal;
const { parse, stringify } = JSON;

/**
 * An import of a package by code outside of all packages. `packages` are all that it may need.
 * @typedef {{ id: string, subpath: string, isRequired: boolean, isBare: boolean }} Wanted
 * @typedef {Wanted & { stamp: string, packages: import("./installed").Installed[] }} Request
 */

/**
 * `owner` is the number of its package in the request. `imports` has `isRequired`, a specifier and the number of a
 * file, over and over; `names` is what the text of CommonJS tells of its exports, if an import has asked for that.
 * @typedef {[address: string, path: string, owner: number, kind: string, type: string | null,
 *   imports: (boolean | string | number)[], names: [string[], string[]] | null]} Planned
 * @typedef {{ entry: number, files: Planned[] }} Plan
 */

/** A file of a plan. */
class File {
  #planned;
  #all;
  /** By `require` or not, the files that its specifiers lead to. @type {Map<string, File>[] | undefined} */
  #imports;

  /** @param {Planned} planned @param {File[]} all @param {() => boolean} holds */
  constructor(planned, all, holds) {
    this.#planned = planned;
    this.#all = all;
    this.address = planned[0];
    this.path = planned[1];
    this.holds = holds;
  }

  /** The address that a specifier in it stands for. @returns {string | undefined} */
  resolve(specifier, isRequired) {
    if (this.#imports === undefined) {
      const imports = this.#planned[5];
      this.#imports = [new Map(), new Map()];
      for (let i = 0; i < imports.length; i += 3) {
        this.#imports[+imports[i]].set(imports[i + 1], this.#all[imports[i + 2]]);
      }
    }
    const target = this.#imports[+isRequired].get(specifier);
    return target?.holds() ? target.address : undefined;
  }

  /** What `read.js` would find out. */
  read() {
    const { 3: kind, 4: type, 6: names } = this.#planned;
    const { path, holds } = this;
    const text = preparedText(kind === "module" ? this.address : path);
    return { kind, type: type ?? undefined, names, taken: { path, node: null, change: 0, text, holds } };
  }
}

/** Those of this run, by their addresses and by their paths. @type {Map<string, File>} */
const files = new Map();

const ofThisRun = {
  /** @param {string} name @returns {File | undefined} */
  find(name) {
    const file = files.get(name);
    return file?.holds() ? file : undefined;
  },
  tidy() {
    modules.prepared = undefined;
    files.clear();
    dropPrepared();
  },
};

/** A package and all that it needs, in an order that is the same in each session. @param {string} id */
const withAllNeeded = (id) => {
  const ids = new Set([id]);
  // It grows while it is gone through.
  for (const each of ids) for (const other of Object.values(installed.get(each).dependencies)) ids.add(other);
  return [...ids].map((each) => installed.get(each));
};

/** The address of the file that is wanted, where the node has the plan for it. @param {Wanted} wanted */
const fetchPlan = (wanted) => {
  if (shared[WORKSPACE_MB] === 0) return undefined;
  shared[UNTIDY] = 1;
  const all = withAllNeeded(wanted.id);
  const packages = all.map(({ id, dependencies, native, packs, index_end, code_end }) =>
    ({ id, dependencies, native, packs, index_end, code_end }));
  modules.prepared = ofThisRun;
  const json = fetchPrepared(stringify({ ...wanted, stamp: preparedStamp, packages }));
  if (json === undefined) return undefined;
  /** @type {Plan} */
  const plan = parse(json);
  const holds = all.map((it) => () => isUntouched(it));
  const made = [];
  for (let i = 0; i < plan.files.length; i++) {
    const file = (made[i] = new File(plan.files[i], made, holds[plan.files[i][2]]));
    files.set(file.address, file).set(file.path, file);
  }
  return made[plan.entry].address;
};

/** The same; a session asks once. @param {Wanted} wanted @returns {string | undefined} */
module.exports = (wanted) => {
  const it = installed.get(wanted.id);
  const key = `${wanted.isRequired} ${wanted.isBare} ${wanted.subpath}`;
  it.asked ??= new Map();
  if (!it.asked.has(key)) it.asked.set(key, fetchPlan(wanted));
  const address = it.asked.get(key);
  return address !== undefined && isUntouched(it) ? address : undefined;
};
