// Headers. Inside, they are a flat `list()`: names, in lower case, and values in turn, in the order in which they came.

const {
  ArrayPrototypeSort, ReflectApply, ReflectGetOwnPropertyDescriptor, ReflectOwnKeys, StringPrototypeCharCodeAt,
  StringPrototypeToLowerCase, SymbolIterator, TypeError, define, defineGlobal, iterate, iteratorClass, list,
  requireArguments, webidlInterface,
} = internal.primordials;
const { inspectHooks, platformObjects, shownAs } = internal;
const { isToken, toByteString, trimHttpSpace } = internal.bytes;
const { quote } = internal.text;

const isObject = (value) => value !== null && (typeof value === "object" || typeof value === "function");

const nameOf = (value, what) => {
  const name = toByteString(value, what);
  if (!isToken(name)) throw new TypeError(`${what}: ${quote(name)} is not a valid header name`);
  return StringPrototypeToLowerCase(name);
};

const valueOf = (value, what) => {
  const text = trimHttpSpace(toByteString(value, what));
  for (let i = 0; i < text.length; i++) {
    const code = StringPrototypeCharCodeAt(text, i);
    if (code === 0 || code === 0x0a || code === 0x0d) {
      throw new TypeError(`${what}: a header value must not contain line breaks or NUL`);
    }
  }
  return text;
};

/** All values of a name as one, or null. @param {string[]} headers */
const get = (headers, name) => {
  let value = null;
  for (let i = 0; i < headers.length; i += 2) {
    if (headers[i] === name) value = value === null ? headers[i + 1] : `${value}, ${headers[i + 1]}`;
  }
  return value;
};

/** The headers without those of some names. @param {(name: string) => boolean} isDropped */
const without = (headers, isDropped) => {
  const kept = list();
  for (let i = 0; i < headers.length; i += 2) {
    if (isDropped(headers[i])) continue;
    kept[kept.length] = headers[i];
    kept[kept.length] = headers[i + 1];
  }
  return kept;
};

const copy = (headers) => without(headers, () => false);

const append = (headers, name, value, what) => {
  const key = toByteString(name, what);
  const text = toByteString(value, what);
  const at = headers.length;
  headers[at] = nameOf(key, what);
  headers[at + 1] = valueOf(text, what);
};

const fillFromPairs = (headers, init, method, what) => {
  // All is converted before anything is checked.
  const texts = list();
  iterate(init, method, (pair) => {
    const pairMethod = isObject(pair) ? pair[SymbolIterator] : undefined;
    if (typeof pairMethod !== "function") throw new TypeError(`${what}: each header must be a pair`);
    let count = 0;
    iterate(pair, pairMethod, (item) => {
      texts[texts.length] = toByteString(item, what);
      count++;
    });
    if (count !== 2) throw new TypeError(`${what}: each header must be a name and value pair, but one has ${count} items`);
  });
  for (let i = 0; i < texts.length; i += 2) append(headers, texts[i], texts[i + 1], what);
};

const fillFromRecord = (headers, init, what) => {
  const texts = list();
  const keys = ReflectOwnKeys(init);
  for (let i = 0; i < keys.length; i++) {
    const descriptor = ReflectGetOwnPropertyDescriptor(init, keys[i]);
    if (descriptor === undefined || !descriptor.enumerable) continue;
    const name = toByteString(keys[i], what);
    const value = toByteString(init[keys[i]], what);
    texts[texts.length] = name;
    texts[texts.length] = value;
  }
  for (let i = 0; i < texts.length; i += 2) append(headers, texts[i], texts[i + 1], what);
};

/** Headers of what code gives for them: `Headers`, pairs, or an object. @returns {string[]} */
const from = (init, what) => {
  const headers = list();
  if (!isObject(init)) throw new TypeError(`${what}: headers must be an object or a list of pairs`);
  const method = init[SymbolIterator];
  if (method === undefined || method === null) {
    fillFromRecord(headers, init, what);
  } else if (typeof method !== "function") {
    throw new TypeError(`${what}: the headers are not iterable`);
  } else {
    const known = method === entries ? headersOf(init) : undefined;
    if (known !== undefined) return copy(known);
    fillFromPairs(headers, init, method, what);
  }
  return headers;
};

/** As they are shown: by name, and one value for each name but `set-cookie`. */
const sorted = (headers) => {
  const order = list();
  for (let i = 0; i < headers.length; i += 2) order[i / 2] = i;
  ArrayPrototypeSort(order, (a, b) => {
    if (headers[a] === headers[b]) return a - b;
    return headers[a] < headers[b] ? -1 : 1;
  });
  const result = list();
  for (let i = 0; i < order.length; i++) {
    const name = headers[order[i]];
    const value = headers[order[i] + 1];
    const end = result.length;
    if (end > 0 && result[end - 2] === name && name !== "set-cookie") {
      result[end - 1] += `, ${value}`;
    } else {
      result[end] = name;
      result[end + 1] = value;
    }
  }
  return result;
};

