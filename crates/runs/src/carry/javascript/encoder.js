// Writes the objects that the variables reach as a list of nodes. It calls none of their getters or methods.

/** @import { Encoded, Origin, Property, Row, ValueNode } from "./common.js" */

import { CONFIGURABLE, DEFAULT_FLAGS, ENUMERABLE, VALUES_DIRECTORY, WRITABLE } from "./common.js";
import { isNative, isObject, ownValue, primitiveExports, sourceOf } from "./common.js";
import { isSessionFile } from "./origins.js";
import { shapeOf } from "./shapes.js";

const CHUNK_CHARS = 2 << 20;
/** Listing the keys of a longer typed array would take more memory than the array. */
const LISTED_ELEMENTS_MAX = 10000;
const PRIVATE_NAME = /\.#[\w$]|#[\w$]+\s+in\s/;
/** How compilers and libraries keep an object's state outside its properties. */
const HIDDEN_STATE = /\.#[\w$]|\.(get|has)\(\s*(_?this|self)\s*\)|PrivateField|__private[A-Z]|_classPrivate/;
/** @type {[string, string][]} */
const OPAQUE_KINDS = [
  ["isProxy", "a proxy"], ["isPromise", "a promise"], ["isGeneratorObject", "a generator"], ["isMapIterator", "an iterator"],
  ["isSetIterator", "an iterator"], ["isWeakMap", "a WeakMap"], ["isWeakSet", "a WeakSet"], ["isArgumentsObject", "an arguments object"],
  ["isModuleNamespaceObject", "a module that could not be found again"], ["isSharedArrayBuffer", "a SharedArrayBuffer"],
];
const DURATION_FIELDS = [
  "years", "months", "weeks", "days", "hours", "minutes", "seconds", "milliseconds", "microseconds", "nanoseconds",
];
const TYPED_ARRAY = Object.getPrototypeOf(Int8Array.prototype);

/** The value cannot be copied faithfully. The message is a noun phrase. */
class Unfaithful extends Error {}

/** Calls this context's getter on an object of the session. @param {object} prototype @param {PropertyKey} key @param {object} value */
const slot = (prototype, key, value) => Reflect.get(prototype, key, value);

export class Encoder {
  /** The text of each function. @type {Set<string>} */
  sources = new Set();
  chunkCount = 0;
  /** @type {Map<unknown, number>} */
  #positions = new Map();
  /** @type {any[]} */
  #queue = [];
  /** Objects that only their holder can create, such as a class's methods. @type {Map<unknown, ValueNode>} */
  #members = new Map();
  /** The key under which each function was first found. @type {Map<unknown, unknown>} */
  #keys = new Map();
  /** The built-in that each prototype extends. @type {Map<object | null, string | Unfaithful>} */
  #bases = new Map([[null, "Object"]]);
  /** The position of each list of keys that a row has had, by its JSON. @type {Map<string, number>} */
  #keyLists = new Map();
  #objectPrototype;
  #bytesWritten = 0;
  #databaseCount = 0;
  #realm;
  #origins;
  #variableValues;

  /**
   * @param {import("./extract.js").Realm} realm
   * @param {import("./origins.js").OriginIndex} origins
   * @param {Set<unknown>} variableValues
   */
  constructor(realm, origins, variableValues) {
    this.#realm = realm;
    this.#origins = origins;
    this.#variableValues = variableValues;
    this.#objectPrototype = Object.getPrototypeOf(realm.run("{}"));
  }

  /** @param {unknown} value @returns {Encoded} */
  encode(value) {
    if (typeof value === "string") return value;
    if (value === undefined) return ["undefined"];
    if (typeof value === "bigint") return ["bigint", String(value)];
    if (Object.is(value, -0)) return ["number", "-0"];
    if (typeof value === "number" && !Number.isFinite(value)) return ["number", String(value)];
    if (!isObject(value) && typeof value !== "symbol") return /** @type {Encoded} */ (value);
    let position = this.#positions.get(value);
    if (position === undefined) {
      position = this.#queue.push(value) - 1;
      this.#positions.set(value, position);
    }
    return [position];
  }

