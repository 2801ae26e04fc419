// Finds the values inside a result whose data JSON drops. It observes `JSON.stringify`, so no getter runs twice.

const {
  ArrayIsArray, JSONStringify, NumberIsFinite, ObjectPrototype, ReflectGetPrototypeOf, StringPrototypeSlice,
  TypedArrayPrototypeGetToStringTag, list,
} = internal.primordials;
const { identify, ownData } = internal;
const { typeTag } = host;
const { keys: enumerableKeys } = Object;

const PATHS_MAX = 5;
const PATH_CHARS_MAX = 200;
const NAME_CHARS_MAX = 60;

/** @param {object} holder @param {string} key @returns {string} */
const pathSegment = (holder, key) => {
  if (ArrayIsArray(holder)) return `[${key}]`;
  let isName = key !== "" && key.length <= NAME_CHARS_MAX;
  for (let i = 0; isName && i < key.length; i++) {
    const char = key[i];
    isName = (char >= "a" && char <= "z") || (char >= "A" && char <= "Z") || char === "_" || (i > 0 && char >= "0" && char <= "9");
  }
  return isName ? `.${key}` : `[${JSONStringify(StringPrototypeSlice(key, 0, NAME_CHARS_MAX))}]`;
};

internal.JsonLossTracker = class {
  /** The objects from the root to the current value. @type {object[]} */
  #ancestors = list();
  /** The key of each ancestor in the one before it. @type {string[]} */
  #keys = list();
  #depth = 0;
  /** The prototype of the last instance that lost nothing. Results often hold many of one class. @type {object | null} */
  #safePrototype = null;
  #count = 0;
  #paths = "";
  #hasPromise = false;
  /** Whether every object so far is an array or a literal, and none is the product of a getter or of `toJSON`. */
  isPlain = true;

  /**
   * Takes the arguments of a replacer. Strings, booleans and finite numbers may be skipped.
   * @param {object} holder @param {string} key @param {unknown} value
   */
  visit(holder, key, value) {
    while (this.#depth > 0 && this.#ancestors[this.#depth - 1] !== holder) this.#depth--;
    try {
      const type = this.#lostType(holder, key, value);
      if (type !== undefined) this.#record(key, type);
      if (this.isPlain && typeof value === "object" && value !== null) {
        this.isPlain = (ArrayIsArray(value) || ReflectGetPrototypeOf(value) === ObjectPrototype) && ownData(holder, key) === value;
      }
    } catch {
      // A proxy's trap has thrown. JSON does not need that trap, so the result is still valid.
    }
    if (typeof value !== "object" || value === null) return;
    this.#ancestors[this.#depth] = value;
    this.#keys[this.#depth++] = key;
  }

  /** @returns {string | undefined} */
  warning() {
    if (this.#count === 0) return undefined;
    const others = this.#count > PATHS_MAX ? ` and ${this.#count - PATHS_MAX} more` : "";
    const remedy = this.#hasPromise ? "await each promise, for example with Promise.all" : "convert such values to plain data";
    return `\`result\` is JSON, which loses the data of ${this.#paths}${others}; ${remedy}`;
  }

  /** @param {object} holder @param {string} key @param {unknown} value @returns {string | undefined} */
  #lostType(holder, key, value) {
    switch (typeof value) {
      case "object": {
        if (value !== null) return ArrayIsArray(value) ? undefined : this.#lostClass(value);
        const original = ownData(holder, key);
        return original !== null && typeTag(original) === "Date" ? "Invalid Date" : undefined;
      }
      case "number": return NumberIsFinite(value) ? undefined : `${value}`;
      case "symbol": return "Symbol";
      // An object's methods are not data.
      case "function": return ArrayIsArray(holder) ? "Function" : undefined;
      default: return undefined;
    }
  }

  /** @param {object} object @returns {string | undefined} */
  #lostClass(object) {
    const prototype = ReflectGetPrototypeOf(object);
    if (prototype === ObjectPrototype || prototype === null || prototype === this.#safePrototype) return undefined;
    // JSON has all elements of a typed array, under their indexes.
    if (TypedArrayPrototypeGetToStringTag(object) !== undefined) return undefined;
    const { name, tag } = identify(object);
    const className = name === null || name === "Object" ? tag : name;
    if (!internal.hasJson(object)) return className || "Object";
    if (enumerableKeys(object).length > 0) {
      this.#safePrototype = prototype;
      return undefined;
    }
    // Any state of such an instance is in private fields or internal slots. JSON does unwrap primitives.
    const isWrapper = className === "Number" || className === "Boolean" || className === "String";
    return className === "" || isWrapper ? undefined : className;
  }

  /** @param {string} key @param {string} type */
  #record(key, type) {
    if (type === "Promise") this.#hasPromise = true;
    if (++this.#count > PATHS_MAX) return;
    let path = "";
    let level = this.#depth;
    for (; level > 0 && path.length < PATH_CHARS_MAX; level--) {
      path = pathSegment(this.#ancestors[level - 1], level === this.#depth ? key : this.#keys[level]) + path;
    }
    const separator = this.#count > 1 ? ", " : "";
    this.#paths += `${separator}result${level > 0 ? "\u2026" : ""}${path} (${StringPrototypeSlice(type, 0, NAME_CHARS_MAX)})`;
  }
};
