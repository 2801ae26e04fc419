// Rebuilds the nodes: first an empty object for each, so that references and cycles resolve, and then their contents.

/** @import { Encoded, Manifest, Origin, Property, Row, ValueNode } from "./common.js" */

import { CONFIGURABLE, DEFAULT_FLAGS, ENUMERABLE, VALUES_DIRECTORY, WRITABLE } from "./common.js";
import { importOptions, isObject, ownValue, primitiveExports, sourceOf } from "./common.js";
import { Definer, Undefinable } from "./definitions.js";
import { matchShape } from "./shapes.js";

/** @param {Encoded | undefined} encoded */
export const positionOf = (encoded) => (Array.isArray(encoded) && typeof encoded[0] === "number" ? encoded[0] : undefined);

/** @param {Encoded[]} values */
const positionsIn = (values) => values.map(positionOf).filter((position) => position !== undefined);

/** @param {Property} property */
export const positionsOfProperty = ([key, value, , setter = null]) => positionsIn([key, value, setter]);

/** @param {unknown} value */
const tagOf = (value) => (Array.isArray(value) ? "Array" : value instanceof Map ? "Map" : value instanceof Set ? "Set" : typeof value);

export class Decoder {
  /** Why a node cannot be rebuilt, and whether the cause is in a node that it refers to. @type {Map<number, [string, boolean]>} */
  failures = new Map();
  /** The functions that were defined again. @type {Function[]} */
  functions = [];
  /** The specifiers of the session's files that were imported again. @type {Set<string>} */
  importedFiles = new Set();
  /** A statement for each module that was loaded again. @type {Set<string>} */
  imports = new Set();
  /** @type {Definer | undefined} */
  definer;
  /** @type {any[]} */
  #values = [];
  /** The nodes that need a module or another node. @type {Map<number, ValueNode>} */
  #deferred = new Map();
  /** Each list of keys that rows have, and an object with those keys. @type {[string[], object][]} */
  #keyLists = [];
  /** The keys of each row that refers to a node. @type {Map<number, string[]>} */
  #unfilledRows = new Map();
  #manifest;
  #evaluate;
  #fs = require("node:fs");

  /** @param {Manifest} manifest @param {(code: string) => any} evaluate */
  constructor(manifest, evaluate) {
    this.#evaluate = evaluate;
    this.#manifest = manifest;
  }

  /** @param {Encoded} encoded @returns {any} */
  decode(encoded) {
    if (!Array.isArray(encoded)) return encoded;
    const [tag, text = ""] = encoded;
    if (typeof tag === "number") return this.#values[tag];
    return tag === "undefined" ? undefined : tag === "bigint" ? BigInt(text) : Number(text);
  }

  /** @param {Property} property @returns {PropertyDescriptor} */
  descriptorOf([, value, flags = DEFAULT_FLAGS, setter]) {
    const attributes = { enumerable: (flags & ENUMERABLE) !== 0, configurable: (flags & CONFIGURABLE) !== 0 };
    if (setter !== undefined) return { ...attributes, get: this.decode(value), set: this.decode(setter) };
    return { ...attributes, value: this.decode(value), writable: (flags & WRITABLE) !== 0 };
  }

