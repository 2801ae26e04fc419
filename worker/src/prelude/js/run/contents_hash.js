// Hashes a value with everything that it refers to, so that two heaps can be compared. It calls no getter, trap or other
// user code, and names what it cannot read.

const {
  ArrayBufferIsView, ArrayBufferPrototypeGetDetached, DataViewPrototypeGetByteLength, DatePrototypeGetTime,
  FunctionPrototypeToString, JSONStringify, Map, MapPrototypeGet, MapPrototypeSet, ObjectHasOwn, ObjectIs,
  ReflectGetOwnPropertyDescriptor, ReflectGetPrototypeOf, ReflectOwnKeys, StringPrototypeIncludes, StringPrototypeSlice,
  StringPrototypeStartsWith, SymbolPrototypeToString, TypedArrayPrototypeGetByteLength, Uint8Array, globalThis, list,
  uncurryThis,
} = internal.primordials;
const {
  capturedValues, chainHash, constructorName, fileOfFunction, hasSameLayout, internalProperties, isNativeHandle, nonIndexKeys,
  previewEntries, privateValues, promiseDetails, proxyDetails, typeTag,
} = host;
const join = uncurryThis(Array.prototype.join);
const regExpGetters = ["source", "hasIndices", "global", "ignoreCase", "multiline", "dotAll", "unicode", "unicodeSets", "sticky"].map(
  (name) => uncurryThis(/** @type {() => any} */ (ReflectGetOwnPropertyDescriptor(RegExp.prototype, name)?.get)),
);

/** The work for all variables of a heap. A step is one value, and takes about 100 ns. */
const STEPS_MAX = 40_000_000;
const OBJECT_STEPS = 16;
const BYTES_PER_STEP = 32;
const TOKENS_MAX = 4096;
const STRING_PART_CHARS = 4096;
/** The scopes of a function with more captured variables than this are read only once. */
const SMALL_SCOPE_VALUES_MAX = 32;
const PLAIN_OBJECT = {};
/** The built-in classes whose state is kept outside their instances. @type {Record<string, boolean | null>} */
const IS_EXTERNAL = {
  __proto__: null, ChildProcess: true, DatabaseSync: true, FileHandle: true, KeyObject: true, Server: true, Socket: true, StatementSync: true,
};
const TOO_LARGE = { __proto__: null };

/** @param {unknown} value @returns {value is object} */
const isObject = (value) => (typeof value === "object" && value !== null) || typeof value === "function";

/** @param {object} object @param {PropertyKey} key @returns {unknown} */
const ownValue = (object, key) => {
  const descriptor = ReflectGetOwnPropertyDescriptor(object, key);
  return descriptor !== undefined && ObjectHasOwn(descriptor, "value") ? descriptor.value : undefined;
};

/** Bound functions count as native. @param {object} value @returns {"native" | "built-in" | "package" | "user"} */
const originOf = (value) => {
  if (capturedValues(value, [value]) === undefined) return "native";
  const file = fileOfFunction(value);
  if (typeof file !== "string") return "user";
  if (StringPrototypeStartsWith(file, "internal:")) return "built-in";
  return StringPrototypeIncludes(file, "/packages/") || StringPrototypeIncludes(file, "/node_modules/") ? "package" : "user";
};

/**
 * What a hash needs of a prototype that it does not enter.
 * @typedef {object} KnownClass
 * @property {string} name
 * @property {boolean} isExternal
 * @property {Map<object, unknown>[]} sideTables the WeakMaps in which the class may keep the state of its instances
 */

/** Finds the classes that are no part of their instances: those of libraries, and those that are variables themselves. */
class Classes {
  /** @type {Map<object, KnownClass | null>} */
  #known = new Map();
  #variables;

  /** @param {Record<string, unknown>} variables */
  constructor(variables) {
    this.#variables = variables;
  }

