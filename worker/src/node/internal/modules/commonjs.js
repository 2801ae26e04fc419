// Modules of CommonJS in files.

const { forget, get, note } = require("internal:modules/records");
const read = require("internal:modules/read");
const { dirname, isInstalled } = require("internal:modules/files");
const { commonJsExports } = host;
const { modules } = internal;
const { cache } = modules;

/** @typedef {import("./records").Record} Record */

/** The record of a module that may still be running. @type {Map<string, Record>} */
const running = new Map();

/** @param {string} name of a package that has the build of an add-on for one platform */
const isForThisMachine = (name) => name.includes(`linux-${require("process").arch}`) && !name.includes("musl");

/**
 * Packages with machine code look for it in ways of their own, and advise to install them again, which can't help.
 * @param {any} error what a file has thrown while it was loaded
 * @param {string} path
 */
const explained = (error, path) => {
  const owner = path.startsWith(modules.PACKAGES) ? require("internal:modules/installed").ownerOf(path) : undefined;
  const what = owner?.directory?.entries.has("binding.gyp") ? "binding.gyp" : owner?.native.find(isForThisMachine) ?? owner?.native[0];
  const isAboutIt = /native|binding|binary|\.node\b|prebuil|optional dep/i.test(error?.message);
  if (what === undefined || !isAboutIt || error.code === "ERR_DLOPEN_DISABLED") return error;
  return Object.assign(require("internal:modules/packages").nativeAddOn(path, what), { cause: error });
};

/** The prototype of the exports of a module that is required while it still runs. It warns about missing names. */
const INCOMPLETE = new Proxy({}, {
  getPrototypeOf: () => Object.prototype,
  get(target, key, receiver) {
    if (!(key in target) && key !== "__esModule") {
      const message = `Accessing non-existent property '${String(key)}' of module exports inside circular dependency`;
      require("process").emitWarning(message);
    }
    return Reflect.get(target, key, receiver);
  },
});

const swapPrototype = (value, from, to) => {
  if (typeof value !== "object" || value === null || internal.isProxy(value)) return;
  if (Object.getPrototypeOf(value) === from) Reflect.setPrototypeOf(value, to);
};

/** The files that `crypto/secret_packages.js` adapts. Loading them has no side effects. */
const HASHING_FILE =
  /[/+](?:(standardwebhooks)(?:@[^/]+)?\/dist\/index|(crypto-js)(?:@[^/]+)?\/core|(fast-sha256)(?:@[^/]+)?\/sha256|(?<=@noble.)(hashes)(?:@[^/]+)?\/(?:esm\/)?_(?:md|sha2))\.m?js$/;

/** Returns the function that adapts a file's exports to secrets, if it needs one. @param {string} path */
const secretAdapterOf = (path) => {
  const name = HASHING_FILE.exec(path)?.slice(1).find(Boolean);
  return name === undefined ? undefined : (/** @type {unknown} */ exports) => require("internal:crypto/secret_packages")(name, exports);
};
exports.secretAdapterOf = secretAdapterOf;

/** Runs a module, unless it has run or is running. @param {Record} record @param {object} [parent] */
const exportsOf = (record, parent) => {
  const { path } = record;
  const known = cache[path];
  if (known !== undefined) {
    record.value = known;
    // Users cannot act on warnings about installed packages. Compiled ES modules have live bindings.
    if (running.has(path) && !isInstalled(path) && !internal.isProxy(known.exports) && !known.exports?.__esModule) {
      swapPrototype(known.exports, Object.prototype, INCOMPLETE);
    }
    return known.exports;
  }
  const Module = require("module");
  const module = new Module(path, parent);
  module.paths = Module._nodeModulePaths(dirname(path));
  record.value = module;
  cache[path] = module;
  running.set(path, record);
  if (path === modules.testFile) modules.main = module;
  try {
    const require = modules.createRequire(path, module);
    Reflect.apply(record.make, module.exports, [module.exports, require, module, path, dirname(path)]);
    secretAdapterOf(path)?.(module.exports);
    module.loaded = record.isDone = true;
  } catch (error) {
    throw explained(error, path);
  } finally {
    running.delete(path);
    swapPrototype(Object.getOwnPropertyDescriptor(module, "exports")?.value, INCOMPLETE, Object.prototype);
    if (!module.loaded) {
      // The next one who asks runs it again, as in Node.
      delete cache[path];
      if (record.number === 0) forget(record);
    }
  }
  return module.exports;
};
exports.exportsOf = exportsOf;

/** The names that a module exports, as its text tells them. @param {Record} record @returns {string[]} */
exports.namesOf = (record) => {
  const names = new Set();
  const addresses = new Set([record.address]);
  // It grows while it is gone through.
  for (const address of addresses) {
    try {
      const other = address === record.address ? record : get(address) ?? read(address, true);
      if (other.kind !== "commonjs") continue;
      const [own, from] = (other.names ??= commonJsExports(other.code));
      for (const name of own) names.add(name);
      for (const specifier of from) {
        const target = modules.resolve(specifier, true, address);
        if (target.startsWith("node:")) {
          for (const name of Object.keys(modules.requireBuiltin(target))) names.add(name);
        } else {
          addresses.add(target);
        }
      }
    } catch {
      // It will fail again when it runs, if it matters.
    }
  }
  names.delete("default");
  names.delete("module.exports");
  return [...names];
};

/**
 * What `require` gives for a file.
 * @param {string} address
 * @param {string} specifier
 * @param {string} referrer the path of who asks
 * @param {object} [parent] the module that asks
 */
exports.requireFile = (address, specifier, referrer, parent) => {
  const asking = running.get(referrer);
  if (asking !== undefined) note(asking, specifier, true, address);
  let record = get(address);
  if ((record?.kind === "commonjs" ? record.value !== undefined : record?.isCached) && cache[record.path] === undefined) {
    // Somebody has taken it out of `require.cache`, to have it anew.
    forget(record);
    record = undefined;
  }
  record ??= read(address, true);
  if (record.kind === "json") {
    record.isCached = true;
    cache[record.path] ??= Object.assign(new (require("module"))(record.path, parent), {
      loaded: true, exports: record.value,
    });
    return cache[record.path].exports;
  }
  if (record.kind === "module") return require("internal:modules/load").requireModule(address, referrer);
  return exportsOf(record, parent);
};
