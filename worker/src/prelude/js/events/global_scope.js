// The global object as the web has it: `self`, its events, and `navigator`.
//
// What nobody caught is told to its listeners before it ends the run. A listener that cancels the event has taken care
// of it, and the run goes on.

const {
  ObjectCreate, ObjectHasOwn, ObjectSetPrototypeOf, ReflectApply, ReflectConstruct,
  ReflectGetOwnPropertyDescriptor, ReflectGetPrototypeOf, Stamp, SymbolToStringTag, TypeError,
  WeakSet, WeakSetPrototypeAdd, WeakSetPrototypeDelete, define, defineGlobal, globalThis, list,
  requireArguments, requireDictionary, toUSVString, uncurryThis, webidlInterface,
} = internal.primordials;
const { fireEvent, inspectHooks, listenersOf, platformObjects, shownAs } = internal;
const { isPromiseHandled, reportError: endRun, uncaughtMessage, userAgent } = host;
const { Event, EventTarget } = globalThis;

const preventDefault = uncurryThis(Event.prototype.preventDefault);

/**
 * What an object of one of the interfaces below has of its own.
 * @typedef {{ message: string, filename: string, lineno: number, colno: number, error: unknown }} ErrorFields
 * @typedef {{ promise: object, reason: unknown }} RejectionFields
 * @typedef {{ userAgent: string }} NavigatorFields
 */
class Fields extends Stamp {
  #owner;
  #fields;
  /**
   * @param {object} object
   * @param {Function} owner the interface whose fields they are
   * @param {ErrorFields | RejectionFields | NavigatorFields} fields
   */
  constructor(object, owner, fields) {
    super(object);
    this.#owner = owner;
    this.#fields = fields;
  }
  /** @returns {any} the fields, or undefined for what is no object of that interface */
  static find(object, owner) {
    return #owner in object && object.#owner === owner ? object.#fields : undefined;
  }
  /** @returns {any} */
  static get(object, owner) {
    const fields = Fields.find(object, owner);
    if (fields === undefined) throw new TypeError("Illegal invocation");
    return fields;
  }
}

class ErrorEvent extends Event {
  constructor(type, eventInitDict = undefined) {
    requireArguments(arguments.length, 1, "ErrorEvent");
    // Not `super`: user code may have changed what this inherits from.
    const event = ReflectConstruct(Event, [type, eventInitDict], new.target);
    const init = requireDictionary(eventInitDict, "ErrorEvent");
    const fields = { message: "", filename: "", lineno: 0, colno: 0, error: undefined };
    if (init !== null) {
      const { colno, error, filename, lineno, message } = init;
      fields.colno = colno >>> 0;
      fields.error = error;
      if (filename !== undefined) fields.filename = toUSVString(filename);
      fields.lineno = lineno >>> 0;
      if (message !== undefined) fields.message = `${message}`;
    }
    new Fields(event, ErrorEvent, fields);
    return event;
  }
  get message() {
    return Fields.get(this, ErrorEvent).message;
  }
  get filename() {
    return Fields.get(this, ErrorEvent).filename;
  }
  get lineno() {
    return Fields.get(this, ErrorEvent).lineno;
  }
  get colno() {
    return Fields.get(this, ErrorEvent).colno;
  }
  get error() {
    return Fields.get(this, ErrorEvent).error;
  }
}

class PromiseRejectionEvent extends Event {
  constructor(type, eventInitDict) {
    requireArguments(arguments.length, 2, "PromiseRejectionEvent");
    const event = ReflectConstruct(Event, [type, eventInitDict], new.target);
    const init = requireDictionary(eventInitDict, "PromiseRejectionEvent");
    const promise = init === null ? undefined : init.promise;
    if (promise === null || (typeof promise !== "object" && typeof promise !== "function")) {
      throw new TypeError("PromiseRejectionEvent: `promise` must be an object");
    }
    new Fields(event, PromiseRejectionEvent, { promise, reason: init.reason });
    return event;
  }
  get promise() {
    return Fields.get(this, PromiseRejectionEvent).promise;
  }
  get reason() {
    return Fields.get(this, PromiseRejectionEvent).reason;
  }
}

webidlInterface(ErrorEvent);
webidlInterface(PromiseRejectionEvent);
defineGlobal("ErrorEvent", ErrorEvent);
defineGlobal("PromiseRejectionEvent", PromiseRejectionEvent);

// Listeners that call what `onerror` and its kin are by then. These are plain variables: code that uses such a name for
// something else finds there what it has put there.
const globalListeners = listenersOf(globalThis);

/**
 * What such a variable holds, when it is a function. An accessor of the user's is not called.
 * @param {string} name
 * @returns {Function | undefined}
 */
const handlerIn = (name) => {
  const descriptor = ReflectGetOwnPropertyDescriptor(globalThis, name);
  if (descriptor === undefined || !ObjectHasOwn(descriptor, "value")) return undefined;
  return typeof descriptor.value === "function" ? descriptor.value : undefined;
};

