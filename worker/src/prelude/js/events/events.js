// Event, CustomEvent and EventTarget. There is no tree: an event has one target.

const {
  ObjectDefineProperty, ReflectApply, ReflectConstruct, ReflectGetOwnPropertyDescriptor, TypeError,
  defineGlobal, globalThis, list, requireArguments, requireDictionary, uncurryThis, webidlInterface,
} = internal.primordials;
const { createListeners, inspectHooks, platformObjects, shownAs } = internal;
const { recordClockRead, untrackedNowMs } = host;

const AT_TARGET = 2;

const isObject = (value) => {
  return value !== null && (typeof value === "object" || typeof value === "function");
};

// Functions that reach the private fields; set in the classes' static blocks.
let eventState;
let listenersOf;
let detailOf;

// Each event has it as a property of its own that can't be changed, so that nobody can claim to be trusted.
const trusted = ReflectGetOwnPropertyDescriptor(
  {
    get isTrusted() {
      const state = eventState(this);
      if (state === undefined) throw new TypeError("Illegal invocation");
      return state.trusted;
    },
  },
  "isTrusted",
).get;
const isTrusted = {
  __proto__: null, get: trusted, set: undefined, enumerable: true, configurable: false,
};

class Event {
  #state;
  // Of a CustomEvent alone.
  #detail = undefined;

  constructor(type, eventInitDict = undefined) {
    requireArguments(arguments.length, 1, "Event");
    const name = `${type}`;
    const init = requireDictionary(eventInitDict, "Event");
    this.#state = {
      type: name,
      bubbles: init !== null && !!init.bubbles,
      cancelable: init !== null && !!init.cancelable,
      composed: init !== null && !!init.composed,
      timeStamp: untrackedNowMs(),
      target: null,
      currentTarget: null,
      phase: 0,
      canceled: false,
      stopped: false,
      stoppedNow: false,
      passive: false,
      dispatching: false,
      trusted: false,
    };
    ObjectDefineProperty(this, "isTrusted", isTrusted);
  }
  static {
    eventState = (event) => (isObject(event) && #state in event ? event.#state : undefined);
    detailOf = {
      __proto__: null,
      get: (event) => event.#detail,
      set: (event, detail) => {
        event.#detail = { value: detail };
      },
    };
  }

  get type() {
    return this.#state.type;
  }
  get target() {
    return this.#state.target;
  }
  get srcElement() {
    return this.#state.target;
  }
  get currentTarget() {
    return this.#state.currentTarget;
  }
  get eventPhase() {
    return this.#state.phase;
  }
  get bubbles() {
    return this.#state.bubbles;
  }
  get cancelable() {
    return this.#state.cancelable;
  }
  get composed() {
    return this.#state.composed;
  }
  get defaultPrevented() {
    return this.#state.canceled;
  }
  get returnValue() {
    return !this.#state.canceled;
  }
  set returnValue(value) {
    const state = this.#state;
    if (!value && state.cancelable && !state.passive) state.canceled = true;
  }
  get cancelBubble() {
    return this.#state.stopped;
  }
  set cancelBubble(value) {
    const state = this.#state;
    if (value) state.stopped = true;
  }
  get timeStamp() {
    recordClockRead();
    return this.#state.timeStamp;
  }
  composedPath() {
    const { currentTarget } = this.#state;
    return currentTarget === null ? [] : [currentTarget];
  }
  stopPropagation() {
    this.#state.stopped = true;
  }
  stopImmediatePropagation() {
    const state = this.#state;
    state.stopped = true;
    state.stoppedNow = true;
  }
  preventDefault() {
    const state = this.#state;
    if (state.cancelable && !state.passive) state.canceled = true;
  }
  initEvent(type, bubbles = false, cancelable = false) {
    const state = this.#state;
    requireArguments(arguments.length, 1, "Event.initEvent");
    const name = `${type}`;
    if (state.dispatching) return;
    state.type = name;
    state.bubbles = !!bubbles;
    state.cancelable = !!cancelable;
    state.stopped = state.stoppedNow = state.canceled = state.trusted = false;
    state.target = null;
  }
}

