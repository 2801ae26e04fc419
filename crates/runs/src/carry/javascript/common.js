// The format in which JavaScript's values move between engines. ../DESIGN.md describes it.

/**
 * A JSON primitive stands for itself. An array is a node's position, or a tag with the text of another primitive.
 * @typedef {string | number | boolean | null | [number] | [string, string?]} Encoded
 */

/**
 * A key and a value. Other attributes than the default ones follow as flags. An accessor has its setter last.
 * @typedef {[Encoded, Encoded, number?, Encoded?]} Property
 */

/**
 * Where a module or the global object has a value.
 * @typedef {object} Origin
 * @property {"global" | "import" | "require"} loader
 * @property {string} specifier
 * @property {string[]} path
 * @property {boolean} [isNested] Whether it is data inside an export, which the session may have changed or put there.
 */

/**
 * An object, function or symbol.
 * @typedef {object} ValueNode
 * @property {string} kind
 * @property {any} [data] Whatever else the kind needs. It refers to no node.
 * @property {Encoded[]} [values]
 * @property {Encoded} [prototype]
 * @property {Property[]} [properties]
 * @property {boolean} [isSealed] Whether it is not extensible.
 * @property {Origin} [origin] For an export of one of the session's files, the object that receives the contents.
 */

/**
 * A plain object's keys, or their position among the distinct lists of keys so far, and then its values.
 * @typedef {[string[] | number, ...Encoded[]]} Row
 */

/**
 * @typedef {object} Variable
 * @property {string} name
 * @property {"const" | "let" | "var" | "property"} binding
 * @property {Property} property
 * @property {string[]} [holder] For a change to a built-in, the path of that object. It starts with `globalThis` or a module.
 * @property {"assign" | "delete" | "on" | "once"} [action] How the change is repeated, if not by defining the property.
 * @property {string} [mark] The mark of the changed value. A package that is imported again may repeat the change itself.
 * @property {boolean} [isOptional] Whether a package may have set the variable. Then its value in the new heap stays.
 */

/**
 * @typedef {object} Manifest
 * @property {number} chunkCount
 * @property {Variable[]} variables
 * @property {string[]} hiddenProperties Properties of the global object that a declaration hides.
 * @property {[string, string][]} earlierAbsences
 * @property {string[]} history The code of the runs that may have defined the functions.
 * @property {boolean} isHistoryComplete
 * @property {string[]} lost The names of the changes to built-ins that cannot be repeated.
 * @property {string[]} effectImports The packages that were imported only for their effects.
 * @property {string[]} sessionModules The session's own files that were loaded as modules.
 * @property {any} leftovers
 * @property {any} packages
 */

export const MOVE_DIRECTORY = "/tmp/.mcp-v8-move";
export const VALUES_DIRECTORY = `${MOVE_DIRECTORY}/javascript`;
/** On the global object's prototype: what a move leaves for the next one. */
export const MOVE_RECORD = Symbol.for("mcp-v8.move");

/** A function's mark depends on this many characters of its text. */
const SAMPLE_CHARS = 12;

export const WRITABLE = 1;
export const ENUMERABLE = 2;
export const CONFIGURABLE = 4;
export const DEFAULT_FLAGS = WRITABLE | ENUMERABLE | CONFIGURABLE;

/** @param {unknown} value @returns {value is object} */
export const isObject = (value) => (typeof value === "object" && value !== null) || typeof value === "function";

/** @param {Function} definition */
export const sourceOf = (definition) => Function.prototype.toString.call(definition);

/** Reads an own property without calling a getter. @param {object} holder @param {PropertyKey} key @returns {any} */
export const ownValue = (holder, key) => Object.getOwnPropertyDescriptor(holder, key)?.value;

/** @param {unknown} value */
export const isNative = (value) => typeof value === "function" && /\{\s*\[native code\]\s*\}$/.test(sourceOf(value));

/** A line that recognises a primitive or a function in another heap. @param {any} value @param {(value: unknown) => boolean} isProxy */
export function markOf(value, isProxy) {
  if (!isObject(value)) return `${typeof value} ${JSON.stringify(String(value))}`;
  if (isProxy(value)) return "proxy";
  if (typeof value !== "function") return "object";
  const name = ownValue(value, "name");
  const source = sourceOf(value);
  let sample = 0;
  for (let step = 1; step <= SAMPLE_CHARS; step++) sample = (sample * 31 + source.charCodeAt((source.length * step) / (SAMPLE_CHARS + 1))) % 99991;
  return `function ${typeof name === "string" ? name : ""} ${source.length} ${sample}`;
}

/** Recognises the local time zone by its offsets in winter and summer. */
export const zoneMark = () => [0, 6].map((month) => new Date(Date.UTC(2026, month)).getTimezoneOffset()).join();

/** How code would write a place in the built-ins. @param {string[]} path */
export const nameOfPlace = (path) => path.join(".").replace(/^(globalThis\.|node:)/, "").replace(/\.(Symbol\(.*\))$/, "[$1]");

/** The exports of a namespace that are not objects. They cannot be assigned from outside. @param {any} namespace */
export const primitiveExports = (namespace) =>
  JSON.stringify(Object.keys(namespace).map((name) => (isObject(namespace[name]) ? name : `${name}=${String(namespace[name])}`)));

/** @param {string} specifier */
export const importOptions = (specifier) => (specifier.endsWith(".json") ? { with: { type: "json" } } : undefined);

/**
 * Calls `visit` for everything below a directory. It returns whether to enter that path.
 * @param {any} fs
 * @param {string} directory
 * @param {(path: string, status: any) => boolean} visit
 */
export function walk(fs, directory, visit) {
  for (const name of fs.readdirSync(directory || "/")) {
    const path = `${directory}/${name}`;
    if (path === MOVE_DIRECTORY) continue;
    const status = fs.lstatSync(path);
    if (visit(path, status) && status.isDirectory()) walk(fs, path, visit);
  }
}
