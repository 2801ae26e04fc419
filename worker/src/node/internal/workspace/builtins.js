// Built-ins that user code cannot replace. The node lists and changes files through `findings` and `changes`, so
// everything that those two call uses only these and the primordials.

const { Buffer } = require("node:buffer");
const { Map, MapPrototypeEntries, ObjectSetPrototypeOf, SymbolIterator, define, uncurryThis } = internal.primordials;

const iteratorPrototype = { __proto__: null, next: new Map().entries().next };

/** A `Map` with its own copies of the methods that the file tree uses. */
class PrivateMap extends Map {
  // biome-ignore lint/complexity/noUselessConstructor: the default one may spread its arguments with the array iterator.
  constructor() {
    super();
  }

  [SymbolIterator]() {
    return ObjectSetPrototypeOf(MapPrototypeEntries(this), iteratorPrototype);
  }
}
for (const name of ["delete", "forEach", "get", "has", "set", "size"]) {
  Object.defineProperty(PrivateMap.prototype, name, Object.getOwnPropertyDescriptors(Map.prototype)[name]);
}

exports.PrivateMap = PrivateMap;
/** @type {(object: object) => string[]} */
exports.keysOf = Object.keys;
/** @type {(parts: string[], separator: string) => string} */
exports.join = uncurryThis(Array.prototype.join);
/** @type {(text: string) => number} */
exports.byteLength = Buffer.byteLength;
/** @type {(bytes: Uint8Array) => string} */
exports.toBase64 = uncurryThis(Reflect.get(Uint8Array.prototype, "toBase64"));

/**
 * Appends to an ordinary array, even if a prototype has a setter for that index.
 * @param {unknown[]} array
 * @param {unknown} value
 */
exports.append = (array, value) => {
  if (array.length in array) define(array, array.length, value, true);
  else array[array.length] = value;
};
