// The built-ins that the prelude uses, taken before any user code can replace them.
//
// `XPrototypeY(self, ...)` is the method Y of X with `this` as its first argument.

const { getOwnPropertyDescriptor, ownKeys, defineProperty, apply } = Reflect;
const uncurryThis = Function.prototype.bind.bind(Function.prototype.call);

const p = { __proto__: null, uncurryThis };

const statics = (prefix, holder, names) => {
  for (let i = 0; i < names.length; i++) {
    const name = names[i];
    if (typeof holder[name] !== "function") throw new TypeError(`no built-in ${prefix}.${name}`);
    p[`${prefix}${name[0].toUpperCase()}${name.slice(1)}`] = holder[name];
  }
};

const methods = (prefix, holder, names) => {
  for (let i = 0; i < names.length; i++) {
    const name = names[i];
    const method = getOwnPropertyDescriptor(holder, name)?.value;
    if (typeof method !== "function") throw new TypeError(`no built-in ${prefix}.${name}`);
    p[`${prefix}Prototype${name[0].toUpperCase()}${name.slice(1)}`] = uncurryThis(method);
  }
};

const getter = (name, holder, key) => {
  p[name] = uncurryThis(getOwnPropertyDescriptor(holder, key).get);
};

statics("Reflect", Reflect, [
  "apply", "construct", "defineProperty", "deleteProperty", "getOwnPropertyDescriptor", "getPrototypeOf", "ownKeys",
]);
statics("Object", Object, ["create", "freeze", "is", "setPrototypeOf"]);
// `Object.defineProperty` throws where `Reflect.defineProperty` answers false.
p.ObjectDefineProperty = Object.defineProperty;
p.ObjectHasOwn = Object.hasOwn;
p.ArrayIsArray = Array.isArray;
p.ArrayBufferIsView = ArrayBuffer.isView;
p.DateNow = Date.now;
p.JSONParse = JSON.parse;
p.JSONStringify = JSON.stringify;
p.NumberIsFinite = Number.isFinite;
p.NumberParseFloat = Number.parseFloat;
p.NumberParseInt = Number.parseInt;
p.PromiseReject = Promise.reject.bind(Promise);
p.PromiseResolve = Promise.resolve.bind(Promise);
p.SymbolAsyncIterator = Symbol.asyncIterator;
p.SymbolIterator = Symbol.iterator;
p.SymbolToStringTag = Symbol.toStringTag;
p.StringFromCharCode = String.fromCharCode;
p.StringFromCodePoint = String.fromCodePoint;
statics("Math", Math, ["floor", "max", "min", "round", "sqrt", "trunc"]);

methods("Array", Array.prototype, ["sort"]);
methods("ArrayBuffer", ArrayBuffer.prototype, ["slice", "transfer"]);
methods("BigInt", BigInt.prototype, ["valueOf"]);
methods("Boolean", Boolean.prototype, ["valueOf"]);
methods("Date", Date.prototype, ["getTime", "toISOString"]);
methods("Function", Function.prototype, ["toString"]);
methods("Map", Map.prototype, ["clear", "delete", "get", "has", "set"]);
methods("Number", Number.prototype, ["toFixed", "toString", "valueOf"]);
methods("Promise", Promise.prototype, ["then"]);
methods("RegExp", RegExp.prototype, ["exec"]);
methods("Set", Set.prototype, ["add", "delete"]);
methods("String", String.prototype, [
  "charCodeAt", "codePointAt", "endsWith", "includes", "indexOf", "isWellFormed", "padEnd", "padStart", "repeat",
  "slice", "startsWith", "toLowerCase", "toUpperCase", "toWellFormed", "valueOf",
]);
methods("Symbol", Symbol.prototype, ["toString", "valueOf"]);
methods("Map", Map.prototype, ["entries", "values"]);
methods("Set", Set.prototype, ["values"]);
const { getPrototypeOf } = Reflect;
p.MapIteratorPrototypeNext = uncurryThis(getPrototypeOf(new Map().entries()).next);
p.SetIteratorPrototypeNext = uncurryThis(getPrototypeOf(new Set().values()).next);
methods("WeakRef", WeakRef.prototype, ["deref"]);
methods("WeakSet", WeakSet.prototype, ["add", "delete"]);

