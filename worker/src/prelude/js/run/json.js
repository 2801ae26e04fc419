// The one conversion of values to JSON: results, tool arguments and the schemas of signals. It follows `JSON.stringify`,
// except that a Map and a Set keep their contents, and that a value whose contents would be lost is refused.

const {
  ArrayBufferIsView, ArrayIsArray, DatePrototypeGetTime, JSONStringify, Map, MapIteratorPrototypeNext, MapPrototypeEntries,
  MapPrototypeGet, MapPrototypeGetSize, MapPrototypeSet, NumberIsFinite, NumberPrototypeValueOf, ObjectHasOwn, ObjectPrototype,
  ReflectGetPrototypeOf, ReflectOwnKeys, SetIteratorPrototypeNext, SetPrototypeGetSize, SetPrototypeValues,
  StringPrototypeEndsWith, StringPrototypeIncludes, StringPrototypeIsWellFormed, StringPrototypeSlice, StringPrototypeStartsWith,
  StringPrototypeToWellFormed, TypeError, list,
} = internal.primordials;
const { behindProxies, hookOf, identify, ownData, prototypeOf } = internal;
const { isBlob } = internal.blobs;
const { typeTag } = host;
const { keys: enumerableKeys } = Object;
const { isRawJSON, rawJSON } = /** @type {JSON & { rawJSON(text: string): object, isRawJSON(value: unknown): boolean }} */ (JSON);

const PATH_CHARS_MAX = 200;
const NAME_CHARS_MAX = 60;
const UNLIMITED = Number.POSITIVE_INFINITY;
const CONVERT = "convert it or omit it";

/** @type {Record<string, boolean>} */
const TAGS_WITHOUT_JSON = /** @type {any} */ ({
  __proto__: null,
  WeakMap: true, WeakSet: true, WeakRef: true, MapIterator: true, SetIterator: true, Promise: true, RegExp: true,
  NativeError: true, ArrayBuffer: true, SharedArrayBuffer: true, Generator: true, GeneratorObject: true, External: true,
  SymbolObject: true, BigIntObject: true, WasmMemoryObject: true, WasmModuleObject: true,
});

/** Whether a value of this kind can have a JSON form, whatever is inside it. @param {unknown} value @returns {boolean} */
const hasJson = (value) => {
  switch (typeof value) {
    case "string": case "boolean": return true;
    case "number": return NumberIsFinite(value);
    case "object": break;
    default: return false;
  }
  if (value === null) return true;
  const object = behindProxies(value);
  if (object === null || typeof object === "function" || ArrayBufferIsView(object)) return false;
  const tag = typeTag(object);
  if (TAGS_WITHOUT_JSON[tag]) return false;
  if (tag === "Date") return NumberIsFinite(DatePrototypeGetTime(object));
  if (tag === "NumberObject") return NumberIsFinite(NumberPrototypeValueOf(object));
  if (tag === "Array") return true;
  const identity = identify(object);
  if (identity.name === "Object" && identity.tag === "") return true;
  if (
    identity.tag === "WeakRef" || StringPrototypeStartsWith(identity.tag, "WebAssembly.") ||
    StringPrototypeStartsWith(identity.tag, "Intl.") || StringPrototypeIncludes(identity.tag, "Iterator") ||
    StringPrototypeEndsWith(identity.tag, "Generator")
  ) {
    return false;
  }
  const hook = hookOf(object);
  return hook === undefined || hook.hasJson === true;
};

/** Whether an instance without properties may have its state in private fields or internal slots. @param {object} object */
const mayHideState = (object) => {
  const tag = typeTag(object);
  if (tag === "NumberObject" || tag === "StringObject" || tag === "BooleanObject") return false;
  // The last prototype is some realm's `Object.prototype`. Without members, a class has no way to reach any state.
  for (let holder = prototypeOf(object); holder !== null && prototypeOf(holder) !== null; holder = prototypeOf(holder)) {
    const keys = ReflectOwnKeys(holder);
    if (keys.length > 1 || (keys.length === 1 && keys[0] !== "constructor")) return true;
  }
  return false;
};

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

/** At least 1, and at most what JSON writes for a number. @param {number} value */
const numberChars = (value) => {
  const size = value < 0 ? -value : value;
  if (size < 10) return 1;
  if (size < 1e3) return 2;
  return size < 1e6 ? 4 : 5;
};

