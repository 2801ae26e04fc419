// Adds the symbol-keyed members through which Node's modules work with web classes. None of them gives access to a
// record of the prelude. The symbols are registered, so loading this module again replaces the members.

const { hookOf, listenersOf, streams } = internal;

const eventTargetData = Symbol.for("nodejs.event_target.data");
const addAbortAlgorithm = Symbol.for("nodejs.abort_signal.add");
const removeAbortAlgorithm = Symbol.for("nodejs.abort_signal.remove");
const customInspect = Symbol.for("nodejs.util.inspect.custom");

/** The classes whose state is in private fields, where `util.inspect` cannot see it. */
const INSPECTED_CLASSES = [
  "AbortController", "Blob", "ByteLengthQueuingStrategy", "CompressionStream", "CountQueuingStrategy", "CryptoKey",
  "DecompressionStream", "Event", "EventTarget", "FormData", "Headers", "ReadableStream", "ReadableStreamBYOBReader",
  "ReadableStreamDefaultReader", "Request", "Response", "TextDecoder", "TextDecoderStream", "TextEncoder",
  "TextEncoderStream", "TransformStream", "URL", "URLPattern", "URLSearchParams", "WritableStream",
  "WritableStreamDefaultWriter",
];
const searchParamsIterator = { prototype: Object.getPrototypeOf(new URLSearchParams().keys()) };

/**
 * Copies methods and getters to a class as non-enumerable members.
 * @param {{ prototype: object }} target
 * @param {object & ThisType<any>} members
 */
function extend({ prototype }, members) {
  for (const key of Reflect.ownKeys(members)) {
    Reflect.defineProperty(prototype, key, { ...Reflect.getOwnPropertyDescriptor(members, key), enumerable: false });
  }
}

/**
 * Formats a web object with the fields that `console.log` shows for it.
 * @param {object} object
 * @param {number | null} depth
 * @param {Record<string, any>} options
 * @param {(value: unknown, options: object) => string} inspect
 */
function inspectWebObject(object, depth, options, inspect) {
  if (typeof object !== "object" || object === null) throw internal.primordials.invalidThis("object");
  const shown = hookOf(object);
  if (shown?.pairs === undefined) return object;
  const isIterator = Reflect.getPrototypeOf(object) === searchParamsIterator.prototype;
  const name = isIterator ? "URLSearchParams Iterator" : object.constructor?.name ?? "Object";
  if (depth !== null && depth < 0) return options.stylize(`[${shown.isMap ? "Object" : name}]`, "special");
  const { pairs } = shown;
  if (!shown.isMap && !isIterator) {
    /** @type {Record<string, unknown>} */
    const fields = {};
    for (let i = 0; i < pairs.length; i += 2) fields[pairs[i]] = pairs[i + 1];
    return `${name} ${inspect({ ...fields, ...object }, { ...options, depth })}`;
  }
  // Keys may repeat, so a Map cannot hold the entries.
  const nested = { ...options, depth: depth === null ? null : depth - 1 };
  const entries = [];
  for (let i = 0; i < pairs.length; i += 2) {
    const value = inspect(pairs[i + 1], nested);
    entries.push(isIterator ? value : `${inspect(pairs[i], nested)} => ${value}`);
  }
  if (entries.length === 0 && !isIterator) return `${name} {}`;
  const line = entries.join(", ");
  if (line.length <= options.breakLength && !line.includes("\n")) return `${name} { ${line} }`;
  return `${name} {\n  ${entries.join(",\n").replaceAll("\n", "\n  ")} }`;
}

/** @type {ThisType<object> & Record<symbol, (depth: number | null, options: object, inspect: any) => unknown>} */
const inspectMembers = {
  [customInspect](depth, options, inspect) {
    return inspectWebObject(this, depth, options, inspect);
  },
};
for (const name of INSPECTED_CLASSES) extend(/** @type {any} */ (globalThis)[name], inspectMembers);
extend(searchParamsIterator, inspectMembers);

extend(EventTarget, {
  /** A copy of the listeners by event type, for `events.getEventListeners`. */
  get [eventTargetData]() {
    /** @type {Record<string, { callback: unknown }[]>} */
    const listeners = Object.create(null);
    const entries = listenersOf(this).all();
    for (let i = 0; i < entries.length; i++) {
      const { type, callback } = entries[i];
      listeners[type] ??= [];
      listeners[type].push({ callback });
    }
    return { listeners };
  },
});

extend(AbortSignal, {
  [addAbortAlgorithm](/** @type {() => void} */ algorithm) {
    // Algorithms run in the middle of an abort, where the prelude expects no user code.
    internal.addAbortAlgorithm(this, algorithm, () => queueMicrotask(algorithm));
  },
  [removeAbortAlgorithm](/** @type {() => void} */ algorithm) {
    internal.removeAbortAlgorithm(this, algorithm);
  },
});

/**
 * Adds what `stream.finished`, `stream.addAbortSignal` and `stream.isErrored` need to a class of web streams.
 * @param {{ prototype: object }} target
 * @param {(stream: object) => any} recordOf returns the prelude's record of a stream
 * @param {"readable" | "writable"} openState
 */
function extendStream(target, recordOf, openState) {
  extend(target, {
    get [Symbol.for("nodejs.stream.errored")]() {
      return recordOf(this)?.state === "errored";
    },
    get [Symbol.for(`nodejs.stream.${openState}`)]() {
      return recordOf(this)?.state === openState;
    },
    get [Symbol.for("nodejs.webstream.isClosedPromise")]() {
      const record = recordOf(this);
      return record && { promise: whenEnded(record) };
    },
    [Symbol.for("nodejs.webstream.controllerErrorFunction")](/** @type {unknown} */ reason) {
      recordOf(this).controller.fail(reason);
    },
  });
}

/**
 * Returns a promise that settles when a stream closes or fails.
 * @param {{ state: string, error: unknown, ended: (() => void) | undefined }} record
 */
function whenEnded(record) {
  const promise = new Promise((resolve, reject) => {
    const settle = () => (record.state === "errored" ? reject(record.error) : resolve(undefined));
    if (record.state === "closed" || record.state === "errored") return settle();
    const previous = record.ended;
    record.ended = () => {
      previous?.();
      settle();
    };
  });
  // Reading the property must not cause an unhandled rejection.
  promise.catch(() => {});
  return promise;
}

extendStream(ReadableStream, streams.recordOf, "readable");
extendStream(WritableStream, streams.writableRecordOf, "writable");
extend(ReadableStream, {
  get [Symbol.for("nodejs.stream.disturbed")]() {
    return streams.recordOf(this) && streams.isDisturbed(this);
  },
});

module.exports = { addAbortAlgorithm, eventTargetData, removeAbortAlgorithm };
