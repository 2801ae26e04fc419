// ES modules in files, and how they see the others: read with all that they import, linked, then evaluated by V8.

const { exportsOf, namesOf, secretAdapterOf } = require("internal:modules/commonjs");
const { forget, get, note, outdate, withoutText } = require("internal:modules/records");
const read = require("internal:modules/read");
const {
  compileModule, evaluateModule, instantiateModule, isModuleAsync, linkModule, makeModule, namespaceOfModule,
} = host;
const { modules } = internal;
const { checkType, namespaceOf, resolve } = modules;

/** @typedef {import("./records").Record} Record */

/** What V8 asks for when a module that has no text for it is evaluated: names and values in turn. */
internal.exportsOfModule = (number) => {
  const record = withoutText.get(number);
  if (record.kind === "json") return ["default", record.value];
  const value = exportsOf(record);
  const list = ["default", value, "module.exports", value];
  for (const name of record.requests) {
    const isThere = value !== null && value !== undefined && Object.prototype.hasOwnProperty.call(value, name);
    list.push(name, isThere ? value[name] : undefined);
  }
  return list;
};

/** Gives a module of CommonJS or JSON a number, by which ES modules know it. @param {Record} record */
const makeVisible = (record) => {
  if (record.number !== 0) return;
  const names = ["default"];
  if (record.kind === "commonjs") {
    record.requests = namesOf(record);
    names.push("module.exports", ...record.requests);
  }
  record.number = makeModule(record.address, names);
  withoutText.set(record.number, record);
};

/** Reads what a module imports, and tells V8 what is what. @param {Record} record @param {Set<Record>} fresh */
const link = (record, fresh) => {
  const { requests } = record;
  const specifiers = [];
  const targets = [];
  for (let i = 0; i < requests.length; i += 2) {
    const address = resolve(requests[i], false, record.address);
    checkType(address, requests[i + 1], record.path);
    note(record, requests[i], false, address);
    specifiers.push(requests[i]);
    if (address.startsWith("node:")) {
      namespaceOf(address);
      targets.push(address);
    } else {
      targets.push(recordAt(address, fresh).number);
    }
  }
  linkModule(record.number, specifiers, targets);
};

/** @param {string} address @param {Set<Record>} fresh @returns {Record} */
const recordAt = (address, fresh) => {
  const record = get(address) ?? read(address, false);
  if (record.kind !== "module") makeVisible(record);
  if (!record.isLinked) fresh.add(record);
  return record;
};

/** Runs a module that needs an adapter ahead of its importers, which may use it as they run. @param {Record} record */
const adaptToSecrets = (record) => {
  const adapt = secretAdapterOf(record.path);
  const promise = adapt && evaluateModule(record.number);
  if (promise === undefined) return;
  // Its importers get the error.
  promise.catch(() => {});
  if (host.promiseDetails(promise)[0] === 1) adapt(namespaceOfModule(record.number));
};

/** A module that is linked with all that it imports, or an error that leaves nothing behind. @returns {Record} */
const prepare = (address) => {
  /** @type {Set<Record>} */
  const fresh = new Set();
  try {
    const root = recordAt(address, fresh);
    // Each adds what it imports.
    for (const record of fresh) {
      if (record.kind === "module") link(record, fresh);
    }
    if (!root.isLinked) instantiateModule(root.number);
    for (const record of fresh) record.isLinked = true;
    for (const record of fresh) if (record.kind === "module") adaptToSecrets(record);
    return root;
  } catch (error) {
    if (error instanceof SyntaxError) require("internal:modules/missing_exports").explainLinkError(error, fresh);
    for (const record of fresh) {
      // What `require` has run stays.
      if (!record.isDone) forget(record);
    }
    throw error;
  }
};

/** Notes that a module has run, with all that it imports. @param {Record} root */
const finish = (root) => {
  const done = [root];
  for (let i = 0; i < done.length; i++) {
    const record = done[i];
    if (record.isDone) continue;
    record.isDone = true;
    for (const { address } of record.imports.values()) {
      const other = get(address);
      if (other !== undefined) done.push(other);
    }
  }
};

/**
 * Those of `names` that a module does not export. It need not have run.
 * @param {string} address
 * @param {string[]} names
 */
exports.missingIn = (address, names) => {
  const namespace = namespaceOfModule(prepare(address).number);
  return names.filter((name) => !(name in namespace));
};

/** The namespace of a module, when it has run. @param {string} address @param {string} [referrer] */
exports.importFile = async (address, referrer = undefined) => {
  const importer = referrer && get(referrer[0] === "/" ? require("internal:modules/files").addressOf(referrer) : referrer);
  if (importer?.isDone === false) (importer.dynamicImports ??= new Set()).add(address);
  // Whoever asks goes on first.
  await undefined;
  const record = prepare(address);
  await evaluateModule(record.number);
  finish(record);
  return namespaceOfModule(record.number);
};

const FACADE = `export * from "module"; export { default } from "module"; export const __esModule = true;`;

/** Namespaces that say of themselves that they have been ES modules. @type {WeakMap<Record, object>} */
const facades = new WeakMap();

/** A namespace as `require` gives it. @param {Record} record */
const requiredForm = (record) => {
  const namespace = namespaceOfModule(record.number);
  const own = (name) => Object.prototype.hasOwnProperty.call(namespace, name);
  if (own("module.exports")) return namespace["module.exports"];
  if (!own("default") || own("__esModule")) return namespace;
  let facade = facades.get(record);
  if (facade === undefined) {
    const [number] = compileModule(record.address, FACADE);
    linkModule(number, ["module"], [record.number]);
    instantiateModule(number);
    evaluateModule(number);
    facade = namespaceOfModule(number);
    host.forgetModule(number);
    facades.set(record, facade);
  }
  return facade;
};

/** An ES module for `require`, which can't wait. @param {string} address @param {string} parent */
exports.requireModule = (address, parent) => {
  const record = prepare(address);
  const fail = (code, why) => Object.assign(new Error(`Cannot require() ES Module ${record.path} ${why}`), { code });
  if (!record.isDone) {
    if (isModuleAsync(record.number)) {
      throw fail("ERR_REQUIRE_ASYNC_MODULE", `from ${parent}: it uses top-level await. Use import() instead`);
    }
    const promise = evaluateModule(record.number);
    if (promise === undefined) throw fail("ERR_REQUIRE_CYCLE_MODULE", `in a cycle, from ${parent}`);
    const [state, reason] = host.promiseDetails(promise);
    if (state === 2) {
      // Whoever requires it gets the error, and nobody else hears of it.
      promise.catch(() => {});
      throw reason;
    }
    finish(record);
  }
  return requiredForm(record);
};

/** Makes a file the one that this run is: it runs anew, and names are relative to it. @param {string} relative */
exports.enter = (relative) => {
  const { MAIN_DIRECTORY, MAIN_FILE, entry, entryFile } = modules;
  entry.file = `${MAIN_DIRECTORY}/${decodeURIComponent(relative)}`;
  entry.run = host.shared[internal.RUN];
  outdate(require("internal:modules/files").addressOf(entry.file));
  require("process").argv[1] = entry.file;
  const file = () => entryFile() ?? MAIN_FILE;
  const directory = () => require("path").dirname(file());
  for (const [name, usual, get] of [["__filename", MAIN_FILE, file], ["__dirname", MAIN_DIRECTORY, directory]]) {
    const set = (value) => Reflect.defineProperty(globalThis, name, { value, writable: true });
    // What a session has made of the names stays.
    if (globalThis[name] === usual) Reflect.defineProperty(globalThis, name, { get, set });
  }
};
