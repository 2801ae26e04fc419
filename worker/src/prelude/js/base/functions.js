// structuredClone, queueMicrotask and reportError.

const {
  ReflectApply, SymbolIterator, TypeError, defineGlobal, iterate, list, requireArguments,
  requireDictionary,
} = internal.primordials;
const { cloneDOMException, cloneHooks, isDOMException, keepOrigin, platformObjects, reportException } = internal;
const { enqueueMicrotask, structuredClone: hostClone } = host;

const nothing = list();

// The host asks about each object that is not plain, and copies all but these itself.
internal.isPlatformObject = (object) => {
  if (isDOMException(object)) return true;
  for (let i = 0; i < platformObjects.length; i++) if (platformObjects[i](object)) return true;
  return false;
};
// The copy, or undefined when there can be none.
internal.clonePlatformObject = (object) => {
  if (isDOMException(object)) return cloneDOMException(object);
  for (let i = 0; i < cloneHooks.length; i++) {
    const copy = cloneHooks[i](object);
    if (copy !== undefined) return copy;
  }
  return undefined;
};

const { structuredClone, queueMicrotask, reportError } = {
  structuredClone(value, options = undefined) {
    requireArguments(arguments.length, 1, "structuredClone");
    const dictionary = requireDictionary(options, "structuredClone");
    const transfer = dictionary === null ? undefined : dictionary.transfer;
    // V8 clones no proxy.
    if (value === internal.environment.proxy) value = internal.environment.variables;
    if (transfer === undefined) return hostClone(value, undefined);
    const method = transfer === null ? undefined : transfer[SymbolIterator];
    if (typeof method !== "function") {
      throw new TypeError("structuredClone: `transfer` must be iterable");
    }
    const objects = list();
    iterate(transfer, method, (object) => {
      if (object === null || (typeof object !== "object" && typeof object !== "function")) {
        throw new TypeError("structuredClone: only objects can be transferred");
      }
      objects[objects.length] = object;
    });
    return hostClone(value, objects);
  },
  queueMicrotask(callback) {
    if (typeof callback !== "function") {
      throw new TypeError("queueMicrotask: the callback must be a function");
    }
    const run = keepOrigin(callback);
    enqueueMicrotask(() => {
      try {
        ReflectApply(run, undefined, nothing);
      } catch (error) {
        reportException(error);
      }
    });
  },
  reportError(error) {
    requireArguments(arguments.length, 1, "reportError");
    reportException(error);
  },
};

defineGlobal("structuredClone", structuredClone);
defineGlobal("queueMicrotask", queueMicrotask);
defineGlobal("reportError", reportError);
