// Finds the values that belong to a built-in or a module. They are looked up again in the new engine, not copied.

/** @import { Origin } from "./common.js" */

import { GLOBAL_ROOT } from "./builtins.js";
import { importOptions, isNative, isObject, markOf, ownValue, sourceOf, walk } from "./common.js";

const SPECIFIER = /(\brequire\s*\(|\bimport\s*\(?|\bfrom|\bgetBuiltinModule\s*\()\s*(["'`])([^"'`\n$]{1,300})\2/g;
const SOURCE_FILE = /\.[cm]?js$/;
const SEARCHED_FILES_MAX = 500;
const SEARCHED_FILE_BYTES_MAX = 1 << 20;
/** Functions are found this far below an export, as in `default.promises.readFile`. */
const FUNCTION_DEPTH_MAX = 4;
/** A larger object is data. */
const KEYS_MAX = 5000;

/** Whether a specifier names one of the session's own files. @param {Origin} origin */
export const isSessionFile = ({ specifier }) => /^(\.|\/|file:)/.test(specifier) && !/^\/packages\/|\/node_modules\//.test(specifier);

/** @param {string[]} place @returns {Origin} */
const originOfPlace = ([root, ...path]) => (root === GLOBAL_ROOT ? { loader: "global", specifier: "", path } : { loader: "require", specifier: root, path });

export class OriginIndex {
  /** The packages that were imported only for their effects. @type {Set<string>} */
  effectImports = new Set();
  /** The session's own files that are loaded as modules. @type {Set<string>} */
  sessionModules = new Set();
  /** The exports of each module that has been tried. @type {Map<string, unknown>} */
  #loaded = new Map();
  /** @type {Map<unknown, Origin>} */
  #origins = new Map();
  #realm;
  #patches;

  /** @param {import("./extract.js").Realm} realm @param {import("./patches.js").Patches} patches */
  constructor(realm, patches) {
    this.#realm = realm;
    this.#patches = patches;
  }

  /** @param {unknown} value @returns {Origin | undefined} */
  get(value) {
    if (typeof value === "function" && !this.#origins.has(value)) {
      // A function that the session has replaced is no longer in its place.
      const places = this.#patches.originals.get(markOf(value, this.#realm.types.isProxy));
      // Different native functions can have the same mark.
      if (places && (places.length === 1 || !isNative(value))) this.#add([[value, originOfPlace(places[0])]]);
    }
    const origin = this.#origins.get(value);
    const place = origin && !origin.isNested ? undefined : this.#patches.places.get(value);
    return place ? originOfPlace(place) : origin;
  }

  /** The exports of the module that has a value. @param {Origin} origin */
  exportsOf({ loader, specifier }) {
    return this.#loaded.get(`${loader} ${specifier}`);
  }

  /** @param {Set<string>} ownNames The properties of the global object that the session has set. */
  addGlobals(ownNames) {
    const { global } = this.#realm;
    /** @type {Origin} */
    const root = { loader: "global", specifier: "", path: [] };
    this.#origins.set(global, { ...root, isNested: false });
    const names = Object.getOwnPropertyNames(global).filter((name) => !ownNames.has(name));
    this.#add(names.map((name) => [ownValue(global, name), { ...root, path: [name] }]));
  }

  /** @param {string[]} history */
  async addImportsOf(history) {
    for (const code of history) {
      for (const [, form, , specifier] of code.matchAll(SPECIFIER)) {
        await this.addModule(/^(import|from)/.test(form) ? "import" : "require", specifier);
        const isPackage = this.#loaded.get(`import ${specifier}`) && !this.sessionModules.has(specifier);
        if (form.trim() === "import" && isPackage) this.effectImports.add(specifier);
      }
    }
  }

  /**
   * Without the whole history, any module may have been imported.
   * @param {string[]} packages
   * @param {unknown[]} values The values of the variables.
   */
  async addLikelyModules(packages, values) {
    const { require, fs, types } = this.#realm;
    const builtins = require("node:module").builtinModules.map((/** @type {string} */ name) => name.replace(/^(node:)?/, "node:"));
    for (const specifier of [...builtins, ...packages.map((name) => `npm:${name}`)]) {
      await this.addModule("import", specifier);
      await this.addModule("require", specifier);
    }
    for (const path of Object.keys(require.cache)) {
      if (isSessionFile({ loader: "require", specifier: path, path: [] })) await this.addModule("require", path);
    }
    const exported = values.flatMap((value) => (types.isModuleNamespaceObject(value) ? Object.values(Object(value)) : [value]));
    const texts = exported.flatMap((value) => (typeof value === "function" && !this.get(value) ? [sourceOf(value)] : []));
    /** @type {string[]} */
    const files = [];
    walk(fs, "/workspace", (path, status) => {
      if (SOURCE_FILE.test(path) && status.isFile() && status.size <= SEARCHED_FILE_BYTES_MAX) files.push(path);
      return texts.length > 0 && !/\/(node_modules|\.git)$/.test(path);
    });
    for (const path of texts.length > 0 ? files.slice(0, SEARCHED_FILES_MAX) : []) {
      const code = fs.readFileSync(path, "utf8");
      if (/\bexport\b/.test(code) && texts.some((text) => code.includes(text))) await this.addModule("import", path);
    }
  }

  /** @param {"import" | "require"} loader @param {string} specifier */
  async addModule(loader, specifier) {
    const key = `${loader} ${specifier}`;
    if (this.#loaded.has(key)) return;
    this.#loaded.set(key, undefined);
    const { load, require } = this.#realm;
    try {
      const exports = loader === "import" ? await load(specifier, importOptions(specifier)) : require(specifier);
      this.#loaded.set(key, exports);
      if (isSessionFile({ loader, specifier, path: [] })) this.sessionModules.add(specifier);
      this.#add([[exports, { loader, specifier, path: [] }]]);
    } catch {
      // The text was not a specifier, or its import has failed in the session too.
    }
  }

  /** Adds values and their members, breadth first, so that each gets its shortest path. @param {[any, Origin][]} roots */
  #add(roots) {
    const { types, require } = this.#realm;
    const { isBuiltin } = require("node:module");
    // The cache reaches every loaded module, but is empty in the new heap.
    const seen = new Set([require.cache]);
    let level = roots;
    for (let depth = 0; depth <= FUNCTION_DEPTH_MAX; depth++) {
      /** @type {[any, Origin][]} */
      const next = [];
      for (const [value, origin] of level) {
        if (!(isObject(value) || typeof value === "symbol") || seen.has(value) || this.#origins.get(value)?.isNested === false) continue;
        seen.add(value);
        const objectDepthMax = origin.path[0] === "default" && !isSessionFile(origin) ? 2 : 1;
        const isNested = typeof value === "object" && depth > objectDepthMax && origin.path.at(-1) !== "prototype";
        if (!isNested || !(origin.loader === "global" || isBuiltin(origin.specifier))) this.#origins.set(value, { ...origin, isNested });
        // Some built-in classes are proxies.
        const isOpaque = types.isProxy(value) && typeof value !== "function";
        if (!isObject(value) || isOpaque || Array.isArray(value) || ArrayBuffer.isView(value)) continue;
        const keys = Object.getOwnPropertyNames(value).filter((key) => !this.#patches.changedKeys.get(value)?.has(key));
        // Bundlers export through getters, and so do the built-in modules that load lazily.
        const callsGetters = depth === 0 && (origin.loader !== "global" || origin.path[0] === "process");
        for (const key of keys.length <= KEYS_MAX ? keys : []) {
          try {
            next.push([callsGetters ? Reflect.get(value, key) : ownValue(value, key), { ...origin, path: [...origin.path, key] }]);
          } catch {
            // The export is uninitialized, or its getter refuses.
          }
        }
      }
      level = next;
    }
  }
}
