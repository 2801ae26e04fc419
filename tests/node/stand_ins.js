// What the prelude and the host's functions do in the worker, made of this Node's own parts.

const { AsyncLocalStorage } = require("async_hooks");
const crypto = require("crypto");
const events = require("events");
const { types } = require("util");
// @ts-ignore: with --expose-internals
const { internalBinding } = require("internal/test/binding");
const util = internalBinding("util");

// The worker's V8 has what this Node may lack.
Promise.withResolvers ??= function () {
  /** @type {any} */
  const parts = {};
  parts.promise = new this((resolve, reject) => Object.assign(parts, { resolve, reject }));
  return parts;
};
const bytesOf = (view) => Buffer.from(view.buffer, view.byteOffset, view.byteLength);
const define = (object, name, value) => object[name] ?? Object.defineProperty(object, name, { value, configurable: true });
define(Uint8Array.prototype, "toHex", function () {
  return bytesOf(this).toString("hex");
});
define(Uint8Array.prototype, "toBase64", function (options) {
  return bytesOf(this).toString(options?.alphabet ?? "base64");
});
const strict = (pattern, encoding) => function (text) {
  if (!pattern.test(text)) throw new SyntaxError("not as the standard has it");
  return { written: bytesOf(this).write(text, encoding) };
};
define(Uint8Array.prototype, "setFromHex", strict(/^(?:[0-9a-f]{2})*$/i, "hex"));
define(Uint8Array.prototype, "setFromBase64", strict(/^[a-z0-9+/]*={0,2}$/i, "base64"));

const tags = [
  "Proxy", "AsyncFunction", "GeneratorFunction", "Map", "Set", "WeakMap", "WeakSet", "MapIterator", "SetIterator", "Promise",
  "Date", "RegExp", "NativeError", "GeneratorObject", "ArgumentsObject", "BooleanObject", "NumberObject", "StringObject",
  "SymbolObject", "BigIntObject", "DataView", "ArrayBuffer", "SharedArrayBuffer", "ModuleNamespaceObject", "External",
];
const named = { GeneratorObject: "Generator", ArgumentsObject: "Arguments", ModuleNamespaceObject: "ModuleNamespace" };

const typeTag = (value) => {
  if (Array.isArray(value) && !types.isProxy(value)) return "Array";
  for (const tag of tags) if (types[`is${tag}`](value)) return named[tag] ?? tag;
  if (ArrayBuffer.isView(value)) return value[Symbol.toStringTag];
  return typeof value === "function" ? "Function" : "Object";
};

const context = new AsyncLocalStorage();
const { queueMicrotask, setImmediate } = globalThis;

const host = {
  typeTag,
  nonIndexKeys: (object) => util.getOwnNonIndexProperties(object, util.constants.ONLY_ENUMERABLE),
  promiseDetails: (promise) => util.getPromiseDetails(promise),
  proxyDetails: (value) => util.getProxyDetails(value, true),
  previewEntries: (object) => util.previewEntries(object, true),
  nowMs: () => performance.now(),
  timeOriginMs: () => performance.timeOrigin,
  enqueueMicrotask: queueMicrotask,
  checkpoint: () => {},
  fillRandom: (bytes) => void crypto.randomFillSync(bytes),
  utf8Encode: (text) => new TextEncoder().encode(text),
  utf8EncodeInto: (text, bytes) => Object.values(new TextEncoder().encodeInto(text, bytes)),
  utf8Length: (text) => Buffer.byteLength(text),
  decode(name, bytes, fatal, ignoreBOM) {
    try {
      return new TextDecoder(name, { fatal, ignoreBOM }).decode(bytes);
    } catch {
      return undefined;
    }
  },
  textOfUnits: (units) => bytesOf(units).toString(units instanceof Uint16Array ? "utf16le" : "latin1"),
  builtinNames: () => [...require("module").builtinModules, "test", "test/reporters", "sea"],
  asyncContext: () => context.getStore(),
  setAsyncContext: (value) => context.enterWith(value),
  memoryUsage: () => [1, 1, 1, 1],
  fetchPages: () => {},
  dropBytes: () => {},
  // No node answers, so files are memory alone.
  shared: new Int32Array(12),
  v8Version: process.versions.v8,
};

const internal = {
  __proto__: null,
  hookOf: () => undefined,
  RUN: 6,
  WORKSPACE_MB: 7,
  PACKING: 8,
  UNTIDY: 9,
  console,
  process: { env: process.env },
  listenersOf: (target) => events.getEventListeners(target, "x").map((callback) => ({ type: "x", callback })),
  reportException: (error) => setImmediate(() => {
    throw error;
  }),
  createTask: (run) => run,
  queueTask: (run) => void setImmediate(run),
  addBackgroundTimer: (callback, delay) => Number(setTimeout(callback, delay).unref()),
  blobAt: () => undefined,
  streams: { stateOf() {} },
  keys: {},
  modules: {},
};

module.exports = { host, internal };
