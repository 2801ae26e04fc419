// node:module.

const { codes: { ERR_INVALID_ARG_VALUE } } = require("internal:errors");
const { validateString } = require("internal:validators");
const { dirname, resolve } = require("path");
const { builtinNames, compileCommonJs } = host;
const { modules } = internal;

// These are built in only by their names with `node:`, since packages have the short ones.
const prefixed = ["sea", "sqlite", "test", "test/reporters"];
const builtinModules = Object.freeze(
  Array.from(builtinNames(), (name) => (prefixed.includes(name) ? `node:${name}` : name)).sort());

const isBuiltin = (name) => {
  const text = `${name}`;
  return builtinModules.includes(text) || (text.startsWith("node:") && builtinModules.includes(text.slice(5)));
};

function createRequire(file) {
  const text = file instanceof URL ? file.href : file;
  if (typeof text !== "string" || (!text.startsWith("/") && !text.startsWith("file:"))) {
    throw new ERR_INVALID_ARG_VALUE(
      "filename", file, "must be a file URL object, file URL string, or absolute path string",
    );
  }
  return modules.createRequire(text);
}

/** What a module of CommonJS knows of itself. */
class Module {
  exports = {};
  loaded = false;
  children = [];
  paths = [];
  constructor(id = "", parent = undefined) {
    this.id = this.filename = id;
    this.path = dirname(id);
    this.parent = parent;
    parent?.children.push(this);
  }
  require(id) {
    return modules.createRequire(this.filename || "/", this)(id);
  }
  _compile(code, filename) {
    validateString(code, "content");
    const path = resolve(filename || "anonymous.js");
    const given = [this.exports, modules.createRequire(path, this), this, filename, dirname(path)];
    return Reflect.apply(compileCommonJs(path, code), this.exports, given);
  }
}

const ENOENT = 2;
const WRAPPER = ["(function (exports, require, module, __filename, __dirname) { ", "\n});"];

module.exports = Object.assign(Module, {
  Module, builtinModules, createRequire, isBuiltin,
  ...require("internal:missing")("module", "SourceMap register registerHooks runMain"),
  _cache: modules.cache, _extensions: require("internal:modules/extensions").loaders, _pathCache: { __proto__: null },
  globalPaths: [],
  _initPaths: () => require("internal:modules/lookup").readNodePath(),
  _resolveLookupPaths: (request, parent) =>
    require("internal:modules/lookup").searchPaths(request, parent?.filename || undefined),
  _stat(path) {
    const { isDirectory, isFile } = require("internal:modules/files");
    return isDirectory(resolve(path)) ? 1 : isFile(resolve(path)) ? 0 : -ENOENT;
  },
  _load: (request, parent) => createRequire(parent?.filename || "/")(request),
  _nodeModulePaths(from) {
    const paths = [];
    let directory = /^[^/]|\/[./]|\/$/.test(from) ? resolve(from) : from;
    for (; directory.length > 1; directory = directory.slice(0, directory.lastIndexOf("/"))) {
      if (!directory.endsWith("/node_modules")) paths.push(`${directory}/node_modules`);
    }
    return paths.concat("/node_modules");
  },
  _resolveFilename: (request, parent, _isMain, options) => createRequire(parent?.filename || "/").resolve(request, options),
  enableCompileCache: () => ({ status: 3 }),
  findSourceMap: () => undefined,
  getSourceMapsSupport: () => require("internal:modules/source_maps").getSourceMapsSupport(),
  setSourceMapsSupport: (enabled, options) => require("internal:modules/source_maps").setSourceMapsSupport(enabled, options),
  stripTypeScriptTypes: (code, options) => require("internal:modules/source_maps").stripTypeScriptTypes(code, options),
  syncBuiltinESMExports: () => modules.syncExports(),
  wrap: (script) => WRAPPER[0] + script + WRAPPER[1],
  wrapper: WRAPPER,
});

// How the node has an import prepared, and how it reads a session's lock.
Object.defineProperty(Module, "_prepareImport", { value: () => require("internal:modules/prepare")() });
Object.defineProperty(Module, "_installedPackages", { value: () => require("internal:modules/installed").list() });
// For the scripts that carry a session's values to another engine, in crates/runs/src/carry/.
Object.defineProperty(Module, "_functionScopes", { value: host.functionScopes });
Object.defineProperty(Module, "_packageTables", {
  value: () => {
    const { installed, asked } = require("internal:modules/installed");
    return { installed, asked, shared: require("internal:modules/registry").shared };
  },
});
// For the tests that move a process between CPU models, which have no Python.
Object.defineProperty(Module, "_multiplyMatrices", { value: host.multiplyMatrices });
