// The optional features that the node announces for a run, and the globals that exist only with them.

const {
  JSONParse, ObjectHasOwn, ObjectSetPrototypeOf, ReflectDefineProperty, ReflectDeleteProperty,
  ReflectGetOwnPropertyDescriptor, globalThis,
} = internal.primordials;

/** @type {{ name: string, feature: "tools", module: string }[]} */
const GLOBALS = [
  { name: "tools", feature: "tools", module: "internal:tools/globals" },
  { name: "searchTools", feature: "tools", module: "internal:tools/globals" },
  { name: "ALL_TOOLS", feature: "tools", module: "internal:tools/globals" },
];

/** @type {Prelude.Features} */
let features = { __proto__: null };
/** The getter of each global that this file has defined. @type {{ [name: string]: (() => unknown) | null }} */
const getters = { __proto__: null };

/**
 * Defines a global that loads `module` on first use, unless the session has its own global of that name.
 * @param {string} name
 * @param {string} module
 */
const addGlobal = (name, module) => {
  if (ObjectHasOwn(globalThis, name)) return;
  const get = () => internal.modules.requireBuiltin(module)[name];
  /** An assignment makes the name the session's own. @param {unknown} value */
  const set = (value) => {
    const descriptor = { __proto__: null, value, writable: true, enumerable: true, configurable: true };
    ReflectDefineProperty(globalThis, name, descriptor);
  };
  const descriptor = { __proto__: null, get, set, enumerable: false, configurable: true };
  getters[name] = get;
  ReflectDefineProperty(globalThis, name, descriptor);
};

/** Removes a global, unless the session has replaced it. @param {string} name */
const removeGlobal = (name) => {
  const descriptor = ReflectGetOwnPropertyDescriptor(globalThis, name);
  if (descriptor === undefined || !ObjectHasOwn(descriptor, "get") || !(name in getters)) return;
  if (descriptor.get === getters[name]) ReflectDeleteProperty(globalThis, name);
};

internal.features = () => features;

// Rust calls this only if the features differ from those of the previous run.
internal.setFeatures = (json) => {
  features = ObjectSetPrototypeOf(json === "" ? {} : JSONParse(json), null);
  internal.setLoginUrls({ ...features.tcp?.variables, ...internal.setSecrets(features.secrets) });
  for (let i = 0; i < GLOBALS.length; i++) {
    const { name, feature, module } = GLOBALS[i];
    if (features[feature] === undefined) removeGlobal(name);
    else addGlobal(name, module);
  }
};
