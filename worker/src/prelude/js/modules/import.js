// `import` and `import()`: a module's namespace, and `import.meta`.

const {
  ObjectHasOwn, ReflectGetOwnPropertyDescriptor, ReflectOwnKeys, StringPrototypeStartsWith, define, defineGlobal,
  globalThis, list, uncurryThis,
} = internal.primordials;
const { resolveImport } = internal;
const { MAIN_DIRECTORY, MAIN_FILE, entryFile, requireBuiltin, resolve } = internal.modules;
const { moduleNamespace } = host;
const { URL } = globalThis;
const hrefOf = uncurryThis(ReflectGetOwnPropertyDescriptor(URL.prototype, "href").get);

/** What was imported, by its address. @type {{ [address: string]: { names: string[], namespace: object } }} */
const imported = { __proto__: null };

const isObject = (value) => value !== null && (typeof value === "object" || typeof value === "function");

// A module of CommonJS is seen as `default`, and its properties by their names.
const isExported = (exports, key) => {
  if (typeof key !== "string" || key === "default") return false;
  const descriptor = isObject(exports) ? ReflectGetOwnPropertyDescriptor(exports, key) : undefined;
  return descriptor !== undefined && descriptor.enumerable;
};

const namesOf = (exports) => {
  const names = list();
  names[0] = "default";
  const keys = isObject(exports) ? ReflectOwnKeys(exports) : list();
  for (let i = 0; i < keys.length; i++) {
    if (isExported(exports, keys[i])) names[names.length] = keys[i];
  }
  return names;
};

/** Gives a namespace the values that the module has by then. */
const filled = (address, names) => {
  const exports = requireBuiltin(address);
  const values = list();
  values[0] = exports;
  for (let i = 1; i < names.length; i++) {
    values[i] = ObjectHasOwn(exports, names[i]) ? exports[names[i]] : undefined;
  }
  return moduleNamespace(address, names, values);
};

const namespaceOf = (address) => {
  const known = imported[address];
  if (known !== undefined) return known.namespace;
  const names = namesOf(requireBuiltin(address));
  const namespace = filled(address, names);
  imported[address] = { names, namespace };
  return namespace;
};

internal.modules.namespaceOf = namespaceOf;

const isFile = (address) => !StringPrototypeStartsWith(address, "node:");
const load = () => requireBuiltin("internal:modules/load");

const importFrom = (file, specifier, attributes) => {
  const address = resolveImport(specifier, attributes, file);
  return isFile(address) ? load().importFile(address, file) : namespaceOf(address);
};

/**
 * What `import()` gives, or a promise of it.
 * @param {string} specifier
 * @param {string[]} attributes their names and values in turn
 * @param {unknown} referrer the path or the address of the file that asks, if it is one
 */
internal.importModule = (specifier, attributes, referrer) => {
  const isNamed = typeof referrer === "string" &&
    (referrer[0] === "/" || StringPrototypeStartsWith(referrer, "file:"));
  const file = isNamed ? referrer : undefined;
  // node:diagnostics_channel sets the tracer.
  const tracer = internal.modules.importTracer;
  if (!tracer?.hasSubscribers) return importFrom(file, specifier, attributes);
  const parent = file ?? MAIN_FILE;
  const parentURL = parent[0] === "/" ? requireBuiltin("internal:modules/files").addressOf(parent) : parent;
  const traced = async () => {
    await undefined;
    return importFrom(file, specifier, attributes);
  };
  return tracer.tracePromise(traced, { parentURL, url: specifier });
};

/**
 * Those of `names` that a module does not export. One in a file is read and linked with all that it imports, and does not
 * run yet.
 * @param {string} address
 * @param {string[]} names
 */
internal.missingExports = (address, names) => {
  if (isFile(address)) return load().missingIn(address, names);
  const exports = requireBuiltin(address);
  const missing = list();
  for (let i = 0; i < names.length; i++) {
    if (names[i] !== "default" && !isExported(exports, names[i])) missing[missing.length] = names[i];
  }
  return missing;
};

// What declares the imports of code sent as text (`isolate/imports.rs`). A namespace has all values from the start, and
// some of them are other modules, which take their time; this reads no more than the code names. For a file it is a
// promise. With `name`, it promises one property of a CommonJS module.
defineGlobal("import\u00b7from", (address, name = undefined, specifier = undefined) => {
  if (name !== undefined) return requireBuiltin("internal:modules/missing_exports").importProperty(address, name, specifier);
  return isFile(address) ? load().importFile(address) : requireBuiltin(address);
});

/** Node's `module.syncBuiltinESMExports`. */
internal.modules.syncExports = () => {
  const addresses = ReflectOwnKeys(imported);
  for (let i = 0; i < addresses.length; i++) filled(addresses[i], imported[addresses[i]].names);
};

/** Gives `import.meta` what it has in the module at an address. */
const fillMeta = (meta, address, file, directory, isMain) => {
  const { resolve: resolveAddress } = {
    resolve(specifier) {
      const text = `${specifier}`;
      const isPath = text[0] === "." || text[0] === "/";
      if (isPath || StringPrototypeStartsWith(text, "file:")) return hrefOf(new URL(text, address));
      return resolve(text, false, address);
    },
  };
  define(meta, "dirname", directory, true);
  define(meta, "filename", file, true);
  define(meta, "main", isMain, true);
  define(meta, "resolve", resolveAddress, true);
  define(meta, "url", address, true);
  return meta;
};

internal.fillImportMeta = (address, meta) => {
  const file = requireBuiltin("internal:modules/files").pathOf(address);
  fillMeta(meta, address, file, requireBuiltin("path").dirname(file), file === (internal.modules.testFile ?? entryFile()));
};

// That of code sent as text, which knows it by a name that is as long: `import_syntax.rs`.
defineGlobal(
  "import\u00b7meta", fillMeta({ __proto__: null }, `file://${MAIN_FILE}`, MAIN_FILE, MAIN_DIRECTORY, true),
);
