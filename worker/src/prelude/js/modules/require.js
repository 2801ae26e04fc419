// `require`, for code that is sent as text and for whoever makes one by `module.createRequire`.

const {
  Error, ReflectDefineProperty, StringPrototypeSlice, StringPrototypeStartsWith, TypeError, define, defineGlobal,
} = internal.primordials;
const { modules } = internal;
const { MAIN_DIRECTORY, MAIN_FILE, errorOf, requireBuiltin, resolve } = modules;

const checkId = (id, name) => {
  if (typeof id !== "string") requireBuiltin("internal:validators").validateString(id, name);
  if (id === "") {
    const message = `The argument '${name}' must be a non-empty string. Received ''`;
    throw errorOf(TypeError, "ERR_INVALID_ARG_VALUE", message);
  }
};

/** Modules in files, by their paths: built-in modules are in no such table in Node either. */
const cache = { __proto__: null };
modules.cache = cache;

// One getter for all, so that all those functions have one shape.
const MAIN = { __proto__: null, get: () => modules.main, set: undefined, enumerable: true, configurable: true };
const EXTENSIONS = {
  __proto__: null, get: () => requireBuiltin("module")._extensions, set: undefined, enumerable: true, configurable: true,
};
const lookup = () => requireBuiltin("internal:modules/lookup");

/** Without a parent, a module that tests `module.parent` would run as the main program. @param {string} file */
const anonymousParent = (file) => new (requireBuiltin("module"))(requireBuiltin("internal:modules/files").pathOf(file));

const load = (id, file, module) => {
  const address = resolve(id, true, file);
  if (StringPrototypeStartsWith(address, "node:")) {
    // An entry in the cache replaces a built-in module, unless its name has the `node:` prefix.
    return id !== address && cache[id] !== undefined ? cache[id].exports : requireBuiltin(address);
  }
  const { requireFile } = requireBuiltin("internal:modules/commonjs");
  return requireFile(address, id, file ?? MAIN_FILE, module ?? modules.main ?? anonymousParent(file ?? MAIN_FILE));
};

/**
 * A function like the one that code has by that name.
 * @param {string} [file] the path or the address of the file that has it, unless that is the code of the run
 * @param {object} [module] that file as a module
 */
const createRequire = (file = undefined, module = undefined) => {
  const { require, resolve: resolveId, paths } = {
    require(id) {
      checkId(id, "id");
      // node:diagnostics_channel sets the tracer.
      const tracer = modules.requireTracer;
      if (!tracer?.hasSubscribers) return load(id, file, module);
      return tracer.traceSync(() => load(id, file, module), { parentFilename: file ?? MAIN_FILE, id });
    },
    resolve(request, options = undefined) {
      checkId(request, "request");
      if (StringPrototypeStartsWith(request, "node:") && !host.isBuiltin(StringPrototypeSlice(request, 5))) {
        throw errorOf(Error, "MODULE_NOT_FOUND", `Cannot find module '${request}'`);
      }
      const paths = options?.paths;
      const address = paths === undefined
        ? resolve(request, true, file)
        : lookup().resolveIn(request, paths, file ?? MAIN_FILE);
      if (!StringPrototypeStartsWith(address, "node:")) return requireBuiltin("internal:modules/files").pathOf(address);
      return StringPrototypeStartsWith(request, "node:") ? address : StringPrototypeSlice(address, 5);
    },
    paths(request) {
      checkId(request, "request");
      return lookup().searchPaths(request, file ?? MAIN_FILE);
    },
  };
  define(resolveId, "paths", paths, true);
  define(require, "resolve", resolveId, true);
  ReflectDefineProperty(require, "main", MAIN);
  ReflectDefineProperty(require, "extensions", EXTENSIONS);
  define(require, "cache", cache, true);
  return require;
};

/** The code's own module, if it is one of CommonJS. @type {object | undefined} */
modules.main = undefined;
modules.createRequire = createRequire;
defineGlobal("require", createRequire());
defineGlobal("__dirname", MAIN_DIRECTORY);
defineGlobal("__filename", MAIN_FILE);