const KEYS = 0;
const VALUES = 1;

const createIterator = iteratorClass("Headers Iterator", (state) => {
  const shown = shownOf(state.headers);
  const { at } = state;
  if (at >= shown.length) return undefined;
  state.at += 2;
  if (state.kind === KEYS) return shown[at];
  if (state.kind === VALUES) return shown[at + 1];
  return [shown[at], shown[at + 1]];
});

let headersOf;
let shownOf;
let create;

class Headers {
  #headers = list();
  #isImmutable = false;
  // The same, sorted, until something changes.
  #shown = undefined;

  constructor(init = undefined) {
    if (init !== undefined) this.#headers = from(init, "Headers");
  }
  static {
    headersOf = (value) => (#headers in value ? value.#headers : undefined);
    shownOf = (value) => (value.#shown ??= sorted(value.#headers));
    create = (headers, isImmutable) => {
      const created = new Headers();
      created.#headers = headers;
      created.#isImmutable = isImmutable;
      return created;
    };
  }

  #change() {
    if (this.#isImmutable) throw new TypeError("Headers: the headers of a received response are immutable");
    this.#shown = undefined;
  }

  append(name, value) {
    this.#headers;
    requireArguments(arguments.length, 2, "Headers.append");
    const headers = list();
    append(headers, name, value, "Headers.append");
    this.#change();
    const own = this.#headers;
    own[own.length] = headers[0];
    own[own.length] = headers[1];
  }
  delete(name) {
    this.#headers;
    requireArguments(arguments.length, 1, "Headers.delete");
    const key = nameOf(name, "Headers.delete");
    this.#change();
    this.#headers = without(this.#headers, (other) => other === key);
  }
  get(name) {
    this.#headers;
    requireArguments(arguments.length, 1, "Headers.get");
    return get(this.#headers, nameOf(name, "Headers.get"));
  }
  getSetCookie() {
    const headers = this.#headers;
    const cookies = [];
    for (let i = 0; i < headers.length; i += 2) {
      if (headers[i] === "set-cookie") define(cookies, cookies.length, headers[i + 1], true);
    }
    return cookies;
  }
  has(name) {
    this.#headers;
    requireArguments(arguments.length, 1, "Headers.has");
    return get(this.#headers, nameOf(name, "Headers.has")) !== null;
  }
  set(name, value) {
    this.#headers;
    requireArguments(arguments.length, 2, "Headers.set");
    const given = list();
    append(given, name, value, "Headers.set");
    this.#change();
    const old = this.#headers;
    const headers = list();
    let isSet = false;
    for (let i = 0; i < old.length; i += 2) {
      const isSame = old[i] === given[0];
      if (isSame && isSet) continue;
      headers[headers.length] = old[i];
      headers[headers.length] = isSame ? given[1] : old[i + 1];
      isSet ||= isSame;
    }
    if (!isSet) {
      headers[headers.length] = given[0];
      headers[headers.length] = given[1];
    }
    this.#headers = headers;
  }
  forEach(callback, thisArg = undefined) {
    this.#headers;
    requireArguments(arguments.length, 1, "Headers.forEach");
    if (typeof callback !== "function") throw new TypeError("Headers.forEach: the callback must be a function");
    for (let i = 0; i < shownOf(this).length; i += 2) {
      const shown = shownOf(this);
      ReflectApply(callback, thisArg, [shown[i + 1], shown[i], this]);
    }
  }
  keys() {
    this.#headers;
    return createIterator({ headers: this, kind: KEYS, at: 0 });
  }
  values() {
    this.#headers;
    return createIterator({ headers: this, kind: VALUES, at: 0 });
  }
  entries() {
    this.#headers;
    return createIterator({ headers: this, kind: undefined, at: 0 });
  }
}

webidlInterface(Headers);
const { entries } = Headers.prototype;
define(Headers.prototype, SymbolIterator, entries);
defineGlobal("Headers", Headers);

internal.headers = { __proto__: null, copy, create, from, get, headersOf, without };
platformObjects[platformObjects.length] = (value) => headersOf(value) !== undefined;
inspectHooks[inspectHooks.length] = (value) => {
  if (headersOf(value) === undefined) return undefined;
  const shown = shownOf(value);
  const pairs = list();
  for (let i = 0; i < shown.length; i += 2) {
    // Cookies stand there together, as in `get`.
    const end = pairs.length;
    const name = internal.keyText(shown[i]);
    if (end > 0 && pairs[end - 2] === name) pairs[end - 1] += `, ${shown[i + 1]}`;
    else {
      pairs[end] = name;
      pairs[end + 1] = shown[i + 1];
    }
  }
  return shownAs(pairs.length === 0 ? undefined : pairs);
};
