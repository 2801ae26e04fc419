// `process.env`: a placeholder for each secret of the operator, which the node replaces in requests to the hosts that
// may get it; and what code puts there. All else of `process` comes from `node:process`, when it is first asked for.

const {
  NumberPrototypeToString, ObjectHasOwn, ObjectSetPrototypeOf, RangeError, ReflectDefineProperty, ReflectDeleteProperty,
  ReflectGetOwnPropertyDescriptor, ReflectOwnKeys, Uint8Array, defineGlobal,
} = internal.primordials;
const { forgetFormatters, inspect, isProxy } = internal;
const { cryptography, setTimeZone, utf8Encode } = host;

// So many bytes of the hash stand in a placeholder.
const HASH_BYTES = 8;

const selectTimeZone = (setting) => {
  if (!setTimeZone(setting)) {
    throw new RangeError(`process.env.TZ: ${inspect(setting)} is not a known time zone; use a name such as 'Europe/Berlin'`);
  }
  forgetFormatters();
};

// As in Node.js, values become strings, and a change of TZ takes effect at once. Assignments also reach the first trap.
const first = {};
const process = {
  env: new Proxy(first, {
    __proto__: null,
    defineProperty(variables, name, descriptor) {
      ObjectSetPrototypeOf(descriptor, null);
      if (typeof name === "string" && "value" in descriptor) {
        descriptor.value = `${descriptor.value}`;
        if (name === "TZ") selectTimeZone(descriptor.value);
      }
      return ReflectDefineProperty(variables, name, descriptor);
    },
    deleteProperty(variables, name) {
      const isDeleted = ReflectDeleteProperty(variables, name);
      if (isDeleted && name === "TZ") selectTimeZone("");
      return isDeleted;
    },
  }),
};
internal.environment = { proxy: process.env, variables: first };
defineGlobal("process", process);
internal.process = process;

const placeholderOf = (name) => {
  const hash = new Uint8Array(cryptography("digest", "SHA-256", utf8Encode(`mcp-v8 secret ${name}`))[0]);
  let text = `mcpv8_${name}_`;
  for (let i = 0; i < HASH_BYTES; i++) {
    text += (hash[i] < 16 ? "0" : "") + NumberPrototypeToString(hash[i], 16);
  }
  return text;
};

const dataOf = (object, key) => {
  const descriptor = ReflectGetOwnPropertyDescriptor(object, key);
  return descriptor !== undefined && ObjectHasOwn(descriptor, "value") ? descriptor.value : undefined;
};

/** What code has for `process.env` by now; none of its code is run. */
const environment = () => {
  const env = dataOf(process, "env");
  return env === null || typeof env !== "object" || isProxy(env) ? first : env;
};

// Code may have frozen it; then all stays as it is.
const put = (env, name, value) => {
  ReflectDefineProperty(env, name, {
    __proto__: null, value, writable: true, enumerable: true, configurable: true,
  });
};

// No method of an object is called for its text.
const textOf = (value) => {
  const type = typeof value;
  const isPlain = value === null || type === "number" || type === "boolean" || type === "bigint";
  return isPlain ? `${value}` : inspect(value);
};

/** The names of the last run, each with its placeholder. @type {{ [name: string]: string }} */
let placeholders = { __proto__: null };
internal.hasSecrets = () => ReflectOwnKeys(placeholders).length > 0;

/** The URLs of the last run's logins, by their names. @type {{ [name: string]: string }} */
let loginUrls = {};

/** Puts the URLs of this run's logins in place of the earlier ones. What code has put there stays. */
internal.setLoginUrls = (urls) => {
  const env = environment();
  const before = ReflectOwnKeys(loginUrls);
  for (let i = 0; i < before.length; i++) {
    if (dataOf(env, before[i]) === loginUrls[before[i]]) ReflectDeleteProperty(env, before[i]);
  }
  loginUrls = urls;
  const names = ReflectOwnKeys(urls);
  for (let i = 0; i < names.length; i++) {
    if (!ObjectHasOwn(env, names[i])) put(env, names[i], urls[names[i]]);
  }
};

/**
 * Begins a run: its secrets are there, others are gone. What code has put in the place of one stays.
 * @param {string[]} names
 */
internal.setSecretNames = (names) => {
  const env = environment();
  const before = placeholders;
  placeholders = { __proto__: null };
  for (let i = 0; i < names.length; i++) {
    const name = names[i];
    placeholders[name] = before[name] ?? placeholderOf(name);
    if (!ObjectHasOwn(env, name)) put(env, name, placeholders[name]);
  }
  const keys = ReflectOwnKeys(env);
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i];
    const value = dataOf(env, key);
    if (typeof key === "symbol" || value === undefined) continue;
    if (before[key] === value && placeholders[key] === undefined) ReflectDeleteProperty(env, key);
    else if (typeof value !== "string") put(env, key, textOf(value));
  }
};
