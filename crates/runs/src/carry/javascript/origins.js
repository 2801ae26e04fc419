// Finds the values that belong to a built-in or a module. They are looked up again in the new engine, not copied.

/** @import { Origin } from "./common.js" */

import { importOptions, isObject, ownValue, sourceOf, walk } from "./common.js";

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

export class OriginIndex {
  /** @type {Map<unknown, Origin>} */
  #origins = new Map();
  /** @type {Set<string>} */
  #loaded = new Set();
  #realm;
  #ignored;

  /** @param {import("./extract.js").Realm} realm @param {unknown[]} patches What the session has put on built-ins. */
  constructor(realm, patches) {
    this.#realm = realm;
    // The cache reaches every loaded module, but is empty in the new heap.
    this.#ignored = new Set([...patches, realm.require.cache]);
  }

  /** @param {unknown} value */
  get(value) {
    return this.#origins.get(value);
  }

  /** @param {Set<string>} ownNames The properties of the global object that the session has set. */
  addGlobals(ownNames) {
    const { global } = this.#realm;
    /** @type {Origin} */
    const root = { loader: "global", specifier: "", path: [] };
    this.#origins.set(global, root);
    const names = Object.getOwnPropertyNames(global).filter((name) => !ownNames.has(name));
    this.#add(names.map((name) => [ownValue(global, name), { ...root, path: [name] }]));
  }

  /** Adds a built-in that the session has replaced. @param {unknown} value @param {string[]} path */
  addOriginal(value, path) {
    if (path[0].startsWith("node:")) this.#add([[value, { loader: "require", specifier: path[0], path: path.slice(1) }]]);
    else this.#add([[value, { loader: "global", specifier: "", path }]]);
  }

  /** @param {string[]} history */
  async addImportsOf(history) {
    for (const code of history) {
      for (const [, form, , specifier] of code.matchAll(SPECIFIER)) {
        await this.addModule(/^(import|from)/.test(form) ? "import" : "require", specifier);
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
    this.#loaded.add(key);
    const { load, require } = this.#realm;
    try {
      const exports = loader === "import" ? await load(specifier, importOptions(specifier)) : require(specifier);
      this.#add([[exports, { loader, specifier, path: [] }]]);
    } catch {
      // The text was not a specifier, or its import has failed in the session too.
    }
  }

  /** Adds values and their members, breadth first, so that each gets its shortest path. @param {[any, Origin][]} roots */
  #add(roots) {
    const { types } = this.#realm;
    const seen = new Set(this.#ignored);
    let level = roots;
    for (let depth = 0; depth <= FUNCTION_DEPTH_MAX; depth++) {
      /** @type {[any, Origin][]} */
      const next = [];
      for (const [value, origin] of level) {
        if (!(isObject(value) || typeof value === "symbol") || seen.has(value) || this.#origins.has(value)) continue;
        seen.add(value);
        const objectDepthMax = origin.path[0] === "default" && !isSessionFile(origin) ? 2 : 1;
        if (typeof value !== "object" || depth <= objectDepthMax || origin.path.at(-1) === "prototype") this.#origins.set(value, origin);
        // Some built-in classes are proxies.
        const isOpaque = types.isProxy(value) && typeof value !== "function";
        if (!isObject(value) || isOpaque || Array.isArray(value) || ArrayBuffer.isView(value)) continue;
        const keys = Object.getOwnPropertyNames(value);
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