  async rebuild() {
    /** Pairs of a node and one that it refers to. @type {number[]} */
    const references = [];
    for (const [position, node] of this.#nodes()) {
      if (Array.isArray(node)) {
        this.#createRow(position, node, references);
        continue;
      }
      this.#values.push(undefined);
      if (node.origin || ["function", "member", "view", "boxed"].includes(node.kind)) this.#deferred.set(position, node);
      else this.#attempt(position, () => this.#create(node));
      for (const target of positionsIn([node.prototype ?? null, ...(node.values ?? [])])) references.push(position, target);
      for (const target of node.properties?.flatMap(positionsOfProperty) ?? []) references.push(position, target);
    }
    for (const specifier of this.#manifest.effectImports) {
      // What it fails to repeat is named with the other changes to built-ins.
      await import(specifier).then(() => this.imports.add(`import ${JSON.stringify(specifier)}`), () => {});
    }
    for (const [position, node] of this.#deferred) {
      if (node.origin) await this.#resolveExport(position, node, node.origin);
    }
    const sources = [...this.#deferred.values()].flatMap(({ kind, data }) => (kind === "function" ? [data.source] : []));
    this.definer = new Definer(sources, this.#manifest, this.#primitiveVariables(), this.#evaluate);
    for (const position of this.#deferred.keys()) this.#resolve(position);
    this.#spreadFailures(references);
    for (const [position, node] of this.#nodes()) {
      if (Array.isArray(node)) this.#fillRow(this.#values[position], this.#unfilledRows.get(position) ?? [], node);
      else if (!this.failures.has(position)) this.#attempt(position, () => this.#fill(this.#values[position], node));
    }
    this.#spreadFailures(references);
  }

  /** @param {number} position @param {Row} row @param {number[]} references */
  #createRow(position, row, references) {
    if (typeof row[0] !== "number") this.#keyLists.push([row[0], Object.fromEntries(row[0].map((key) => [key, null]))]);
    const [keys, model] = this.#keyLists[typeof row[0] === "number" ? row[0] : this.#keyLists.length - 1];
    const value = { ...model };
    this.#values.push(value);
    const count = references.length;
    for (let index = 1; index < row.length; index++) {
      const target = positionOf(/** @type {Encoded} */ (row[index]));
      if (target !== undefined) references.push(position, target);
    }
    if (references.length === count) this.#fillRow(value, keys, row);
    else this.#unfilledRows.set(position, keys);
  }

  /** @param {any} value @param {string[]} keys @param {Row} row */
  #fillRow(value, keys, row) {
    for (let index = 0; index < keys.length; index++) value[keys[index]] = this.decode(/** @type {Encoded} */ (row[index + 1]));
  }

  /** @returns {Generator<[number, ValueNode | Row]>} */
  *#nodes() {
    let position = 0;
    for (let chunk = 0; chunk < this.#manifest.chunkCount; chunk++) {
      for (const node of JSON.parse(this.#fs.readFileSync(`${VALUES_DIRECTORY}/nodes-${chunk}`, "utf8"))) yield [position++, node];
    }
  }

  #primitiveVariables() {
    /** @type {Map<string, unknown>} */
    const variables = new Map(this.#manifest.earlierAbsences.map(([name]) => [name, undefined]));
    for (const { name, holder, property } of this.#manifest.variables) {
      const value = this.decode(property[1]);
      if (!holder) variables.set(name, isObject(value) ? undefined : value);
    }
    return variables;
  }

  /** @param {number} position @param {() => unknown} step */
  #attempt(position, step) {
    try {
      this.#values[position] = step();
    } catch (error) {
      // Lack of memory or of a file says nothing about the value, so the whole move fails.
      if (error instanceof RangeError || /** @type {any} */ (error)?.syscall) throw error;
      this.failures.set(position, [error instanceof Undefinable ? error.message : "an object that cannot be rebuilt", false]);
    }
  }

  /** @param {number} position */
  #resolve(position) {
    const node = this.#deferred.get(position);
    if (!this.#deferred.delete(position) || !node) return;
    const needed = ["member", "view", "boxed"].includes(node.kind) ? positionsIn(node.values ?? []) : [];
    for (const other of needed) this.#resolve(other);
    // Otherwise it gets the reason of the node that it needs.
    const isPossible = needed.every((other) => !this.failures.has(other) && this.#values[other] !== undefined);
    if (isPossible) this.#attempt(position, () => this.#create(node));
  }

  /** @param {ValueNode} node @returns {unknown} */
  #create({ kind, data, values = [] }) {
    const global = /** @type {any} */ (globalThis);
    switch (kind) {
      case "object": return {};
      case "array": return [];
      case "map": return new Map();
      case "set": return new Set();
      case "error": return new Error();
      case "date": return new Date(Number(data));
      case "regexp": return new RegExp(data[0], data[1]);
      case "symbol": return data.key === undefined ? Symbol(data.description) : Symbol.for(data.key);
      case "boxed": return Object(this.decode(values[0]));
      case "buffer": return this.#readBuffer(data[0], data[1]);
      case "view": return new global[data[0]](this.decode(values[0]), data[1], data[2]);
      case "text": return new global[data[0]](data[1]);
      case "temporal": return global.Temporal[data[0]].from(data[1]);
      case "member": return this.#member(this.decode(values[0]), this.decode(values[1]), data);
      case "function": return this.#define(data);
      default: throw new Undefinable(data);
    }
  }

  /** @param {import("./definitions.js").Definition} definition */
  #define(definition) {
    const defined = /** @type {Definer} */ (this.definer).define(definition);
    this.functions.push(defined);
    return defined;
  }

