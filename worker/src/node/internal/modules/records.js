// The modules that were made of files, by their addresses. A later run sees the files as they are then: what has
// changed, and whatever imports that, is made anew; the rest stays the same object.

const { isSame } = require("internal:modules/files");
const packages = require("internal:modules/packages");
const { changes, changesOfNames } = require("internal:workspace/nodes");
const { dirname } = require("path");
const { forgetModule, shared } = host;
const { RUN, modules } = internal;

/** Of all files that are modules at the same time. */
const RECORDS_MAX = 10_000;

/**
 * `kind` is "module", "commonjs" or "json", `type` what the package.json around it says of that. `imports` has what its
 * specifiers led to, and `number` is that of V8's module. `code` is the text as JavaScript. `make` makes the module of
 * CommonJS, `value` is that module, or what JSON says; `names` is what its text tells of its exports.
 * @typedef {object} Record
 * @property {string} address
 * @property {string} path
 * @property {string} kind
 * @property {string | undefined} type
 * @property {import("./files").Snapshot} taken
 * @property {Map<string, { specifier: string, isRequired: boolean, address: string }>} imports
 * @property {number} number
 * @property {string[]} requests
 * @property {string} code
 * @property {Function | undefined} make
 * @property {any} value
 * @property {[string[], string[]] | null} names
 * @property {boolean} isLinked
 * @property {boolean} isDone
 * @property {(() => boolean) | undefined} hasSameOptions whether tsconfig.json would still compile it the same way
 * @property {boolean} isCached whether this JSON module has been put in `require.cache`
 * @property {boolean} definesTests if so, each run evaluates it again
 * @property {Set<string> | undefined} dynamicImports the addresses that it passed to `import()` while it was evaluated
 */

/** @type {Map<string, Record>} */
const records = new Map();

/** Those that V8 has no text of, by their numbers. @type {Map<number, Record>} */
const withoutText = new Map();
exports.withoutText = withoutText;

/** Modules of CommonJS by their paths, as `require.cache` shows them. */
const cache = modules.cache;

/** The run that has looked at the files last, and how many changes there were by then. */
let run = 0;
let seen = { files: -1, names: -1, packages: -1 };

/** @param {Record} record */
const forget = (record) => {
  records.delete(record.address);
  if (record.isCached || (record.kind === "commonjs" && cache[record.path] === record.value)) delete cache[record.path];
  if (record.number !== 0) forgetModule(record.number);
  withoutText.delete(record.number);
};
exports.forget = forget;
exports.all = () => [...records.values()];
exports.count = () => records.size;
exports.forgetAll = () => records.forEach(forget);

/**
 * Whether each specifier of a module leads where it led.
 * @param {Record} record
 * @param {Map<string, string>} found what others have found
 */
const leadsThere = (record, found) => {
  // The lock says where those lead, and there may be thousands.
  if (record.path.startsWith(modules.PACKAGES)) return true;
  const directory = dirname(record.path);
  for (const [key, { specifier, isRequired, address }] of record.imports) {
    const place = `${directory} ${key}`;
    let now = found.get(place);
    if (now === undefined) {
      try {
        now = modules.resolve(specifier, isRequired, record.address);
      } catch {
        now = "";
      }
      found.set(place, now);
    }
    if (now !== address) return false;
  }
  return true;
};

/** Whether the package around a module says the same of its kind. @param {Record} record */
const hasSameType = ({ path, taken, type }) => {
  try {
    return taken.holds?.() || packages.around(path)?.data.type === type;
  } catch {
    return false;
  }
};

/** @param {Record} record */
const hasSameOptions = (record) => {
  try {
    return record.hasSameOptions?.() ?? true;
  } catch {
    return false;
  }
};

/** Modules that are no longer what the files say, or that never came to their end. @returns {Record[]} */
const outdated = () => {
  const now = { files: changes(), names: changesOfNames(), packages: seen.packages };
  const areFilesSame = now.files === seen.files;
  if (!areFilesSame) now.packages = packages.changes();
  const arePackagesSame = now.packages === seen.packages;
  const areNamesSame = now.names === seen.names && arePackagesSame;
  seen = now;
  const found = new Map();
  const isCurrent = (record) => record.isDone && !record.definesTests &&
    (areFilesSame || isSame(record.taken)) && (areNamesSame || hasSameOptions(record)) &&
    (arePackagesSame || hasSameType(record)) && (areNamesSame || leadsThere(record, found));
  return [...records.values()].filter((record) => !isCurrent(record));
};

/** Forgets what the files no longer are, once in each run. */
const refresh = () => {
  if (run === shared[RUN]) return;
  run = shared[RUN];
  const gone = new Set(outdated());
  if (gone.size === 0) return;
  /** @type {Map<string, Record[]>} */
  const importers = new Map();
  for (const record of records.values()) {
    const imported = Array.from(record.imports.values(), ({ address }) => address);
    for (const address of [...imported, ...(record.dynamicImports ?? [])]) {
      const list = importers.get(address);
      if (list === undefined) importers.set(address, [record]);
      else list.push(record);
    }
  }
  // The set grows while it is gone through.
  for (const record of gone) {
    for (const importer of importers.get(record.address) ?? []) gone.add(importer);
  }
  for (const record of gone) forget(record);
};

/** @param {string} address @returns {Record | undefined} */
exports.get = (address) => {
  refresh();
  return records.get(address);
};

/** Has a module made anew, as if its file had changed; before the run's first import. @param {string} address */
exports.outdate = (address) => {
  const record = records.get(address);
  if (record !== undefined) record.isDone = false;
};

/** Sets all modules aside, so that files are evaluated afresh. Returns a function that brings them back. */
exports.setAside = () => {
  refresh();
  const aside = { records: new Map(records), cache: { ...cache } };
  const clear = () => {
    records.clear();
    for (const path of Object.keys(cache)) delete cache[path];
  };
  clear();
  return () => {
    records.forEach(forget);
    clear();
    aside.records.forEach((record, address) => records.set(address, record));
    Object.assign(cache, aside.cache);
  };
};

/** @param {Record} record */
exports.add = (record) => {
  if (records.size >= RECORDS_MAX) throw new RangeError(`Cannot load more than ${RECORDS_MAX} modules from files`);
  records.set(record.address, record);
};

/** Notes that a module needs another one. @param {Record} record */
exports.note = (record, specifier, isRequired, address) => {
  record.imports.set(`${isRequired} ${specifier}`, { specifier, isRequired, address });
};