/** One conversion. It observes `JSON.stringify`, so no getter or `toJSON` method runs twice. */
class JsonWriter {
  /** The objects from the root to the current value. @type {object[]} */
  #ancestors = list();
  /** The key of each ancestor in the one before it. @type {string[]} */
  #keys = list();
  #depth = 0;
  /** The prototype of the last instance that lost nothing. Results often hold many of one class. @type {object | null} */
  #safePrototype = null;
  /** One copy for each Map and Set, so that `JSON.stringify` notices a cycle. @type {Map<object, object> | undefined} */
  #copies;
  /** By object, the keys with lone surrogates, under their replacements. @type {Map<object, Record<string, string>> | undefined} */
  #replacedKeys;
  #charsLeft;
  #hasExactNumbers;
  /** Whether every object so far is an array or a literal, and none is the product of a getter or of `toJSON`. */
  isPlain = true;
  /** Whether the JSON has a number that was a BigInt or raw JSON. */
  hasLiterals = false;
  /** Why `write` has thrown: the text would be too long. */
  isTooLong = false;
  /** Why `write` has thrown: this value has no JSON form. @type {Prelude.JsonLoss | undefined} */
  loss = undefined;
  /** The first number that became `null`. @type {{ path: string, what: string } | undefined} */
  firstNull = undefined;
  nullCount = 0;

  /**
   * @param {number} charsMax Without a limit, a small graph of shared arrays could grow to the largest string there is.
   * @param {boolean} hasExactNumbers writes the digits of a BigInt, and refuses `NaN` and infinity instead of writing `null`
   */
  constructor(charsMax, hasExactNumbers) {
    // Each item counts its comma. A container counts one brace, because its first item has no comma.
    this.#charsLeft = charsMax + 1;
    this.#hasExactNumbers = hasExactNumbers;
  }

  /** Also throws what user code throws, and for a cycle. @param {unknown} value @returns {string | undefined} */
  write(value) {
    const writer = this;
    return JSONStringify(value, /** @this {object} */ function (key, item) {
      return writer.#replace(this, key, item);
    });
  }

