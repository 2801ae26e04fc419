// AbortController and AbortSignal.

const {
  Map, MapIteratorPrototypeNext, MapPrototypeDelete, MapPrototypeGetSize, MapPrototypeSet, MapPrototypeValues,
  Number, ReflectApply, ReflectConstruct, Set, SetPrototypeAdd, SetPrototypeDelete,
  Stamp, SymbolIterator, TypeError, WeakRef, WeakRefPrototypeDeref, defineGlobal, iterate, list,
  requireArguments, webidlInterface,
} = internal.primordials;
const {
  EventTarget, addBackgroundTimer, domException, fire, inspectHooks, listenersOf, platformObjects,
  shownAs,
} = internal;

const TIMEOUT_MS_MAX = Number.MAX_SAFE_INTEGER;

// What a signal is besides an EventTarget.
class State extends Stamp {
  #aborted = false;
  #reason = undefined;
  #onabort = null;
  #onabortEntry = undefined;
  // A map from owners to the functions that run on abort, oldest first. `undefined` while there are none.
  #algorithms = undefined;
  // The signals that a dependent one (AbortSignal.any) follows; it is followed by weak references,
  // for a signal that lives long may have many followers that nobody knows any more.
  #sources = list();
  #followers = list();
  #followersSwept = 16;
  // Followers with listeners: these must live on, for their listeners will be called.
  #heldFollowers = undefined;

  static create() {
    const signal = ReflectConstruct(EventTarget, list(), AbortSignal);
    new State(signal);
    return signal;
  }
  static has(value) {
    return value !== null && (typeof value === "object" || typeof value === "function") &&
      #aborted in value;
  }
  static check(value) {
    if (!State.has(value)) throw new TypeError("Illegal invocation");
  }
  static isAborted(signal) {
    return signal.#aborted;
  }
  static reasonOf(signal) {
    return signal.#reason;
  }
  static onabortOf(signal) {
    return signal.#onabort;
  }
  static setOnabort(signal, value) {
    const isCallable = value !== null && (typeof value === "object" || typeof value === "function");
    signal.#onabort = isCallable ? value : null;
    if (isCallable && signal.#onabortEntry === undefined) {
      const listeners = listenersOf(signal);
      // One listener, placed when the attribute is first set, that calls what is set by then.
      const entry = {
        type: "abort", capture: false, once: false, passive: false, signal: undefined,
        listeners, removed: false, onRemoved: undefined,
        callback: function (event) {
          const handler = signal.#onabort;
          if (typeof handler === "function") {
            ReflectApply(handler, signal, [event]);
          }
        },
      };
      signal.#onabortEntry = entry;
      listeners.add(entry);
    } else if (!isCallable && signal.#onabortEntry !== undefined) {
      const entry = signal.#onabortEntry;
      signal.#onabortEntry = undefined;
      entry.removed = true;
      entry.listeners.remove(entry);
    }
    State.holdWhileHeard(signal);
  }