const phases = ["NONE", "CAPTURING_PHASE", "AT_TARGET", "BUBBLING_PHASE"];

class CustomEvent extends Event {
  constructor(type, eventInitDict = undefined) {
    requireArguments(arguments.length, 1, "CustomEvent");
    // Not `super`: user code may have changed what CustomEvent inherits from.
    const event = ReflectConstruct(Event, [type, eventInitDict], new.target);
    const init = requireDictionary(eventInitDict, "CustomEvent");
    const detail = init === null ? undefined : init.detail;
    detailOf.set(event, detail === undefined ? null : detail);
    return event;
  }
  get detail() {
    if (eventState(this) === undefined || detailOf.get(this) === undefined) {
      throw new TypeError("Illegal invocation");
    }
    return detailOf.get(this).value;
  }
  initCustomEvent(type, bubbles = false, cancelable = false, detail = null) {
    const state = eventState(this);
    if (state === undefined || detailOf.get(this) === undefined) {
      throw new TypeError("Illegal invocation");
    }
    requireArguments(arguments.length, 1, "CustomEvent.initCustomEvent");
    if (state.dispatching) return;
    initEvent(this, type, bubbles, cancelable);
    detailOf.set(this, detail);
  }
}
const initEvent = uncurryThis(Event.prototype.initEvent);

const flattenCapture = (options) => {
  if (isObject(options)) return !!options.capture;
  return !!options;
};

const removeListener = (entry) => {
  if (entry.removed) return;
  entry.removed = true;
  entry.listeners.remove(entry);
  if (entry.signal !== undefined) internal.removeAbortAlgorithm(entry.signal, entry);
  if (entry.onRemoved !== undefined) entry.onRemoved();
};

const callListener = (event, state, entry, target) => {
  const { callback } = entry;
  state.passive = entry.passive;
  try {
    if (typeof callback === "function") {
      ReflectApply(callback, target, [event]);
    } else {
      const { handleEvent } = callback;
      if (typeof handleEvent !== "function") {
        throw new TypeError("the event listener has no handleEvent method");
      }
      ReflectApply(handleEvent, callback, [event]);
    }
  } catch (error) {
    internal.reportException(error);
  }
  state.passive = false;
};

// Calls the listeners; gives false when one of them cancelled the event.
const dispatch = (target, event, state) => {
  state.dispatching = true;
  state.target = target;
  state.currentTarget = target;
  state.phase = AT_TARGET;
  const listeners = listenersOf(target);
  // At the target, listeners that capture come first; a stop in their pass ends the other one.
  for (let pass = 0; pass < 2 && !state.stopped && listeners.count(state.type) > 0; pass++) {
    const chosen = listeners.ofType(state.type);
    for (let i = 0; i < chosen.length && !state.stoppedNow; i++) {
      const entry = chosen[i];
      if (entry.removed || entry.capture !== (pass === 0)) continue;
      if (entry.once) removeListener(entry);
      callListener(event, state, entry, target);
    }
  }
  state.phase = 0;
  state.currentTarget = null;
  state.dispatching = state.stopped = state.stoppedNow = false;
  return !state.canceled;
};

const globalListeners = createListeners();
// A function of the global object can be called without it.
const orGlobal = (target) => (target === undefined || target === null ? globalThis : target);

class EventTarget {
  #listeners = createListeners();