  /** A new symbol would not be the one that a library uses. @param {unknown} key */
  canEncodeKey(key) {
    return typeof key !== "symbol" || Boolean(this.#origins.get(key) || Symbol.keyFor(key)) || this.#variableValues.has(key);
  }

  /** @param {string | symbol} key @param {PropertyDescriptor} descriptor @returns {Property} */
  encodeProperty(key, { value, get, set, writable, enumerable, configurable }) {
    if (!this.canEncodeKey(key)) throw new Unfaithful("an object with hidden state");
    if (typeof value === "function" && !this.#keys.has(value)) this.#keys.set(value, key);
    const flags = (writable ? WRITABLE : 0) | (enumerable ? ENUMERABLE : 0) | (configurable ? CONFIGURABLE : 0);
    if (writable === undefined) return [this.encode(key), this.encode(get), flags, this.encode(set)];
    return flags === DEFAULT_FLAGS ? [this.encode(key), this.encode(value)] : [this.encode(key), this.encode(value), flags];
  }

  /** Writes the nodes of all values that have been encoded, and of what they reach. */
  writeNodes() {
    let chunk = "";
    for (let position = 0; position < this.#queue.length; position++) {
      chunk += `${chunk ? "," : ""}${JSON.stringify(this.#describeOrRefuse(this.#queue[position]))}`;
      if (chunk.length >= CHUNK_CHARS || position === this.#queue.length - 1) {
        this.#realm.fs.writeFileSync(`${VALUES_DIRECTORY}/nodes-${this.chunkCount++}`, `[${chunk}]`);
        chunk = "";
      }
    }
  }

  /** @param {any} value @returns {ValueNode | Row} */
  #describeOrRefuse(value) {
    try {
      return this.#describeRow(value) ?? this.#describe(value);
    } catch (error) {
      // A failure to write would lose values that could be carried later.
      if (/** @type {any} */ (error)?.syscall) throw error;
      return { kind: "refused", data: error instanceof Unfaithful ? error.message : "an object that cannot be read" };
    }
  }

  /** Most of a large heap is plain objects, which need few checks and share their keys. @param {any} value @returns {Row | undefined} */
  #describeRow(value) {
    if (typeof value !== "object" || this.#realm.types.isProxy(value) || Object.getPrototypeOf(value) !== this.#objectPrototype) return undefined;
    if (!Object.isExtensible(value) || this.#members.has(value) || this.#origins.get(value)) return undefined;
    const keys = Reflect.ownKeys(value);
    /** @type {any} */
    const row = [keys];
    for (const key of keys) {
      const descriptor = /** @type {PropertyDescriptor} */ (Object.getOwnPropertyDescriptor(value, key));
      const isOrdinary = descriptor.writable && descriptor.enumerable && descriptor.configurable;
      if (!isOrdinary || typeof key !== "string" || typeof descriptor.value === "function") return undefined;
      row.push(this.encode(descriptor.value));
    }
    const text = JSON.stringify(keys);
    row[0] = this.#keyLists.get(text) ?? keys;
    if (row[0] === keys) this.#keyLists.set(text, this.#keyLists.size);
    return row;
  }

  /** @param {any} value @returns {ValueNode} */
  #describe(value) {
    const member = this.#members.get(value);
    if (member) return member.data.key === "prototype" ? this.#withProperties(member, value) : member;
    const { types } = this.#realm;
    const origin = this.#origins.get(value);
    // A module's functions may use any of its exports.
    if (origin && isSessionFile(origin)) this.encode(this.#origins.exportsOf(origin));
    const isModuleData = origin && (origin.isNested || isSessionFile(origin)) && typeof value === "object" && origin.path.at(-1) !== "prototype";
    if (origin && (!isModuleData || types.isModuleNamespaceObject(value))) return this.#describeExport(value, origin);
    if (typeof value === "symbol") return { kind: "symbol", data: { description: value.description, key: Symbol.keyFor(value) } };
    const isCommon = !types.isProxy(value) && (Array.isArray(value) || types.isDate(value));
    const opaque = isCommon ? undefined : OPAQUE_KINDS.find(([test]) => types[test](value));
    if (opaque) throw new Unfaithful(opaque[1]);
    if (Reflect.get(JSON, "isRawJSON")(value)) throw new Unfaithful("raw JSON");
    const node = typeof value === "function" ? this.#describeFunction(value) : this.#describeObject(value);
    if (origin) node.origin = origin;
    return node;
  }

  /** @param {any} value @param {Origin} origin @returns {ValueNode} */
  #describeExport(value, origin) {
    const { types } = this.#realm;
    /** @type {ValueNode} */
    const node = { kind: "export", origin, data: { type: typeof value } };
    if (typeof value === "function") node.data.name = String(ownValue(value, "name"));
    if (typeof value === "function" && isSessionFile(origin)) node.data.source = sourceOf(value);
    const isBuiltin = origin.loader === "global" || this.#realm.require("node:module").isBuiltin(origin.specifier);
    if (!isBuiltin && isObject(value) && !types.isModuleNamespaceObject(value) && !types.isProxy(value)) node.data.shape = shapeOf(value);
    if (isSessionFile(origin) && types.isModuleNamespaceObject(value)) {
      node.data.primitives = primitiveExports(value);
      node.values = Object.values(value).filter(isObject).map((exported) => this.encode(exported));
    }
    return node;
  }

  /** @param {Function} definition @returns {ValueNode} */
  #describeFunction(definition) {
    const source = sourceOf(definition);
    if (isNative(definition)) throw new Unfaithful("a bound or built-in function");
    this.sources.add(source);
    const name = ownValue(definition, "name");
    const isClass = /^class\b/.test(source) && Object.hasOwn(definition, "prototype");
    const data = {
      source,
      isClass,
      isStrict: /^function\b(?!\s*\*)/.test(source) ? isStrictFunction(definition) : undefined,
      isNamedByKey: name !== "" && name === this.#keys.get(definition),
      isKnownTopLevel: this.#realm.topLevelFunctions?.has(definition),
    };
    if (isClass) this.#addMembers(definition, source);
    const isGenerator = this.#realm.types.isGeneratorFunction(definition);
    /** @type {(string | symbol)[]} */
    const implied = isClass ? [] : ["arguments", "caller", ...(isGenerator ? ["prototype"] : [])];
    return this.#withProperties({ kind: "function", data }, definition, (key) => implied.includes(key));
  }