  /** @param {object} prototype @returns {KnownClass | null} */
  of(prototype) {
    let known = MapPrototypeGet(this.#known, prototype);
    if (known === undefined) {
      known = this.#describe(prototype);
      MapPrototypeSet(this.#known, prototype, known);
    }
    return known;
  }

  /** @param {object} prototype @returns {KnownClass | null} */
  #describe(prototype) {
    if (proxyDetails(prototype) !== undefined || !ObjectHasOwn(prototype, "constructor")) return null;
    const constructor = ownValue(prototype, "constructor");
    const sideTables = list();
    // The prototypes of V8's iterators have no function there.
    if (typeof constructor !== "function") return ReflectGetOwnPropertyDescriptor(prototype, "constructor")?.enumerable ? null : { name: "", isExternal: false, sideTables };
    if (proxyDetails(constructor) !== undefined || ownValue(constructor, "prototype") !== prototype) return null;
    const ownName = ownValue(constructor, "name");
    const name = typeof ownName === "string" ? ownName : "";
    const origin = originOf(constructor);
    if (origin === "user" && this.#variables[name] !== constructor) return null;
    const captured = capturedValues(constructor, list()) ?? list();
    for (let i = 0; i < captured.length; i++) {
      if (!isObject(captured[i]) || typeTag(captured[i]) !== "WeakMap") continue;
      const entries = previewEntries(/** @type {object} */ (captured[i]))[0];
      const table = new Map();
      sideTables[sideTables.length] = table;
      for (let j = 0; j < entries.length; j += 2) MapPrototypeSet(table, entries[j], entries[j + 1]);
    }
    const parent = ReflectGetPrototypeOf(prototype);
    const base = parent === null ? null : this.of(parent);
    const inherited = base?.sideTables ?? list();
    for (let i = 0; i < inherited.length; i++) sideTables[sideTables.length] = inherited[i];
    return { name, isExternal: (origin === "built-in" && name in IS_EXTERNAL) || base?.isExternal === true, sideTables };
  }
}

/** Visits the objects of one value breadth first, and writes a reference to each as its position in that order. */
class Walk {
  steps = 0;
  /** The first thing that could not be read. */
  unhashed = "";
  #stepsMax;
  #classes;
  #hash = "";
  /** @type {string[]} */
  #tokens = list();
  /** @type {Map<unknown, number>} */
  #positions = new Map();
  /** @type {(object | symbol)[]} */
  #queue = list();
  /** @type {object[]} */
  #largeClosures = list();

  /** @param {Classes} classes @param {number} stepsMax */
  constructor(classes, stepsMax) {
    this.#classes = classes;
    this.#stepsMax = stepsMax;
  }

  /** @param {unknown} root */
  run(root) {
    this.#value(root);
    for (let i = 0; i < this.#queue.length; i++) {
      const next = this.#queue[i];
      this.#token("{");
      if (typeof next === "symbol") this.#string(SymbolPrototypeToString(next));
      else this.#object(next);
    }
    this.#flush();
    return this.#hash;
  }

  /** @param {number} steps */
  #spend(steps) {
    if (this.steps + steps > this.#stepsMax) throw TOO_LARGE;
    this.steps += steps;
  }

  #flush() {
    this.#hash = chainHash(this.#hash, join(this.#tokens));
    this.#tokens = list();
  }

  /** @param {string} token */
  #token(token) {
    this.#spend(1);
    this.#tokens[this.#tokens.length] = token;
    if (this.#tokens.length === TOKENS_MAX) this.#flush();
  }

  /** JSON also keeps lone surrogates apart. @param {string} text */
  #string(text) {
    this.#spend(text.length / BYTES_PER_STEP);
    let start = 0;
    for (; text.length - start > STRING_PART_CHARS; start += STRING_PART_CHARS) {
      this.#token(`+${JSONStringify(StringPrototypeSlice(text, start, start + STRING_PART_CHARS))}`);
    }
    this.#token(JSONStringify(StringPrototypeSlice(text, start)));
  }