  /** @param {object} holder @param {string} key @param {any} item @returns {unknown} */
  #replace(holder, key, item) {
    if (!StringPrototypeIsWellFormed(key) && item !== undefined) this.#checkReplacedKey(holder, key);
    let written = item;
    let chars = 4;
    switch (typeof item) {
      case "string":
        chars = item.length + 2;
        if (this.#hasExactNumbers) written = StringPrototypeToWellFormed(item);
        break;
      case "boolean": break;
      case "number":
        chars = numberChars(item);
        if (NumberIsFinite(item)) break;
        if (this.#hasExactNumbers) this.#refuse(holder, key, `${item}`, CONVERT);
        if (this.nullCount++ === 0) this.firstNull = { path: this.#path(holder, key), what: `${item}` };
        break;
      case "bigint":
        // Most clients would round a large number in a result.
        if (!this.#hasExactNumbers) this.#refuse(holder, key, "a BigInt", "convert it to a number or a string");
        this.hasLiterals = true;
        written = rawJSON(`${item}`);
        break;
      case "object":
        if (item !== null) {
          chars = 1;
          written = this.#enter(holder, key, item);
        } else if (this.#wasDate(holder, key)) {
          this.#refuse(holder, key, "an invalid Date", CONVERT);
        }
        break;
      case "undefined":
        if (ArrayIsArray(holder)) break;
        return undefined;
      default: this.#refuse(holder, key, `a ${typeof item}`, CONVERT);
    }
    this.#charsLeft -= chars + (key.length > 0 && !ArrayIsArray(holder) ? key.length + 4 : 1);
    this.#expect(0);
    return written;
  }

  /** Lone surrogates later become U+FFFD, and of two equal keys, a parser keeps one. @param {object} holder @param {string} key */
  #checkReplacedKey(holder, key) {
    this.#replacedKeys ??= new Map();
    const originals = MapPrototypeGet(this.#replacedKeys, holder) ?? /** @type {any} */ ({ __proto__: null });
    MapPrototypeSet(this.#replacedKeys, holder, originals);
    const replacement = StringPrototypeToWellFormed(key);
    originals[replacement] ??= key;
    if (originals[replacement] !== key || ObjectHasOwn(holder, replacement)) {
      this.#refuse(holder, key, "under a key that differs from another only in lone surrogates", "rename one of them");
    }
  }

  /** @param {number} chars */
  #expect(chars) {
    if (chars <= this.#charsLeft) return;
    this.isTooLong = true;
    throw new TypeError("the JSON is too long");
  }

  /** @param {object} holder @param {string} key */
  #wasDate(holder, key) {
    const original = ownData(behindProxies(holder) ?? holder, key);
    return original !== null && typeTag(original) === "Date";
  }

  /** Returns the object to write in the place of `item`. @param {object} holder @param {string} key @param {object} item */
  #enter(holder, key, item) {
    const target = behindProxies(item) ?? item;
    const prototype = ArrayIsArray(target) ? ObjectPrototype : ReflectGetPrototypeOf(target);
    this.isPlain &&= prototype === ObjectPrototype && target === item && ownData(holder, key) === item;
    let written = item;
    if (prototype === null) this.hasLiterals ||= isRawJSON(item);
    else if (prototype !== ObjectPrototype && prototype !== this.#safePrototype) written = this.#convert(holder, key, item, target);
    this.#returnTo(holder);
    this.#ancestors[this.#depth] = written;
    this.#keys[this.#depth++] = key;
    return written;
  }

  /** @param {object} holder @param {string} key @param {object} item @param {any} target `item` without its proxies */
  #convert(holder, key, item, target) {
    const type = typeTag(target);
    if (type === "Map" || type === "Set") {
      this.#copies ??= new Map();
      const copies = this.#copies;
      const copy = MapPrototypeGet(copies, target) ?? (type === "Map" ? this.#copyMap(holder, key, target) : this.#copySet(target));
      MapPrototypeSet(copies, target, copy);
      return copy;
    }
    if (type === "ArrayBuffer" || ArrayBufferIsView(target) || isBlob(target)) {
      this.#refuse(holder, key, "binary data", "encode it, for example as base64, or convert it with Array.from");
    }
    if (type === "Promise") this.#refuse(holder, key, "a Promise", "await it");
    const hasProperties = enumerableKeys(target).length > 0;
    // A proxy has the properties that its traps report.
    if (!hasJson(target) || (!hasProperties && target === item && mayHideState(target))) {
      const { name, tag } = identify(target);
      const className = (name === null || name === "Object" ? tag : name) || "Object";
      this.#refuse(holder, key, `an object of the class ${StringPrototypeSlice(className, 0, NAME_CHARS_MAX)}`, CONVERT);
    }
    if (hasProperties) this.#safePrototype = ReflectGetPrototypeOf(target);
    return item;
  }

  /** @param {object} holder @param {string} key @param {Map<unknown, unknown>} map */
  #copyMap(holder, key, map) {
    this.#expect(MapPrototypeGetSize(map));
    /** @type {Record<string, unknown>} */
    const copy = { __proto__: null };
    const entries = MapPrototypeEntries(map);
    for (let step = MapIteratorPrototypeNext(entries); !step.done; step = MapIteratorPrototypeNext(entries)) {
      if (typeof step.value[0] !== "string") {
        this.#refuse(holder, key, "a Map with keys other than strings", "convert it to an object or an array");
      }
      copy[step.value[0]] = step.value[1];
    }
    return copy;
  }

  /** @param {Set<unknown>} set */
  #copySet(set) {
    this.#expect(SetPrototypeGetSize(set));
    const copy = list();
    const values = SetPrototypeValues(set);
    for (let step = SetIteratorPrototypeNext(values); !step.done; step = SetIteratorPrototypeNext(values)) copy[copy.length] = step.value;
    return copy;
  }

  /** Forgets the objects that are complete. @param {object} holder */
  #returnTo(holder) {
    while (this.#depth > 0 && this.#ancestors[this.#depth - 1] !== holder) this.#depth--;
  }

  /** The way from the root to a value, such as `.rows[0]`. @param {object} holder @param {string} key */
  #path(holder, key) {
    this.#returnTo(holder);
    let path = "";
    let level = this.#depth;
    for (; level > 0 && path.length < PATH_CHARS_MAX; level--) {
      path = pathSegment(this.#ancestors[level - 1], level === this.#depth ? key : this.#keys[level]) + path;
    }
    return level > 0 ? `\u2026${path}` : path;
  }

  /** @param {object} holder @param {string} key @param {string} what @param {string} remedy @returns {never} */
  #refuse(holder, key, what, remedy) {
    this.loss = { key, path: this.#path(holder, key), reason: `${what}, which JSON cannot hold; ${remedy}` };
    throw new TypeError(this.loss.reason);
  }
}

internal.hasJson = hasJson;
internal.JsonWriter = JsonWriter;
// V8 discards the type feedback for a class that has no instance.
internal.retainedJsonWriter = new JsonWriter(0, false);

internal.exactJson = (value, nameOf) => {
  const writer = new JsonWriter(UNLIMITED, true);
  try {
    return { json: writer.write(value), hasLiterals: writer.hasLiterals };
  } catch (error) {
    throw writer.loss === undefined ? error : new TypeError(`${nameOf(writer.loss)} is ${writer.loss.reason}`);
  }
};