  /** Methods are bound to their class by `super` and private names. @param {Function} definition @param {string} source */
  #addMembers(definition, source) {
    const prototype = ownValue(definition, "prototype");
    const data = { key: "prototype", part: "value" };
    this.#members.set(prototype, { kind: "member", values: [this.encode(definition), "prototype"], data });
    for (const holder of [definition, prototype]) {
      for (const key of Reflect.ownKeys(holder)) {
        const descriptor = /** @type {any} */ (Object.getOwnPropertyDescriptor(holder, key));
        for (const part of descriptor.enumerable || key === "constructor" ? [] : ["value", "get", "set"]) {
          const method = descriptor[part];
          if (typeof method !== "function" || method === definition || !source.includes(sourceOf(method))) continue;
          const values = [this.encode(holder), this.encode(key)];
          this.#members.set(method, { kind: "member", values, data: { part, source: sourceOf(method) } });
        }
      }
    }
  }

  /** @param {any} value @returns {ValueNode} */
  #describeObject(value) {
    const { types } = this.#realm;
    const base = this.#baseOf(Object.getPrototypeOf(value));
    if (base instanceof Unfaithful) throw base;
    if (Array.isArray(value)) return this.#describeArray(value);
    if (ArrayBuffer.isView(value)) return this.#describeView(value);
    if (types.isMap(value)) {
      const entries = Array.from(Map.prototype.entries.call(value), ([key, item]) => [this.encode(key), this.encode(item)]);
      return this.#withProperties({ kind: "map", values: entries.flat() }, value);
    }
    if (types.isSet(value)) {
      const values = Array.from(Set.prototype.values.call(value), (item) => this.encode(item));
      return this.#withProperties({ kind: "set", values }, value);
    }
    if (types.isDate(value)) return this.#withProperties({ kind: "date", data: String(Date.prototype.getTime.call(value)) }, value);
    if (types.isRegExp(value)) {
      const data = [slot(RegExp.prototype, "source", value), slot(RegExp.prototype, "flags", value)];
      return this.#withProperties({ kind: "regexp", data }, value);
    }
    if (types.isArrayBuffer(value)) return this.#describeBuffer(value);
    if (types.isBoxedPrimitive(value)) {
      const primitive = /** @type {any} */ (globalThis)[base].prototype.valueOf.call(value);
      const isImplied = (/** @type {string | symbol} */ key) => typeof primitive === "string" && Object.hasOwn(Object(primitive), key);
      return this.#withProperties({ kind: "boxed", values: [this.encode(primitive)] }, value, isImplied);
    }
    if (base === "Object") return this.#withProperties({ kind: "object" }, value);
    if (base.endsWith("Error")) {
      const node = this.#withProperties({ kind: types.isNativeError(value) ? "error" : "object" }, value, (key) => key === "stack");
      if (Object.hasOwn(value, "stack")) node.properties?.unshift(["stack", this.encode(value.stack), WRITABLE | CONFIGURABLE]);
      return node;
    }
    return this.#describeBuiltin(value, base);
  }

  /** Describes the built-in classes whose whole state is a text. @param {any} value @param {string} base @returns {ValueNode} */
  #describeBuiltin(value, base) {
    const isExact = this.#origins.get(Object.getPrototypeOf(value))?.loader === "global" && Object.keys(value).length === 0;
    if (isExact && base === "URL") {
      this.#members.set(value.searchParams, { kind: "member", values: [this.encode(value), "searchParams"], data: { part: "read" } });
    }
    if (isExact && (base === "URL" || base === "URLSearchParams")) return { kind: "text", data: [base, value.toString()] };
    // The text of a duration has seconds instead of its smaller units.
    if (isExact && base === "Temporal.Duration") {
      return { kind: "temporal", data: ["Duration", Object.fromEntries(DURATION_FIELDS.map((field) => [field, value[field]]))] };
    }
    if (isExact && base.startsWith("Temporal.")) return { kind: "temporal", data: [base.split(".")[1], value.toString()] };
    if (isExact && base === "Headers") return { kind: "text", data: [base, Array.from(value)] };
    if (isExact && base === "TextEncoder") return { kind: "text", data: [base] };
    if (base === "DatabaseSync") throw new Unfaithful(this.#saveDatabase(value));
    throw new Unfaithful(`an instance of ${base}, whose state is internal`);
  }

  /** A connection is not carried, but a database in memory has no other copy. @param {any} database */
  #saveDatabase(database) {
    if (!database.isOpen || database.prepare("PRAGMA database_list").get().file) return "a database connection";
    if (database.isTransaction) database.exec("ROLLBACK");
    const name = `moved-javascript-${++this.#databaseCount}.sqlite`;
    database.prepare("VACUUM INTO ?").run(`${VALUES_DIRECTORY}/${name}`);
    return `a connection to a database in memory, whose committed contents are now in /tmp/${name}`;
  }

  /**
   * Returns the name of the built-in class that a prototype extends, or why its instances cannot be copied.
   * @param {object | null} prototype
   * @returns {string | Unfaithful}
   */
  #baseOf(prototype) {
    let base = this.#bases.get(prototype);
    if (base !== undefined || prototype === null) return base ?? "Object";
    const definition = ownValue(prototype, "constructor");
    // If the session has replaced a built-in class, this finds it and its prototype.
    this.#origins.get(definition);
    const origin = this.#origins.get(prototype);
    const name = typeof definition === "function" ? ownValue(definition, "name") : undefined;
    const methods = Object.values(Object.getOwnPropertyDescriptors(prototype)).flatMap(({ value, get }) => [value, get]);
    const texts = methods.filter((method) => typeof method === "function").map(sourceOf);
    if (origin?.loader === "global") {
      base = origin.path.filter((key) => key !== "prototype").join(".");
    } else if (origin && this.#realm.require("node:module").isBuiltin(origin.specifier)) {
      base = String(name);
    } else if (this.#realm.types.isProxy(prototype) || texts.some((text) => (origin ? HIDDEN_STATE : PRIVATE_NAME).test(text))) {
      base = new Unfaithful(`an instance of ${name}, which has private state`);
    } else {
      base = this.#baseOf(Object.getPrototypeOf(prototype));
      // The class must be described first, because only it can create its prototype.
      if (!origin && typeof definition === "function" && ownValue(definition, "prototype") === prototype) {
        if (/^class\b/.test(sourceOf(definition))) this.#addMembers(definition, sourceOf(definition));
      }
    }
    this.#bases.set(prototype, base);
    return base;
  }

  /** @param {unknown[]} array @returns {ValueNode} */
  #describeArray(array) {
    /** @type {Encoded[]} */
    const values = [];
    for (let index = 0; index < array.length; index++) {
      const descriptor = Object.getOwnPropertyDescriptor(array, index);
      if (!descriptor?.writable || !descriptor.enumerable || !descriptor.configurable) break;
      values.push(this.encode(descriptor.value));
    }
    return this.#withProperties({ kind: "array", values }, array, undefined, values.length);
  }

  /** @param {ArrayBuffer} buffer @returns {ValueNode} */
  #describeBuffer(buffer) {
    if (slot(ArrayBuffer.prototype, "resizable", buffer) || slot(ArrayBuffer.prototype, "detached", buffer)) {
      throw new Unfaithful("a resizable or detached ArrayBuffer");
    }
    const bytes = new this.#realm.ByteArray(buffer);
    const data = [this.#bytesWritten, bytes.length];
    this.#realm.fs.appendFileSync(`${VALUES_DIRECTORY}/bytes`, bytes);
    this.#bytesWritten += bytes.length;
    return this.#withProperties({ kind: "buffer", data }, buffer);
  }

  /** @param {ArrayBufferView} view @returns {ValueNode} */
  #describeView(view) {
    const type = slot(TYPED_ARRAY, Symbol.toStringTag, view);
    const prototype = type ? TYPED_ARRAY : DataView.prototype;
    const length = slot(prototype, type ? "length" : "byteLength", view);
    const data = [type ?? "DataView", slot(prototype, "byteOffset", view), length];
    const node = { kind: "view", data, values: [this.encode(slot(prototype, "buffer", view))] };
    const options = { maxArrayLength: 0, customInspect: false, depth: 0 };
    if (type && length > LISTED_ELEMENTS_MAX && !this.#realm.require("node:util").inspect(view, options).includes(":")) {
      return { ...node, prototype: this.encode(Object.getPrototypeOf(view)) };
    }
    return this.#withProperties(node, view, undefined, type ? length : 0);
  }

  /**
   * @param {ValueNode} node
   * @param {object} value
   * @param {(key: string | symbol) => boolean} [isImplied] Whether the node's other fields account for a property.
   * @param {number} [elementCount] The number of leading keys for which they do.
   * @returns {ValueNode}
   */
  #withProperties(node, value, isImplied, elementCount = 0) {
    const keys = Reflect.ownKeys(value).slice(elementCount).filter((key) => !isImplied?.(key));
    node.properties = keys.map((key) => this.encodeProperty(key, Object.getOwnPropertyDescriptor(value, key) ?? {}));
    const prototype = Object.getPrototypeOf(value);
    // An async or generator function gets its prototype from its syntax.
    if (typeof value !== "function" || typeof prototype === "function") node.prototype = this.encode(prototype);
    if (!Object.isExtensible(value)) node.isSealed = true;
    return node;
  }
}

/** @param {Function} definition */
function isStrictFunction(definition) {
  try {
    return definition.caller === undefined;
  } catch {
    return true;
  }
}