/** @param {string} type */
const addHandler = (type) => {
  const name = `on${type}`;
  const callback = (event) => {
    const handler = handlerIn(name);
    if (handler === undefined) return;
    const fields = type === "error" ? Fields.find(event, ErrorEvent) : undefined;
    const isError = fields !== undefined;
    const result = isError
      ? ReflectApply(handler, globalThis, [
        fields.message, fields.filename, fields.lineno, fields.colno, fields.error,
      ])
      : ReflectApply(handler, globalThis, [event]);
    // HTML has it so: `true` takes care of an error, `false` of anything else.
    if (result === isError) preventDefault(event);
  };
  globalListeners.add({
    type, callback, capture: false, once: false, passive: false, signal: undefined,
    listeners: globalListeners, removed: false, onRemoved: undefined,
  });
  defineGlobal(name, null);
};
addHandler("error");
addHandler("unhandledrejection");
addHandler("rejectionhandled");

/**
 * Whether there is anybody to tell. The first listener of each type is that of `addHandler`.
 * @param {string} type
 */
const isHeard = (type) => globalListeners.count(type) > 1 || handlerIn(`on${type}`) !== undefined;

const errorEvent = (error) => {
  const told = uncaughtMessage(error);
  return new ErrorEvent("error", {
    __proto__: null,
    cancelable: true, message: told[0], filename: told[1], lineno: told[2], colno: told[3], error,
  });
};

let isReporting = false;

/**
 * Tells of what a timer, a listener or a microtask threw. The first such error that no listener cancels ends the run.
 * @param {unknown} error
 */
internal.reportException = (error) => {
  // What a listener of errors throws is told to none.
  if (isReporting || !isHeard("error")) {
    endRun(error);
    return;
  }
  let isEnd = true;
  isReporting = true;
  try {
    isEnd = fireEvent(globalThis, errorEvent(error));
  } catch {
    // There was no stack left for the event: nobody has heard of the error.
  }
  isReporting = false;
  if (isEnd) endRun(error);
};

const rejectionEvent = (type, cancelable, promise, reason) => {
  return new PromiseRejectionEvent(type, { __proto__: null, cancelable, promise, reason });
};

// Rejections that were told and still have no handler.
const told = new WeakSet();

/**
 * Tells of a promise that was rejected and has no handler; gives true when that need not end the run.
 * @param {object} promise
 * @param {unknown} reason
 */
internal.tellRejection = (promise, reason) => {
  if (!isHeard("unhandledrejection")) return false;
  const isEnd = fireEvent(globalThis, rejectionEvent("unhandledrejection", true, promise, reason));
  const isHandled = isPromiseHandled(promise);
  if (!isHandled) WeakSetPrototypeAdd(told, promise);
  return !isEnd || isHandled;
};

/**
 * Tells of a rejected promise that has got a handler, if its rejection was told.
 * @param {object} promise
 * @param {unknown} reason
 */
internal.tellHandled = (promise, reason) => {
  if (!WeakSetPrototypeDelete(told, promise) || !isHeard("rejectionhandled")) return;
  fireEvent(globalThis, rejectionEvent("rejectionhandled", false, promise, reason));
};

internal.addEventFields = (event, add) => {
  const error = Fields.find(event, ErrorEvent);
  if (error !== undefined) {
    add("message", error.message);
    add("filename", error.filename);
    add("lineno", error.lineno);
    add("colno", error.colno);
    add("error", error.error);
  }
  const rejection = Fields.find(event, PromiseRejectionEvent);
  if (rejection !== undefined) {
    add("promise", rejection.promise);
    add("reason", rejection.reason);
  }
};

class Navigator {
  constructor() {
    throw new TypeError("Illegal constructor");
  }
  get userAgent() {
    return Fields.get(this, Navigator).userAgent;
  }
}
const navigator = ObjectCreate(Navigator.prototype);
new Fields(navigator, Navigator, { userAgent });
const isNavigator = (value) => Fields.find(value, Navigator) !== undefined;
platformObjects[platformObjects.length] = isNavigator;
inspectHooks[inspectHooks.length] = (value) => {
  if (!isNavigator(value)) return undefined;
  const pairs = list();
  pairs[0] = "userAgent";
  pairs[1] = userAgent;
  return shownAs(pairs);
};

webidlInterface(Navigator);
defineGlobal("Navigator", Navigator);
defineGlobal("navigator", navigator);

defineGlobal("self", globalThis);
// `for...in` over the global object goes on to tell the user's own names alone: what is inherited is hidden by
// properties that it passes over.
const { addEventListener, dispatchEvent, removeEventListener } = EventTarget.prototype;
defineGlobal("addEventListener", addEventListener);
defineGlobal("removeEventListener", removeEventListener);
defineGlobal("dispatchEvent", dispatchEvent);
const globalPrototype = ReflectGetPrototypeOf(globalThis);
ObjectSetPrototypeOf(globalPrototype, EventTarget.prototype);
define(globalPrototype, SymbolToStringTag, undefined);