  /** @param {any} holder @param {PropertyKey} key @param {{ part: "read" | "value" | "get" | "set", source?: string }} data */
  #member(holder, key, { part, source }) {
    const member = part === "read" ? holder[key] : Object.getOwnPropertyDescriptor(holder, key)?.[part];
    if (source !== undefined && (typeof member !== "function" || sourceOf(member) !== source)) throw new Undefinable("a closure");
    return member;
  }

  /** @param {number} offset @param {number} length */
  #readBuffer(offset, length) {
    const bytes = new Uint8Array(length);
    const descriptor = this.#fs.openSync(`${VALUES_DIRECTORY}/bytes`);
    try {
      for (let done = 0; done < length; ) {
        const count = this.#fs.readSync(descriptor, bytes, done, length - done, offset + done);
        if (count === 0) throw new RangeError("the contents of a buffer are missing");
        done += count;
      }
    } finally {
      this.#fs.closeSync(descriptor);
    }
    return bytes.buffer;
  }

  /** @param {number} position @param {ValueNode} node @param {Origin} origin */
  async #resolveExport(position, node, { loader, specifier, path }) {
    if (/^(\.|\/|file:)/.test(specifier)) this.importedFiles.add(specifier);
    let value;
    try {
      if (loader === "import") value = await import(specifier, importOptions(specifier));
      else value = loader === "require" ? require(specifier) : globalThis;
      if (loader !== "global") this.imports.add(`${loader}(${JSON.stringify(specifier)})`);
      for (const key of path) value = value[key];
    } catch {
      value = undefined;
    }
    const { kind, data } = node;
    const place = loader === "global" ? `\`${path.join(".")}\`` : `a part of \`${specifier}\``;
    const isCollection = ["object", "array", "map", "set"].includes(kind);
    const canHoldContents = isCollection && value && tagOf(value).toLowerCase() === kind && (node.isSealed || Object.isExtensible(value));
    if (kind !== "export" && !canHoldContents) return;
    this.#deferred.delete(position);
    this.#values[position] = value;
    if (kind !== "export") return;
    const { type, name, source, primitives, shape } = data;
    // Engines may name their built-in functions differently.
    const isBuiltin = loader === "global" || require("node:module").isBuiltin(specifier);
    const isRenamed = name !== undefined && !isBuiltin && isObject(value) && String(ownValue(value, "name")) !== name;
    if (typeof value !== type || value === null || isRenamed) {
      this.failures.set(position, [`${place}, which is missing or fails to load`, false]);
    } else if (source !== undefined && sourceOf(value) !== source) {
      this.failures.set(position, [`${place}, which has been edited or replaced since its import`, false]);
    } else if (shape && !matchShape(value, shape)) {
      this.failures.set(position, [`${place}, which a plugin or a patch has changed since its import`, false]);
    } else if (primitives !== undefined && primitives !== primitiveExports(value)) {
      this.failures.set(position, [`the module \`${specifier}\`, whose exports differ after a new import`, false]);
    }
  }

  /** @param {any} value @param {ValueNode} node */
  #fill(value, { kind, values = [], prototype, properties, isSealed, origin }) {
    // A module's frozen export has not changed since its import.
    if (kind === "export" || (origin && Object.isFrozen(value) && kind !== "map" && kind !== "set")) return value;
    // A module's export may be of a subclass.
    if (kind === "map" || kind === "set") (kind === "map" ? Map : Set).prototype.clear.call(value);
    if (kind === "array") value.length = 0;
    for (let index = 0; index < values.length; index++) {
      if (kind === "array") Array.prototype.push.call(value, this.decode(values[index]));
      if (kind === "set") Set.prototype.add.call(value, this.decode(values[index]));
      if (kind === "map") Map.prototype.set.call(value, this.decode(values[index]), this.decode(values[++index]));
    }
    if (properties && (origin ? kind === "object" : ["function", "member", "error"].includes(kind))) {
      for (const key of Reflect.ownKeys(value)) Reflect.deleteProperty(value, key);
    }
    for (const property of properties ?? []) Object.defineProperty(value, this.decode(property[0]), this.descriptorOf(property));
    if (prototype !== undefined) Object.setPrototypeOf(value, this.decode(prototype));
    if (isSealed) Object.preventExtensions(value);
    return value;
  }

  /** Marks every node that reaches a failed one. @param {number[]} references */
  #spreadFailures(references) {
    const count = references.length / 2;
    // Most references point to a later node. The direction alternates for the sake of the others.
    for (let known = 0, isBackwards = true; known !== this.failures.size; isBackwards = !isBackwards) {
      known = this.failures.size;
      for (let step = 0; step < count; step++) {
        const index = 2 * (isBackwards ? count - 1 - step : step);
        const cause = this.failures.get(references[index + 1]);
        if (cause && !this.failures.has(references[index])) this.failures.set(references[index], [cause[0], true]);
      }
    }
  }
}