const TypedArray = getPrototypeOf(Uint8Array);
methods("TypedArray", TypedArray.prototype, ["indexOf", "set"]);
getter("TypedArrayPrototypeGetBuffer", TypedArray.prototype, "buffer");
getter("TypedArrayPrototypeGetByteLength", TypedArray.prototype, "byteLength");
getter("TypedArrayPrototypeGetByteOffset", TypedArray.prototype, "byteOffset");
getter("TypedArrayPrototypeGetLength", TypedArray.prototype, "length");
getter("TypedArrayPrototypeGetToStringTag", TypedArray.prototype, Symbol.toStringTag);
getter("DataViewPrototypeGetBuffer", DataView.prototype, "buffer");
getter("DataViewPrototypeGetByteLength", DataView.prototype, "byteLength");
getter("DataViewPrototypeGetByteOffset", DataView.prototype, "byteOffset");
getter("ArrayBufferPrototypeGetByteLength", ArrayBuffer.prototype, "byteLength");
getter("ArrayBufferPrototypeGetDetached", ArrayBuffer.prototype, "detached");
getter("SharedArrayBufferPrototypeGetByteLength", SharedArrayBuffer.prototype, "byteLength");
// `flags` would read the properties of the expression; these read its own slots.
const regExpGetters = [
  "source", "hasIndices", "global", "ignoreCase", "multiline", "dotAll", "unicode", "unicodeSets",
  "sticky",
];
for (let i = 0; i < regExpGetters.length; i++) {
  const name = regExpGetters[i];
  getter(`RegExpPrototypeGet${name[0].toUpperCase()}${name.slice(1)}`, RegExp.prototype, name);
}
getter("MapPrototypeGetSize", Map.prototype, "size");
getter("SetPrototypeGetSize", Set.prototype, "size");

const kept = {
  __proto__: null, ArrayBuffer, DataView, Error, Int32Array, Map, Number, Promise, RangeError, RegExp, Set, TypeError,
  Uint8Array, WeakRef, WeakSet,
};
const keptNames = ownKeys(kept);
for (let i = 0; i < keptNames.length; i++) p[keptNames[i]] = kept[keptNames[i]];
p.ArrayPrototype = Array.prototype;
p.ErrorPrototype = Error.prototype;
p.FunctionPrototype = Function.prototype;
p.ObjectPrototype = Object.prototype;
p.RangeErrorPrototype = RangeError.prototype;
p.ErrorCaptureStackTrace = Error.captureStackTrace;
p.globalThis = globalThis;
p.IteratorPrototype = Iterator.prototype;

// V8 gives errors an own accessor named `stack`; this getter is the only one that is known to be
// its own. It runs no user code but `Error.prepareStackTrace`.
const stackDescriptor = getOwnPropertyDescriptor(new Error("e"), "stack");
p.errorStackGetter = stackDescriptor?.get;
p.errorStackSetter = stackDescriptor?.set;

const { ObjectSetPrototypeOf } = p;

// An array that inherits nothing: a setter that user code puts on `Array.prototype[0]` or on
// `Object.prototype[0]` does not see its elements. `list[list.length] = value` adds one.
p.list = () => ObjectSetPrototypeOf([], null);

// Records of the prelude are plain literals with all their fields, for those are own and V8 keeps
// them compact; `__proto__: null` makes a hash table and stays for tables and descriptors.

// A data property that does not depend on what user code put on `Object.prototype`.
p.define = (target, key, value, enumerable = false) => {
  p.ObjectDefineProperty(target, key, {
    __proto__: null, value, writable: true, enumerable, configurable: true,
  });
};

// Adds the `code` that Node.js gives the same error.
p.withCode = (error, code) => {
  p.define(error, "code", code, true);
  return error;
};

p.invalidThis = (type) => p.withCode(new p.TypeError(`Value of "this" must be of type ${type}`), "ERR_INVALID_THIS");

p.defineGlobal = (name, value) => p.define(globalThis, name, value);

// What WebIDL asks of an interface: its members are enumerable, its tag is not writable.
p.webidlInterface = (constructor, tag = constructor.name) => {
  const members = constructor.prototype;
  const keys = ownKeys(members);
  for (let i = 0; i < keys.length; i++) {
    if (keys[i] === "constructor" || typeof keys[i] === "symbol") continue;
    const descriptor = ObjectSetPrototypeOf(getOwnPropertyDescriptor(members, keys[i]), null);
    descriptor.enumerable = true;
    defineProperty(members, keys[i], descriptor);
  }
  defineProperty(members, Symbol.toStringTag, {
    __proto__: null, value: tag, writable: false, enumerable: false, configurable: true,
  });
  const own = ownKeys(constructor);
  for (let i = 0; i < own.length; i++) {
    const key = own[i];
    if (key === "length" || key === "name" || key === "prototype" || typeof key === "symbol") {
      continue;
    }
    const descriptor = ObjectSetPrototypeOf(getOwnPropertyDescriptor(constructor, key), null);
    descriptor.enumerable = true;
    defineProperty(constructor, key, descriptor);
  }
};

