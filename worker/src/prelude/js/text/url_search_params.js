// URLSearchParams: a list of names and values, and their form in a query.

const {
  ArrayPrototypeSort, RangeError, ReflectApply, ReflectGetOwnPropertyDescriptor, ReflectOwnKeys,
  StringPrototypeIncludes, StringPrototypeIndexOf, StringPrototypeSlice, SymbolIterator, TypeError, define, defineGlobal,
  invalidThis, iterate, iteratorClass, list, toUSVString, webidlInterface, withCode,
} = internal.primordials;
const { inspectHooks, platformObjects, shownAs } = internal;
const { formDecode, formEncode } = host;

const decodePart = (text) =>
  StringPrototypeIncludes(text, "%") || StringPrototypeIncludes(text, "+") ? formDecode(text) : text;

const encodePart = (text) => {
  const encoded = formEncode(text);
  if (encoded === undefined) throw new RangeError("Invalid string length");
  return encoded;
};

// Names and values take turns.
const parse = (query) => {
  const entries = list();
  let from = 0;
  while (from <= query.length) {
    let end = StringPrototypeIndexOf(query, "&", from);
    if (end === -1) end = query.length;
    if (end > from) {
      const part = StringPrototypeSlice(query, from, end);
      const equals = StringPrototypeIndexOf(part, "=");
      const name = equals === -1 ? part : StringPrototypeSlice(part, 0, equals);
      entries[entries.length] = decodePart(name);
      entries[entries.length] =
        equals === -1 ? "" : decodePart(StringPrototypeSlice(part, equals + 1));
    }
    from = end + 1;
  }
  return entries;
};

const serialize = (entries) => {
  let result = "";
  for (let i = 0; i < entries.length; i += 2) {
    result += `${i === 0 ? "" : "&"}${encodePart(entries[i])}=${encodePart(entries[i + 1])}`;
  }
  return result;
};

const isObject = (value) => {
  return value !== null && (typeof value === "object" || typeof value === "function");
};

const notAPair = () => withCode(new TypeError("URLSearchParams: each entry must be a pair"), "ERR_INVALID_TUPLE");

const requireName = (given) => {
  if (given < 1) throw withCode(new TypeError('The "name" argument must be specified'), "ERR_MISSING_ARGS");
};

const requireNameAndValue = (given) => {
  if (given < 2) throw withCode(new TypeError('The "name" and "value" arguments must be specified'), "ERR_MISSING_ARGS");
};

const requireParams = (value) => {
  if (!isObject(value) || entriesOf(value) === undefined) throw invalidThis("URLSearchParams");
};

const fromPairs = (init, method) => {
  const entries = list();
  iterate(init, method, (pair) => {
    if (!isObject(pair)) throw notAPair();
    const pairMethod = pair[SymbolIterator];
    if (typeof pairMethod !== "function") {
      throw notAPair();
    }
    let count = 0;
    iterate(pair, pairMethod, (item) => {
      entries[entries.length] = toUSVString(item);
      if (++count > 2) throw notAPair();
    });
    if (count !== 2) throw notAPair();
  });
  return entries;
};

// A record: of two names that are the same after conversion, the last value stays.
const fromRecord = (init) => {
  const entries = list();
  const positions = { __proto__: null };
  const keys = ReflectOwnKeys(init);
  for (let i = 0; i < keys.length; i++) {
    const descriptor = ReflectGetOwnPropertyDescriptor(init, keys[i]);
    if (descriptor === undefined || !descriptor.enumerable) continue;
    const name = toUSVString(keys[i]);
    const value = toUSVString(init[keys[i]]);
    const at = (positions[name] ??= entries.length);
    entries[at] = name;
    entries[at + 1] = value;
  }
  return entries;
};

const KEYS = 0;
const VALUES = 1;

const nextItem = (state) => {
  const entries = entriesOf(state.params);
  const at = state.at;
  if (at >= entries.length) return undefined;
  state.at += 2;
  if (state.kind === KEYS) return entries[at];
  if (state.kind === VALUES) return entries[at + 1];
  return [entries[at], entries[at + 1]];
};

const createIterator = iteratorClass("URLSearchParams Iterator", nextItem);

const iteratorOf = (params, kind) => createIterator({ params, kind, at: 0 });

let entriesOf;
let setEntries;
let createFor;

class URLSearchParams {
  #entries;
  // Called after each change; tells the URL that owns the list.
  #changed = undefined;

  constructor(init = "") {
    if (isObject(init)) {
      const method = init[SymbolIterator];
      if (method !== undefined && method !== null) {
        if (typeof method !== "function") {
          throw withCode(new TypeError("URLSearchParams: the value is not iterable"), "ERR_ARG_NOT_ITERABLE");
        }
        this.#entries = fromPairs(init, method);
      } else {
        this.#entries = fromRecord(init);
      }
    } else {
      const text = toUSVString(init);
      this.#entries = parse(text[0] === "?" ? StringPrototypeSlice(text, 1) : text);
    }
  }

  static {
    entriesOf = (params) => (#entries in params ? params.#entries : undefined);
    setEntries = (params, query) => {
      params.#entries = parse(query);
    };
    createFor = (query, changed) => {
      const params = new URLSearchParams(query[0] === "?" ? `?${query}` : query);
      params.#changed = changed;
      return params;
    };
  }

  #update() {
    const changed = this.#changed;
    if (changed !== undefined) changed();
  }