  /** @param {ArrayBufferView} view @param {number} bytes */
  #bytes(view, bytes) {
    this.#spend(bytes / BYTES_PER_STEP);
    this.#flush();
    this.#hash = chainHash(this.#hash, view);
  }

  /** @param {unknown} value */
  #value(value) {
    if (typeof value === "string") return this.#string(value);
    if (typeof value === "bigint") return this.#token(`${value}n`);
    if (!isObject(value) && typeof value !== "symbol") return this.#token(ObjectIs(value, -0) ? "-0" : `${value}`);
    let position = MapPrototypeGet(this.#positions, value);
    if (position === undefined) {
      this.#spend(OBJECT_STEPS);
      position = this.#queue.length;
      MapPrototypeSet(this.#positions, value, position);
      this.#queue[position] = value;
    }
    this.#token(`#${position}`);
  }

  /** @param {ArrayLike<unknown> | undefined} values */
  #values(values) {
    for (let i = 0; values !== undefined && i < values.length; i++) this.#value(values[i]);
    this.#token(";");
  }

  /** @param {string} what */
  #skip(what) {
    this.unhashed ||= what;
  }

  /** @param {object} object */
  #object(object) {
    const tag = hasSameLayout(object, PLAIN_OBJECT) ? "" : typeTag(object);
    this.#token(tag);
    // Its properties are variables themselves.
    if (object === globalThis) return;
    if (tag === "Proxy") return this.#values(proxyDetails(object));
    if (typeof object === "function") {
      if (!this.#function(object)) return;
    } else if (tag !== "") {
      const known = ObjectHasOwn(object, "constructor") ? this.#classes.of(object) : null;
      if (known !== null) return this.#string(known.name);
      if (!this.#slots(object, tag)) return;
    }
    const prototype = ReflectGetPrototypeOf(object);
    const known = prototype === null ? null : this.#classes.of(prototype);
    if (known?.isExternal && !ObjectHasOwn(object, "constructor")) return this.#skip(`an object of type ${known.name}`);
    this.#properties(object, tag);
    this.#values(privateValues(object));
    if (known === null) return this.#value(prototype);
    this.#string(known.name);
    for (let i = 0; i < known.sideTables.length; i++) {
      const state = MapPrototypeGet(known.sideTables[i], object);
      if (state !== undefined) this.#value(state);
    }
  }

  /** Returns whether the function's properties count too. @param {Function} callable */
  #function(callable) {
    const captured = capturedValues(callable, this.#largeClosures);
    this.#spend(OBJECT_STEPS + this.#largeClosures.length);
    this.#string(FunctionPrototypeToString(callable));
    if (captured === undefined) {
      const properties = internalProperties(callable);
      let isBound = false;
      for (let i = 0; i < properties.length; i += 2) {
        isBound ||= properties[i] === "[[TargetFunction]]";
        if (isBound) this.#value(properties[i + 1]);
      }
      return isBound;
    }
    if (captured.length > SMALL_SCOPE_VALUES_MAX) this.#largeClosures[this.#largeClosures.length] = callable;
    if (originOf(callable) !== "built-in") {
      this.#values(captured);
      return true;
    }
    // The scopes of a built-in lead to the state of the whole runtime. Only a function that it wraps counts.
    this.#spend(captured.length);
    for (let i = 0; i < captured.length; i++) {
      const value = captured[i];
      const origin = typeof value === "function" ? originOf(value) : "native";
      if (origin === "user" || origin === "package") this.#value(value);
    }
    return false;
  }

  /** Writes an object's internal state. Returns false if that cannot be read. @param {any} object @param {string} tag */
  #slots(object, tag) {
    if (ArrayBufferIsView(object)) {
      const view = /** @type {any} */ (object);
      this.#bytes(view, tag === "DataView" ? DataViewPrototypeGetByteLength(view) : TypedArrayPrototypeGetByteLength(view));
      return true;
    }
    switch (tag) {
      case "Array": case "Arguments": case "ModuleNamespace": case "NativeError":
        return true;
      case "Map": case "Set":
        this.#values(previewEntries(object)[0]);
        return true;
      case "Date":
        this.#value(DatePrototypeGetTime(object));
        return true;
      case "RegExp":
        for (let i = 0; i < regExpGetters.length; i++) this.#value(regExpGetters[i](object));
        return true;
      case "Promise":
        this.#values(promiseDetails(object));
        return true;
      case "BigIntObject": case "BooleanObject": case "NumberObject": case "StringObject": case "SymbolObject": {
        const properties = internalProperties(object);
        this.#value(properties[properties.length - 1]);
        return true;
      }
      case "ArrayBuffer": case "SharedArrayBuffer": {
        if (isNativeHandle(object)) break;
        const isDetached = tag === "ArrayBuffer" && ArrayBufferPrototypeGetDetached(object);
        const view = new Uint8Array(isDetached ? 0 : object);
        this.#bytes(view, TypedArrayPrototypeGetByteLength(view));
        return true;
      }
    }
    this.#skip(tag === "ArrayBuffer" ? "native state" : `an object of type ${tag === "Object" ? constructorName(object) : tag}`);
    return false;
  }

  /** @param {any} object @param {string} tag */
  #properties(object, tag) {
    let hasElements = tag !== "StringObject" && !ArrayBufferIsView(object);
    if (tag === "Array") {
      // Listing the keys of a long array would create a string for each.
      let index = 0;
      while (index < object.length && this.#property(object, index)) index++;
      hasElements = index < object.length;
    }
    const keys = hasElements ? ReflectOwnKeys(object) : nonIndexKeys(object, true);
    for (let i = 0; i < keys.length; i++) {
      this.#value(keys[i]);
      this.#property(object, keys[i]);
    }
  }

  /** Returns whether the property exists. @param {object} object @param {PropertyKey} key */
  #property(object, key) {
    const descriptor = ReflectGetOwnPropertyDescriptor(object, key);
    if (descriptor === undefined) return false;
    const isData = ObjectHasOwn(descriptor, "value");
    if (!isData || !descriptor.writable || !descriptor.enumerable || !descriptor.configurable) {
      this.#token(`<${isData && descriptor.writable} ${descriptor.enumerable} ${descriptor.configurable}`);
    }
    if (isData) this.#value(descriptor.value);
    else this.#values([descriptor.get, descriptor.set]);
    return true;
  }
}

internal.createContentsHasher = (variables) => {
  const classes = new Classes(variables);
  let stepsLeft = STEPS_MAX;
  return (value) => {
    // A huge value leaves work for the others.
    const walk = new Walk(classes, stepsLeft * 0.75);
    try {
      return { hash: walk.run(value), unhashed: walk.unhashed };
    } catch (error) {
      return { hash: "", unhashed: error === TOO_LARGE ? "too much data" : "a value that cannot be read" };
    } finally {
      stepsLeft -= walk.steps;
    }
  };
};