// ToString of a string that may hold lone surrogates, as WebIDL's USVString.
p.toUSVString = (value) => p.StringPrototypeToWellFormed(`${value}`);

p.requireArguments = (given, needed, what) => {
  if (given < needed) {
    const noun = needed === 1 ? "argument" : "arguments";
    throw p.withCode(new p.TypeError(`${what}: ${needed} ${noun} required, but only ${given} present`), "ERR_MISSING_ARGS");
  }
};

// WebIDL's dictionary conversion: undefined and null are an empty one, other primitives are none.
p.requireDictionary = (value, what) => {
  if (value === undefined || value === null) return null;
  if (typeof value !== "object" && typeof value !== "function") {
    throw p.withCode(new p.TypeError(`${what}: the options must be an object`), "ERR_INVALID_ARG_TYPE");
  }
  return value;
};

// Calls `visit` with each value of an iterable of user code. Runs user code, as it must.
p.iterate = (iterable, method, visit) => {
  const iterator = apply(method, iterable, []);
  if (iterator === null || (typeof iterator !== "object" && typeof iterator !== "function")) {
    throw new p.TypeError("the iterator is not an object");
  }
  const next = iterator.next;
  for (;;) {
    const step = apply(next, iterator, []);
    if (step === null || (typeof step !== "object" && typeof step !== "function")) {
      throw new p.TypeError("the iterator's result is not an object");
    }
    if (step.done) return;
    let visited = false;
    try {
      visit(step.value);
      visited = true;
    } finally {
      if (!visited) {
        try {
          const end = iterator.return;
          if (end !== undefined && end !== null) apply(end, iterator, []);
        } catch {
          // The first exception is the one that counts.
        }
      }
    }
  }
};

// A class that extends this puts its private fields on an object that another constructor made.
p.Stamp = function (object) {
  return object;
};

// Functions that know the objects of one interface: `(object) => boolean`. structuredClone refuses what one of them
// knows. The files that follow add theirs.
const platformObjects = p.list();
internal.platformObjects = platformObjects;

// Functions that make the copy of such an object for structuredClone: `(object) => copy or undefined`. What none of them
// copies can't be cloned.
internal.cloneHooks = p.list();

// The prototype that the iterators of one interface share. `step(state)` gives undefined at the
// end, else what the iterator yields.
p.iteratorClass = (tag, step) => {
  const type = tag.replaceAll(" ", "");
  class State extends p.Stamp {
    #state;
    constructor(object, state) {
      super(object);
      this.#state = state;
    }
    static has(object) {
      return #state in object;
    }
    static of(object) {
      return #state in object ? object.#state : undefined;
    }
    static step(object) {
      if (typeof object !== "object" || object === null || !(#state in object)) throw p.invalidThis(type);
      return step(object.#state);
    }
  }
  const prototype = p.ObjectCreate(p.IteratorPrototype);
  const { next } = {
    next() {
      const value = State.step(this);
      return value === undefined ? { value: undefined, done: true } : { value, done: false };
    },
  };
  platformObjects[platformObjects.length] = State.has;
  p.define(prototype, "next", next, true);
  defineProperty(prototype, Symbol.toStringTag, {
    __proto__: null, value: tag, writable: false, enumerable: false, configurable: true,
  });
  const create = (state) => {
    const iterator = p.ObjectCreate(prototype);
    new State(iterator, state);
    return iterator;
  };
  create.stateOf = State.of;
  return create;
};

internal.primordials = p;

// Where in `host.shared` it stands that there may be something that a run waits for, or that the next one must not
// find: a timer, a waiter, an open group. Rust then asks, and cleans up.
internal.LEFT = 4;

// Where there is another number in each run.
internal.RUN = 6;

// What the node does for files in this run, and whether they have to be put in order at its end.
internal.WORKSPACE_MB = 7;
internal.PACKING = 8;
internal.UNTIDY = 9;

// In a program, the longest body that goes with its call, else 0; and how long the run may take.
internal.PROGRAM = 10;
internal.TIMEOUT_MS = 11;

// Whether the session has kept processes.
internal.KEPT_PROCESSES = 14;

// Functions that put aside what a run has open, since it pauses. Each gives the function that brings it back.
internal.pauseHooks = p.list();

// Functions that know how a class of the prelude is shown: `(object) => shownAs(...) or undefined`.
// The files that follow add theirs.
internal.inspectHooks = p.list();
