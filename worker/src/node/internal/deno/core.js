// `core`, the runtime interface that the crate's files expect from `deno_core`.

const { unavailable } = require("internal:unavailable");
const types = { __proto__: null, ...require("node:util/types") };
const { promiseDetails, proxyDetails, utf8Encode, utf8Length } = host;
const { ObjectHasOwn, ReflectDefineProperty, StringPrototypeStartsWith } = internal.primordials;

/** The module in `ops/` for each prefix of an op's name. The remaining ops are in `ops/util.js`. */
const OP_MODULES = [
  ["op_base64", "buffer"],
  ["op_is_", "buffer"],
  ["op_mark_as_untransferable", "buffer"],
  ["op_node_buffer_", "buffer"],
  ["op_node_encoding_", "buffer"],
  ["op_transcode", "buffer"],
  ["op_node_idna_", "idna"],
  ["op_blocklist_", "net"],
  ["op_socket_address_", "net"],
  ["op_net_", "net"],
  ["HTTPParser", "http"],
  ["op_http_", "http"],
  ["op_node_http_", "http"],
  ["op_zlib_", "zlib"],
  ["Brotli", "zlib"],
  ["Zlib", "zlib"],
  ["Zstd", "zlib"],
];

/**
 * Returns an object whose missing properties are computed by `find` when they are first read.
 * @param {(name: string) => unknown} find
 * @returns {any}
 */
function lazyObject(find) {
  /** @type {ProxyHandler<object>["get"]} */
  const get = (_, name, receiver) => {
    const value = typeof name === "string" ? find(name) : undefined;
    if (value !== undefined) ReflectDefineProperty(receiver, name, /** @type {object} */ ({ __proto__: null, value }));
    return value;
  };
  return Object.create(new Proxy({}, /** @type {object} */ ({ __proto__: null, get })));
}

/**
 * Returns an export of a module in `ops/`. It ignores `Object.prototype`, where a getter would receive the module.
 * @param {string} subject
 * @param {string} name
 */
function exportOf(subject, name) {
  const ops = require(`internal:deno/ops/${subject}`);
  return ObjectHasOwn(ops, name) ? ops[name] : undefined;
}

/** @param {string} name */
function findOp(name) {
  let subject = "util";
  for (let i = 0; i < OP_MODULES.length; i++) {
    if (StringPrototypeStartsWith(name, OP_MODULES[i][0])) subject = OP_MODULES[i][1];
  }
  // A file names all its ops when it loads, including those of features that the sandbox lacks.
  return exportOf(subject, name) ?? function () {
    throw unavailable(`The native operation ${name}`);
  };
}

/** The formatter cannot handle the `null` target of a revoked proxy, so it gets this object instead. */
const REVOKED = Object.freeze({ __proto__: null, [Symbol.for("nodejs.util.inspect.custom")]: () => "<Revoked Proxy>" });

/** @param {unknown} value */
function getProxyDetails(value) {
  const details = proxyDetails(value) ?? null;
  return details?.[0] === null ? [REVOKED, REVOKED] : details;
}

/** @param {(specifier: string) => any} load */
module.exports = (load) => {
  // Timers, immediates and the async context belong to the event loop.
  const core = lazyObject((name) => types[name] ?? exportOf("timers", name));
  return Object.assign(core, {
    ops: lazyObject(findOp),
    loadExtScript: load,
    createLazyLoader(/** @type {string} */ specifier) {
      /** @type {unknown} */
      let exports;
      return () => (exports ??= load(specifier));
    },
    build: { arch: host.machine, os: "linux" },
    byteLength: utf8Length,
    encode: utf8Encode,
    getPromiseDetails: promiseDetails,
    getProxyDetails,
    hostObjectBrand: Symbol("hostObjectBrand"),
  });
};
