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
 * @typedef {object} Variable
 * @property {string} name
 * @property {"const" | "let" | "var" | "property"} binding
 * @property {Property} property
 * @property {string[]} [holder] The path of the built-in or module that has the property, unless that is the global object.
 * @property {boolean} [isOptional] Whether the runtime or a package may have set it. Then its value in the new heap stays.
 */

/**
 * @typedef {object} Manifest
 * @property {number} chunkCount
 * @property {Variable[]} variables
 * @property {string[]} hiddenProperties Properties of the global object that a declaration hides.
 * @property {[string, string][]} earlierAbsences
 * @property {string[]} history The code of the runs that may have defined the functions.
 * @property {boolean} isHistoryComplete
 * @property {any} leftovers
 * @property {any} packages
 */

export const MOVE_DIRECTORY = "/tmp/.mcp-v8-move";
export const VALUES_DIRECTORY = `${MOVE_DIRECTORY}/javascript`;
/** On the global object's prototype: what a move leaves for the next one. */
export const MOVE_RECORD = Symbol.for("mcp-v8.move");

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
