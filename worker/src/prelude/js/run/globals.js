// What a realm has by name beside what it came with, for whoever compares two of them. Runs none of its code.

const {
  FunctionPrototypeToString, JSONStringify, ObjectHasOwn, ObjectIs, ReflectDefineProperty, ReflectGetOwnPropertyDescriptor,
  ReflectOwnKeys, StringPrototypeIsWellFormed, globalThis, list,
} = internal.primordials;
const { createContentsHasher, inspect, touchedGlobals } = internal;

// More names than that are not told.
const NAMES_MAX = 10000;
// So much of a value counts, and so deep.
const CHARS_MAX = 16384;
const DEPTH_MAX = 8;

const ACCESSOR = { __proto__: null };

// The realm's own names with their values, as they are before any user code.
const own = { __proto__: null };
const dataOf = (key) => {
  const descriptor = ReflectGetOwnPropertyDescriptor(globalThis, key);
  return descriptor !== undefined && ObjectHasOwn(descriptor, "value") ? descriptor.value : ACCESSOR;
};
const ownKeys = ReflectOwnKeys(globalThis);
for (let i = 0; i < ownKeys.length; i++) {
  if (typeof ownKeys[i] === "string") own[ownKeys[i]] = dataOf(ownKeys[i]);
}

// A function is what it says: a console shows no more of it than its name.
const globalText = (value) => {
  if (typeof value !== "function") return inspect(value, DEPTH_MAX, CHARS_MAX, CHARS_MAX);
  try {
    return FunctionPrototypeToString(value);
  } catch {
    return inspect(value, DEPTH_MAX, CHARS_MAX, CHARS_MAX);
  }
};

/** @type {unknown} */
let lastResult;
// As in Node.js, an assignment turns `_` into an ordinary variable.
const LAST_RESULT = {
  __proto__: null,
  configurable: true,
  get: () => lastResult,
  set(/** @type {unknown} */ value) {
    ReflectDefineProperty(globalThis, "_", { __proto__: null, value, writable: true, enumerable: true });
  },
};

/** @param {unknown} value The result of a REPL input. */
internal.setLastResult = (value) => {
  if (value === undefined) return;
  lastResult = value;
  if (!ObjectHasOwn(globalThis, "_")) ReflectDefineProperty(globalThis, "_", LAST_RESULT);
};

const UNINITIALIZED = { __proto__: null };
/** The lexical declarations, which Rust adds in a fork that is then discarded. @type {{ name: string, value: unknown }[]} */
const declarations = list();

internal.addDeclaration = (...given) => {
  declarations[declarations.length] = { name: given[0], value: given.length > 1 ? given[1] : UNINITIALIZED };
};

internal.globals = (withHashes) => {
  const variables = list();
  const keys = ReflectOwnKeys(globalThis);
  let warning = "";
  for (let i = 0; i < keys.length && warning === ""; i++) {
    const key = keys[i];
    if (typeof key !== "string") continue;
    const value = dataOf(key);
    if (key in own && ObjectIs(value, key in touchedGlobals ? touchedGlobals[key] : own[key])) continue;
    if (value === ACCESSOR && ReflectGetOwnPropertyDescriptor(globalThis, key)?.get === LAST_RESULT.get) continue;
    if (variables.length === NAMES_MAX) warning = `only ${NAMES_MAX} properties of the global object are listed`;
    else variables[variables.length] = { name: key, value };
  }
  for (let i = 0; i < declarations.length; i++) variables[variables.length] = declarations[i];
  const values = { __proto__: null };
  for (let i = 0; i < variables.length; i++) values[variables[i].name] = variables[i].value;
  const hash = withHashes ? createContentsHasher(values) : () => ({ hash: "", unhashed: "" });
  const rows = list();
  for (let i = 0; i < variables.length; i++) {
    const { name, value } = variables[i];
    const contents = hash(value === ACCESSOR ? ReflectGetOwnPropertyDescriptor(globalThis, name) : value);
    // In UTF-8, names that differ only in lone surrogates would be equal.
    rows[i] = [StringPrototypeIsWellFormed(name) ? name : JSONStringify(name), "", contents.hash, contents.unhashed];
  }
  // After the hashes, because printing an error can call `Error.prepareStackTrace`.
  for (let i = 0; i < variables.length; i++) {
    const { value } = variables[i];
    rows[i][1] = value === ACCESSOR ? "[Accessor]" : value === UNINITIALIZED ? "<uninitialized>" : globalText(value);
  }
  return [rows, warning];
};