  static {
    listenersOf = (target) => (target === globalThis ? globalListeners : target.#listeners);
    platformObjects[platformObjects.length] = (value) => #listeners in value;
  }

  addEventListener(type, callback, options = undefined) {
    const target = orGlobal(this);
    const listeners = listenersOf(target);
    requireArguments(arguments.length, 2, "EventTarget.addEventListener");
    const name = `${type}`;
    if (callback !== null && callback !== undefined && !isObject(callback)) {
      throw new TypeError("EventTarget.addEventListener: the listener must be an object");
    }
    const entry = {
      type: name, callback, capture: false, once: false, passive: false, signal: undefined,
      listeners, removed: false, onRemoved: undefined,
    };
    if (isObject(options)) {
      entry.capture = !!options.capture;
      entry.once = !!options.once;
      entry.passive = !!options.passive;
      const { signal } = options;
      if (signal !== undefined) {
        if (!internal.isAbortSignal(signal)) {
          throw new TypeError("EventTarget.addEventListener: the signal must be an AbortSignal");
        }
        entry.signal = signal;
      }
    } else {
      entry.capture = !!options;
    }
    if (entry.signal !== undefined && internal.isAborted(entry.signal)) return;
    if (callback === null || callback === undefined) return;
    if (listeners.find(name, callback, entry.capture) !== undefined) return;
    listeners.add(entry);
    if (entry.signal !== undefined) {
      internal.addAbortAlgorithm(entry.signal, entry, () => removeListener(entry));
    }
    if (internal.isAbortSignal(target)) {
      entry.onRemoved = () => internal.abortListenersChanged(target);
      internal.abortListenersChanged(target);
    }
  }
  removeEventListener(type, callback, options = undefined) {
    const listeners = listenersOf(orGlobal(this));
    requireArguments(arguments.length, 2, "EventTarget.removeEventListener");
    const name = `${type}`;
    const capture = flattenCapture(options);
    const entry = isObject(callback) ? listeners.find(name, callback, capture) : undefined;
    if (entry !== undefined) removeListener(entry);
  }
  dispatchEvent(event) {
    const target = orGlobal(this);
    listenersOf(target);
    requireArguments(arguments.length, 1, "EventTarget.dispatchEvent");
    const state = eventState(event);
    if (state === undefined) {
      throw new TypeError("EventTarget.dispatchEvent: the argument must be an Event");
    }
    if (state.dispatching) {
      throw internal.domException("The event is already being dispatched", "InvalidStateError");
    }
    state.trusted = false;
    return dispatch(target, event, state);
  }
}

webidlInterface(Event);
webidlInterface(CustomEvent);
webidlInterface(EventTarget);
for (let i = 0; i < phases.length; i++) {
  const constant = {
    __proto__: null, value: i, writable: false, enumerable: true, configurable: false,
  };
  ObjectDefineProperty(Event, phases[i], constant);
  ObjectDefineProperty(Event.prototype, phases[i], constant);
}
defineGlobal("Event", Event);
defineGlobal("CustomEvent", CustomEvent);
defineGlobal("EventTarget", EventTarget);

internal.EventTarget = EventTarget;
internal.listenersOf = listenersOf;
internal.isEvent = (value) => eventState(value) !== undefined;
platformObjects[platformObjects.length] = internal.isEvent;
// An event that the prelude itself fires; false when a listener cancelled it.
internal.fireEvent = (target, event) => {
  const state = eventState(event);
  state.trusted = true;
  return dispatch(target, event, state);
};
internal.fire = (target, type) => internal.fireEvent(target, new Event(type));

const isHiddenKey = (key) => key === "isTrusted";
inspectHooks[inspectHooks.length] = (value) => {
  const state = eventState(value);
  if (state === undefined) return undefined;
  const pairs = list();
  const add = (name, item) => {
    pairs[pairs.length] = name;
    pairs[pairs.length] = item;
  };
  add("type", state.type);
  add("defaultPrevented", state.canceled);
  add("cancelable", state.cancelable);
  recordClockRead();
  add("timeStamp", state.timeStamp);
  const detail = detailOf.get(value);
  if (detail !== undefined) add("detail", detail.value);
  internal.addEventFields(value, add);
  return shownAs(pairs, false, false, isHiddenKey);
};
