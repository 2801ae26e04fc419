// The listeners of one EventTarget. Adding or removing one takes constant time, because a batch of 100,000 tasks may
// share one AbortSignal.

const {
  Map, MapIteratorPrototypeNext, MapPrototypeDelete, MapPrototypeGet, MapPrototypeGetSize, MapPrototypeSet,
  MapPrototypeValues, list, uncurryThis,
} = internal.primordials;
const weakMapGet = uncurryThis(WeakMap.prototype.get);
const weakMapSet = uncurryThis(WeakMap.prototype.set);

/** A callback can listen once in each phase, so it has a second key for capturing. @type {WeakMap<object, object>} */
const captureKeys = new WeakMap();

/** @param {object} callback @param {boolean} capture @returns {object} */
const keyOf = (callback, capture) => {
  if (!capture) return callback;
  if (weakMapGet(captureKeys, callback) === undefined) weakMapSet(captureKeys, callback, list());
  return weakMapGet(captureKeys, callback);
};

/** @param {Map<object, Prelude.ListenerEntry>} entries @param {Prelude.ListenerEntry[]} copy */
const copyEntries = (entries, copy) => {
  const values = MapPrototypeValues(entries);
  for (let step = MapIteratorPrototypeNext(values); !step.done; step = MapIteratorPrototypeNext(values)) {
    copy[copy.length] = step.value;
  }
};

class Listeners {
  /** Most targets never get a listener. @type {Map<string, Map<object, Prelude.ListenerEntry>> | undefined} */
  #byType = undefined;

  /** @param {string} type @returns {Map<object, Prelude.ListenerEntry> | undefined} */
  #entries(type) {
    return this.#byType === undefined ? undefined : MapPrototypeGet(this.#byType, type);
  }

  /** @returns {boolean} */
  isEmpty() {
    return this.#byType === undefined || MapPrototypeGetSize(this.#byType) === 0;
  }

  /** @param {string} type @returns {number} */
  count(type) {
    const entries = this.#entries(type);
    return entries === undefined ? 0 : MapPrototypeGetSize(entries);
  }

  /** @param {string} type @param {object} callback @param {boolean} capture @returns {Prelude.ListenerEntry | undefined} */
  find(type, callback, capture) {
    const entries = this.#entries(type);
    return entries === undefined ? undefined : MapPrototypeGet(entries, keyOf(callback, capture));
  }

  /** Appends a listener that `find` does not know. @param {Prelude.ListenerEntry} entry */
  add(entry) {
    const entries = this.#entries(entry.type) ?? new Map();
    MapPrototypeSet(entries, keyOf(entry.callback, entry.capture), entry);
    this.#byType ??= new Map();
    MapPrototypeSet(this.#byType, entry.type, entries);
  }

  /** @param {Prelude.ListenerEntry} entry */
  remove({ callback, capture, type }) {
    const entries = this.#entries(type);
    if (this.#byType === undefined || entries === undefined) return;
    MapPrototypeDelete(entries, keyOf(callback, capture));
    if (MapPrototypeGetSize(entries) === 0) MapPrototypeDelete(this.#byType, type);
  }

  /** A copy of one type's listeners, oldest first. @param {string} type @returns {Prelude.ListenerEntry[]} */
  ofType(type) {
    const copy = list();
    const entries = this.#entries(type);
    if (entries !== undefined) copyEntries(entries, copy);
    return copy;
  }

  /** A copy of all listeners. @returns {Prelude.ListenerEntry[]} */
  all() {
    const copy = list();
    if (this.#byType === undefined) return copy;
    const types = MapPrototypeValues(this.#byType);
    for (let step = MapIteratorPrototypeNext(types); !step.done; step = MapIteratorPrototypeNext(types)) {
      copyEntries(step.value, copy);
    }
    return copy;
  }
}

internal.createListeners = () => new Listeners();
