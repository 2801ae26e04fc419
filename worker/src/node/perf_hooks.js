// node:perf_hooks: marks and measures beside the clock of the web.

const { codes: { ERR_INVALID_ARG_VALUE }, unavailable } = require("internal:errors");
const { validateFunction, validateInteger, validateObject } = require("internal:validators");

const clock = globalThis.performance;

class PerformanceEntry {
  constructor(name, entryType, startTime, duration, detail) {
    Object.assign(this, { name, entryType, startTime, duration, detail });
  }
  toJSON() {
    return { ...this };
  }
}
class PerformanceMark extends PerformanceEntry {
  constructor(name, { detail = null, startTime = clock.now() } = {}) {
    super(`${name}`, "mark", startTime, 0, detail);
  }
}
class PerformanceMeasure extends PerformanceEntry {}

/** @type {PerformanceEntry[]} */
let entries = [];
const { observers } = require("internal:deno/replaced/perf_hooks");

const add = (entry) => {
  // The others are for observers alone: they would pile up in a session.
  if (entry.entryType === "mark" || entry.entryType === "measure") entries.push(entry);
  for (const observer of observers) observer._tell(entry);
  return entry;
};

const timeOf = (mark, otherwise) => {
  if (mark === undefined) return otherwise;
  if (typeof mark === "number") return mark;
  const found = entries.findLast(({ entryType, name }) => entryType === "mark" && name === `${mark}`);
  if (found === undefined) {
    throw new DOMException(`The "${mark}" performance mark has not been set`, "SyntaxError");
  }
  return found.startTime;
};

const byStart = (list) => list.toSorted((one, other) => one.startTime - other.startTime);
const remove = (type, name) => {
  entries = entries.filter((entry) => entry.entryType !== type || (name !== undefined && entry.name !== `${name}`));
};

class PerformanceObserverEntryList {
  #entries;
  constructor(list) {
    this.#entries = byStart(list);
  }
  getEntries() {
    return [...this.#entries];
  }
  getEntriesByName(name, type) {
    return this.#entries.filter((entry) => entry.name === name && (type === undefined || entry.entryType === type));
  }
  getEntriesByType(type) {
    return this.#entries.filter((entry) => entry.entryType === type);
  }
}

class PerformanceObserver {
  static supportedEntryTypes = Object.freeze(["function", "http", "mark", "measure", "resource"]);
  #callback;
  #types = new Set();
  #waiting = [];

  constructor(callback) {
    validateFunction(callback, "callback");
    this.#callback = callback;
  }
  observe(options = {}) {
    validateObject(options, "options");
    const { buffered, entryTypes, type } = options;
    if (entryTypes === undefined && type === undefined) throw new ERR_INVALID_ARG_VALUE("options", options);
    for (const one of entryTypes ?? [type]) this.#types.add(one);
    observers.add(this);
    if (buffered) for (const entry of entries) this._tell(entry);
  }
  disconnect() {
    observers.delete(this);
    this.#waiting = [];
  }
  takeRecords() {
    return this.#waiting.splice(0);
  }
  _observes(type) {
    return this.#types.has(type);
  }
  _tell(entry) {
    if (!this.#types.has(entry.entryType)) return;
    this.#waiting.push(entry);
    if (this.#waiting.length > 1) return;
    require("timers").setImmediate(() => {
      const list = this.takeRecords();
      if (list.length > 0) this.#callback(new PerformanceObserverEntryList(list), this);
    });
  }
}

/** The values that were recorded, by their sizes. */
class Histogram {
  #values = [];
  record(value) {
    validateInteger(value, "val", 1);
    this.#values.push(value);
  }
  recordDelta() {
    throw unavailable("histogram.recordDelta", "use record");
  }
  reset() {
    this.#values = [];
  }
  get #sorted() {
    return this.#values.sort((one, other) => one - other);
  }
  get count() {
    return this.#values.length;
  }
  get exceeds() {
    return 0;
  }
  get min() {
    return this.#sorted[0] ?? 9223372036854776000;
  }
  get max() {
    return this.#sorted.at(-1) ?? 0;
  }
  get mean() {
    return this.#values.reduce((sum, value) => sum + value, 0) / this.count;
  }
  get stddev() {
    const { mean } = this;
    return Math.sqrt(this.#values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / this.count);
  }
  percentile(percent) {
    return this.#sorted[Math.max(Math.ceil((percent / 100) * this.count) - 1, 0)] ?? 0;
  }
}

const members = {
  mark: (name, options) => add(new PerformanceMark(name, options)),
  measure(name, startOrOptions, end) {
    const options = typeof startOrOptions === "object" ? startOrOptions ?? {} : { start: startOrOptions, end };
    const to = timeOf(
      options.end, options.duration === undefined ? clock.now() : timeOf(options.start, 0) + options.duration,
    );
    const from = options.start === undefined && options.duration !== undefined
      ? to - options.duration
      : timeOf(options.start, 0);
    return add(new PerformanceMeasure(`${name}`, "measure", from, to - from, options.detail ?? null));
  },
  markResourceTiming: ({ startTime, endTime }, url) =>
    add(new PerformanceEntry(`${url}`, "resource", startTime, endTime - startTime)),
  clearMarks: (name) => remove("mark", name),
  clearMeasures: (name) => remove("measure", name),
  getEntries: () => byStart(entries),
  getEntriesByName: (name, type) => new PerformanceObserverEntryList(entries).getEntriesByName(name, type),
  getEntriesByType: (type) => new PerformanceObserverEntryList(entries).getEntriesByType(type),
  eventLoopUtilization: () => ({ idle: 0, active: 0, utilization: 0 }),
  /** Each call becomes an entry of the type "function". */
  timerify(callback) {
    validateFunction(callback, "fn");
    return function timerified(...args) {
      const start = clock.now();
      const result = new.target ? Reflect.construct(callback, args, new.target) : Reflect.apply(callback, this, args);
      add(new PerformanceEntry(callback.name, "function", start, clock.now() - start, args));
      return result;
    };
  },
  now: () => clock.now(),
  toJSON: () => ({ timeOrigin: clock.timeOrigin }),
};
const performance = Object.defineProperties(Object.create(clock), Object.getOwnPropertyDescriptors(members));
Object.defineProperty(performance, "timeOrigin", { get: () => clock.timeOrigin, enumerable: true });

function createHistogram() {
  return new Histogram();
}

module.exports = {
  Performance: clock.constructor, PerformanceEntry, PerformanceMark, PerformanceMeasure, PerformanceObserver,
  PerformanceObserverEntryList, createHistogram, performance,
  ...require("internal:missing")("perf_hooks", "PerformanceResourceTiming monitorEventLoopDelay"),
  constants: {},
};