  static addAlgorithm(signal, owner, run) {
    if (signal.#aborted) return;
    MapPrototypeSet((signal.#algorithms ??= new Map()), owner, run);
    State.holdWhileHeard(signal);
  }
  static removeAlgorithm(signal, owner) {
    const algorithms = signal.#algorithms;
    if (algorithms === undefined) return;
    MapPrototypeDelete(algorithms, owner);
    if (MapPrototypeGetSize(algorithms) === 0) signal.#algorithms = undefined;
    State.holdWhileHeard(signal);
  }

  // A dependent signal that somebody listens to lives as long as its sources.
  static holdWhileHeard(signal) {
    const sources = signal.#sources;
    if (sources.length === 0) return;
    const heard = !listenersOf(signal).isEmpty() || signal.#algorithms !== undefined;
    for (let i = 0; i < sources.length; i++) {
      const source = sources[i];
      if (heard) {
        source.#heldFollowers ??= new Set();
        SetPrototypeAdd(source.#heldFollowers, signal);
      } else if (source.#heldFollowers !== undefined) {
        SetPrototypeDelete(source.#heldFollowers, signal);
      }
    }
  }

  static follow(signal, source) {
    const sources = signal.#sources;
    const followers = source.#followers;
    // A signal follows all its sources at once, so it is the newest follower of one that is listed twice.
    if (followers.length > 0 && WeakRefPrototypeDeref(followers[followers.length - 1]) === signal) return;
    sources[sources.length] = source;
    followers[followers.length] = new WeakRef(signal);
    if (followers.length < 2 * source.#followersSwept) return;
    let at = 0;
    for (let i = 0; i < followers.length; i++) {
      if (WeakRefPrototypeDeref(followers[i]) !== undefined) followers[at++] = followers[i];
    }
    followers.length = at;
    source.#followersSwept = at < 16 ? 16 : at;
  }
  static sourcesOf(signal) {
    return signal.#sources;
  }

  static abort(signal, reason) {
    if (signal.#aborted) return;
    State.mark(signal, reason);
    // All are marked before any code of the user runs.
    const followers = signal.#followers;
    signal.#followers = list();
    signal.#heldFollowers = undefined;
    const marked = list();
    for (let i = 0; i < followers.length; i++) {
      const follower = WeakRefPrototypeDeref(followers[i]);
      if (follower === undefined || follower.#aborted) continue;
      State.mark(follower, signal.#reason);
      marked[marked.length] = follower;
    }
    State.announce(signal);
    for (let i = 0; i < marked.length; i++) State.announce(marked[i]);
  }
  static mark(signal, reason) {
    signal.#aborted = true;
    signal.#reason =
      reason === undefined ? domException("This operation was aborted", "AbortError") : reason;
    const sources = signal.#sources;
    signal.#sources = list();
    for (let i = 0; i < sources.length; i++) {
      const held = sources[i].#heldFollowers;
      if (held !== undefined) SetPrototypeDelete(held, signal);
    }
  }
  static announce(signal) {
    const algorithms = signal.#algorithms;
    signal.#algorithms = undefined;
    if (algorithms !== undefined) {
      const runs = MapPrototypeValues(algorithms);
      for (let step = MapIteratorPrototypeNext(runs); !step.done; step = MapIteratorPrototypeNext(runs)) step.value();
    }
    fire(signal, "abort");
  }
}

class AbortSignal extends EventTarget {
  constructor() {
    throw new TypeError("Illegal constructor");
  }
  static abort(reason = undefined) {
    const signal = State.create();
    State.mark(signal, reason);
    return signal;
  }
  static timeout(milliseconds) {
    requireArguments(arguments.length, 1, "AbortSignal.timeout");
    const ms = +milliseconds;
    if (!(ms >= 0) || ms > TIMEOUT_MS_MAX) {
      throw new TypeError("AbortSignal.timeout: the milliseconds are out of range");
    }
    const signal = State.create();
    addBackgroundTimer(() => {
      State.abort(signal, domException("The operation was aborted due to timeout", "TimeoutError"));
    }, ms);
    return signal;
  }
  static any(signals) {
    requireArguments(arguments.length, 1, "AbortSignal.any");
    const method = signals === null || signals === undefined ? undefined : signals[SymbolIterator];
    if (typeof method !== "function") {
      throw new TypeError("AbortSignal.any: the argument must be iterable");
    }
    const given = list();
    iterate(signals, method, (signal) => {
      if (!State.has(signal)) throw new TypeError("AbortSignal.any: every value must be an AbortSignal");
      given[given.length] = signal;
    });
    const result = State.create();
    for (let i = 0; i < given.length; i++) {
      if (State.isAborted(given[i])) {
        State.mark(result, State.reasonOf(given[i]));
        return result;
      }
    }
    for (let i = 0; i < given.length; i++) {
      const sources = State.sourcesOf(given[i]);
      if (sources.length === 0) State.follow(result, given[i]);
      for (let j = 0; j < sources.length; j++) State.follow(result, sources[j]);
    }
    return result;
  }
  get aborted() {
    State.check(this);
    return State.isAborted(this);
  }
  get reason() {
    State.check(this);
    return State.reasonOf(this);
  }
  throwIfAborted() {
    State.check(this);
    if (State.isAborted(this)) throw State.reasonOf(this);
  }
  get onabort() {
    State.check(this);
    return State.onabortOf(this);
  }
  set onabort(value) {
    State.check(this);
    State.setOnabort(this, value);
  }
}

class AbortController {
  #signal = State.create();
  get signal() {
    return this.#signal;
  }
  abort(reason = undefined) {
    State.abort(this.#signal, reason);
  }
  static signalOf(value) {
    return #signal in value ? value.#signal : undefined;
  }
}
const { signalOf } = AbortController;
delete AbortController.signalOf;

webidlInterface(AbortSignal);
webidlInterface(AbortController);
defineGlobal("AbortController", AbortController);
defineGlobal("AbortSignal", AbortSignal);

platformObjects[platformObjects.length] = (value) => signalOf(value) !== undefined;
internal.isAbortSignal = State.has;
internal.isAborted = State.isAborted;
internal.addAbortAlgorithm = State.addAlgorithm;
internal.removeAbortAlgorithm = State.removeAlgorithm;
internal.abortListenersChanged = State.holdWhileHeard;

inspectHooks[inspectHooks.length] = (value) => {
  const pairs = list();
  if (State.has(value)) {
    pairs[0] = "aborted";
    pairs[1] = State.isAborted(value);
  } else {
    const signal = signalOf(value);
    if (signal === undefined) {
      // A plain EventTarget has nothing to show; a class of the user shows its own fields.
      return undefined;
    }
    pairs[0] = "signal";
    pairs[1] = signal;
  }
  return shownAs(pairs);
};