  get size() {
    requireParams(this);
    return this.#entries.length / 2;
  }
  append(name, value) {
    requireParams(this);
    const entries = this.#entries;
    requireNameAndValue(arguments.length);
    const key = toUSVString(name);
    const text = toUSVString(value);
    entries[entries.length] = key;
    entries[entries.length] = text;
    this.#update();
  }
  delete(name, value = undefined) {
    requireParams(this);
    requireName(arguments.length);
    const key = toUSVString(name);
    const text = value === undefined ? undefined : toUSVString(value);
    const old = this.#entries;
    const kept = list();
    for (let i = 0; i < old.length; i += 2) {
      if (old[i] === key && (text === undefined || old[i + 1] === text)) continue;
      kept[kept.length] = old[i];
      kept[kept.length] = old[i + 1];
    }
    this.#entries = kept;
    this.#update();
  }
  get(name) {
    requireParams(this);
    requireName(arguments.length);
    const key = toUSVString(name);
    const entries = this.#entries;
    for (let i = 0; i < entries.length; i += 2) if (entries[i] === key) return entries[i + 1];
    return null;
  }
  getAll(name) {
    requireParams(this);
    requireName(arguments.length);
    const key = toUSVString(name);
    const entries = this.#entries;
    const found = [];
    for (let i = 0; i < entries.length; i += 2) {
      if (entries[i] === key) define(found, found.length, entries[i + 1], true);
    }
    return found;
  }
  has(name, value = undefined) {
    requireParams(this);
    requireName(arguments.length);
    const key = toUSVString(name);
    const text = value === undefined ? undefined : toUSVString(value);
    const entries = this.#entries;
    for (let i = 0; i < entries.length; i += 2) {
      if (entries[i] === key && (text === undefined || entries[i + 1] === text)) return true;
    }
    return false;
  }
  set(name, value) {
    requireParams(this);
    requireNameAndValue(arguments.length);
    const key = toUSVString(name);
    const text = toUSVString(value);
    const old = this.#entries;
    const kept = list();
    let found = false;
    for (let i = 0; i < old.length; i += 2) {
      if (old[i] === key) {
        if (found) continue;
        found = true;
        kept[kept.length] = key;
        kept[kept.length] = text;
      } else {
        kept[kept.length] = old[i];
        kept[kept.length] = old[i + 1];
      }
    }
    if (!found) {
      kept[kept.length] = key;
      kept[kept.length] = text;
    }
    this.#entries = kept;
    this.#update();
  }
  sort() {
    requireParams(this);
    const old = this.#entries;
    const order = list();
    for (let i = 0; i < old.length; i += 2) order[i / 2] = i;
    // By code units of the names; equal names keep their order.
    ArrayPrototypeSort(order, (a, b) => {
      if (old[a] === old[b]) return a - b;
      return old[a] < old[b] ? -1 : 1;
    });
    const sorted = list();
    for (let i = 0; i < order.length; i++) {
      sorted[2 * i] = old[order[i]];
      sorted[2 * i + 1] = old[order[i] + 1];
    }
    this.#entries = sorted;
    this.#update();
  }
  forEach(callback, thisArg = undefined) {
    requireParams(this);
    if (typeof callback !== "function") {
      throw withCode(new TypeError("URLSearchParams.forEach: the callback must be a function"), "ERR_INVALID_ARG_TYPE");
    }
    for (let i = 0; i < this.#entries.length; i += 2) {
      ReflectApply(callback, thisArg, [this.#entries[i + 1], this.#entries[i], this]);
    }
  }
  keys() {
    requireParams(this);
    return iteratorOf(this, KEYS);
  }
  values() {
    requireParams(this);
    return iteratorOf(this, VALUES);
  }
  entries() {
    requireParams(this);
    return iteratorOf(this, undefined);
  }
  toString() {
    requireParams(this);
    return serialize(this.#entries);
  }
}

webidlInterface(URLSearchParams);
define(URLSearchParams.prototype, SymbolIterator, URLSearchParams.prototype.entries);
defineGlobal("URLSearchParams", URLSearchParams);

internal.createSearchParams = createFor;
internal.serializeSearchParams = (params) => serialize(entriesOf(params));
internal.setSearchParams = setEntries;
platformObjects[platformObjects.length] = (value) => entriesOf(value) !== undefined;
inspectHooks[inspectHooks.length] = (value) => {
  const entries = entriesOf(value);
  if (entries === undefined) return undefined;
  return shownAs(entries.length === 0 ? undefined : entries, true);
};
// An iterator shows its remaining items, under no keys.
inspectHooks[inspectHooks.length] = (value) => {
  const state = createIterator.stateOf(value);
  if (state === undefined) return undefined;
  const copy = { params: state.params, kind: state.kind, at: state.at };
  const pairs = list();
  for (let item = nextItem(copy); item !== undefined; item = nextItem(copy)) {
    pairs[pairs.length] = undefined;
    pairs[pairs.length] = item;
  }
  return shownAs(pairs);
};
