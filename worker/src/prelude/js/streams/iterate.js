// Streams and iterators: `for await` over a stream, and `ReadableStream.from`.

const {
  ObjectCreate, PromisePrototypeThen, PromiseReject, PromiseResolve, ReflectApply, ReflectDefineProperty,
  ReflectGetPrototypeOf, Stamp, SymbolAsyncIterator, SymbolIterator, SymbolToStringTag, TypeError, define,
} = internal.primordials;
const { platformObjects, streams } = internal;
const {
  Answer, DefaultController, Readable, acquireReader, cancelStream, illegal, isObject, promiseOf,
  promiseOfUndefined, readChunk, releaseReader,
} = streams;

const AsyncIteratorPrototype = ReflectGetPrototypeOf(ReflectGetPrototypeOf(async function* () {}).prototype);

const ended = (value) => ({ value, done: true });
/** Comes in place of a chunk when there is none. */
const END = { __proto__: null };

/** Who called `next`: gets the chunk, of which the iteration makes a result. */
class Step extends Answer {
  next = undefined;
  iteration;
  constructor(iteration) {
    super();
    this.iteration = iteration;
  }
  chunk(value) {
    this.resolve(value);
  }
  close() {
    this.iteration.finish();
    this.resolve(END);
  }
  fail(reason) {
    this.iteration.finish();
    this.reject(reason);
  }
}

class Iteration {
  reader;
  preventCancel;
  isFinished = false;
  // The promise of the last call, as long as it is pending. Calls wait for each other.
  ongoing = undefined;
  waiting = 0;

  constructor(reader, preventCancel) {
    this.reader = reader;
    this.preventCancel = preventCancel;
  }
  finish() {
    this.isFinished = true;
    releaseReader(this.reader);
  }
  settled() {
    if (this.waiting === 0) this.ongoing = undefined;
  }

  given = (value) => {
    this.settled();
    return value === END ? ended(undefined) : { value, done: false };
  };
  failed = (reason) => {
    this.settled();
    throw reason;
  };
  read() {
    if (this.isFinished) return PromiseResolve(ended(undefined));
    const step = new Step(this);
    readChunk(this.reader, step);
    return PromisePrototypeThen(step.get(), this.given, this.failed);
  }
  end(value) {
    if (this.isFinished) return PromiseResolve(ended(value));
    this.isFinished = true;
    const outcome = this.preventCancel ? undefined : cancelStream(this.reader.stream, value);
    releaseReader(this.reader);
    return PromisePrototypeThen(promiseOfUndefined(outcome), () => ended(value));
  }
  /** Does it when what was asked for before is done. */
  later(action) {
    this.waiting++;
    const next = () => {
      this.waiting--;
      return action();
    };
    return PromisePrototypeThen(this.ongoing, next, next);
  }
}

class Slot extends Stamp {
  #iteration;
  constructor(object, iteration) {
    super(object);
    this.#iteration = iteration;
  }
  static get(value) {
    return isObject(value) && #iteration in value ? value.#iteration : undefined;
  }
}
const iterationOf = Slot.get;

const prototype = ObjectCreate(AsyncIteratorPrototype);
const methods = {
  next() {
    const iteration = iterationOf(this);
    if (iteration === undefined) return PromiseReject(illegal());
    const isBusy = iteration.ongoing !== undefined;
    iteration.ongoing = isBusy ? iteration.later(() => iteration.read()) : iteration.read();
    return iteration.ongoing;
  },
  return(value) {
    const iteration = iterationOf(this);
    if (iteration === undefined) return PromiseReject(illegal());
    const isBusy = iteration.ongoing !== undefined;
    iteration.ongoing = isBusy ? iteration.later(() => iteration.end(value)) : iteration.end(value);
    return iteration.ongoing;
  },
};
define(prototype, "next", methods.next, true);
define(prototype, "return", methods.return, true);
ReflectDefineProperty(prototype, SymbolToStringTag, {
  __proto__: null, value: "ReadableStream AsyncIterator", writable: false, enumerable: false, configurable: true,
});
platformObjects[platformObjects.length] = (value) => iterationOf(value) !== undefined;

streams.iterateStream = (record, preventCancel) => {
  const iterator = ObjectCreate(prototype);
  new Slot(iterator, new Iteration(acquireReader(record), preventCancel));
  return iterator;
};

const requireResult = (result) => {
  if (!isObject(result)) throw new TypeError("ReadableStream.from: the iterator's result is not an object");
  return result;
};

/** An iterator of either kind; one that is not asynchronous may give promises, which are waited for. */
const openIterator = (iterable) => {
  if (iterable === undefined || iterable === null) {
    throw new TypeError("ReadableStream.from: the argument must be iterable");
  }
  const method = iterable[SymbolAsyncIterator];
  const isAsync = method !== undefined && method !== null;
  const open = isAsync ? method : iterable[SymbolIterator];
  if (typeof open !== "function") throw new TypeError("ReadableStream.from: the argument must be iterable");
  const iterator = ReflectApply(open, iterable, []);
  if (!isObject(iterator)) throw new TypeError("ReadableStream.from: the iterator is not an object");
  return { iterator, isAsync, next: iterator.next };
};

streams.streamFrom = (iterable, convert = (chunk) => chunk) => {
  const { isAsync, iterator, next } = openIterator(iterable);
  const record = new Readable();
  const give = (result) => {
    const { done } = requireResult(result);
    if (done) record.controller.close();
    else if (isAsync) record.controller.enqueue(convert(result.value));
    else return PromisePrototypeThen(promiseOf(result.value), (value) => record.controller.enqueue(convert(value)));
    return undefined;
  };
  const source = {
    pull: () => {
      const result = ReflectApply(next, iterator, []);
      return isAsync ? PromisePrototypeThen(promiseOf(result), give) : give(result);
    },
    cancel: (reason) => {
      const end = iterator.return;
      if (end === undefined || end === null) return undefined;
      const result = ReflectApply(end, iterator, [reason]);
      if (!isAsync) {
        requireResult(result);
        return undefined;
      }
      return PromisePrototypeThen(promiseOf(result), requireResult);
    },
  };
  new DefaultController(record, source, 0, undefined).start(undefined);
  return record;
};
