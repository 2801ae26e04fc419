// Protects a built-in while V8 declares a top-level function of the same name (`isolate/shadowing/`).

const { ObjectSetPrototypeOf, ReflectDefineProperty, ReflectGetOwnPropertyDescriptor, globalThis } = internal.primordials;

/** @type {{ [name: string]: any }} */
const saved = { __proto__: null };

internal.isConfigurableGlobal = (name) => ReflectGetOwnPropertyDescriptor(globalThis, name)?.configurable === true;

internal.saveGlobal = (name) => {
  saved[name] = ObjectSetPrototypeOf(ReflectGetOwnPropertyDescriptor(globalThis, name), null);
};

internal.restoreGlobal = (name) => {
  ReflectDefineProperty(globalThis, name, saved[name]);
  delete saved[name];
};
