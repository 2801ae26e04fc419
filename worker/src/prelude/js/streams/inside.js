// Streams for the other files of the prelude, which need none of the promises that the standard gives to user code.
// All of it is on `internal.streams`; a `stream` is what user code has, a ReadableStream.
//
// * `createByteStream({ pull, cancel, highWaterMark })` -> a stream of bytes. All three members must be there.
//   `pull(controller)` is called when somebody reads, or while fewer than `highWaterMark` bytes are waiting (0: only
//   for readers), and not again before the controller was told something: `enqueue(uint8array)`, whose buffer is the
//   stream's from then on, `close()` or `error(reason)`; at once or later. They do nothing once the stream has ended.
//   `cancel(reason)` is called when nobody wants the rest.
// * `isReadableStream(value)`, `isLocked(stream)`, `isDisturbed(stream)`: it was read or cancelled.
// * `errorStream(stream, reason)` fails it for its readers. Its source is not told.
// * `cancelUnlocked(stream, reason)` cancels a stream as its owner may, whether or not it has a reader.
// * `readAll(stream, take, done, failed)` locks the stream and reads it to its end: `take(uint8array)` for each chunk,
//   then `done()` or `failed(reason)`, once. A chunk that is no Uint8Array fails it, and so does a `take` that throws;
//   the stream is cancelled then. `done` may be called before `readAll` has returned. Both this and `openReader` throw
//   where the stream is locked.
// * `openReader(stream)` locks the stream and gives a reader for one chunk at a time: `read(take, done, failed)` calls
//   one of the three, `cancel(reason)` gives the rest up.
// * `streamOf(iterable)` -> the stream that `ReadableStream.from` makes.
// * `tee(stream)` -> a list of two streams with the same chunks.

const { ArrayBufferIsView, TypeError, TypedArrayPrototypeGetByteLength, TypedArrayPrototypeGetToStringTag } =
  internal.primordials;
const { streams } = internal;
const {
  ByteController, CLOSED, Readable, acquireReader, cancelStream, isObject, markHandled, readChunk, recordOf, shellOf,
} = streams;

/** A controller that a source of the prelude works with itself. It never waits for a microtask. */
class DirectController extends ByteController {
  // While the source is being asked; what it says at once is seen by the loop that asked it.
  isAsking = false;

  pullIfNeeded() {
    if (this.isAsking) return;
    this.isAsking = true;
    try {
      while (!this.isPulling && this.wantsMore()) {
        this.isPulling = true;
        this.source.pull(this);
      }
    } catch (error) {
      this.fail(error);
    } finally {
      this.isAsking = false;
    }
  }
  enqueue(bytes) {
    if (!this.isOpen()) return;
    this.isPulling = false;
    if (TypedArrayPrototypeGetByteLength(bytes) > 0) this.enqueueBytes(bytes);
    else this.pullIfNeeded();
  }
  close() {
    try {
      super.close();
    } catch {
      // It ends within an element of the reader's view, and has failed for the reader.
    }
    // A reader that has brought a buffer gets it back.
    if (this.stream.state === CLOSED && this.spaces.first !== undefined) this.respond(0);
  }
  error(reason) {
    this.fail(reason);
  }
}

streams.createByteStream = (source) => {
  const record = new Readable();
  const controller = new DirectController(record, source, source.highWaterMark);
  controller.pullIfNeeded();
  return shellOf(record);
};

const isBytes = (value) => ArrayBufferIsView(value) && TypedArrayPrototypeGetToStringTag(value) === "Uint8Array";

/** Reads chunk after chunk with one request, in a loop where they are there already. */
class ReadAll {
  next = undefined;
  reader;
  take;
  done;
  failed;
  isReading = false;
  hasRead = false;

  constructor(reader, take, done, failed) {
    this.reader = reader;
    this.take = take;
    this.done = done;
    this.failed = failed;
  }
  run() {
    this.isReading = true;
    do {
      this.hasRead = false;
      readChunk(this.reader, this);
    } while (this.hasRead);
    this.isReading = false;
  }
  chunk(value) {
    try {
      if (!isBytes(value)) throw new TypeError("A chunk of the stream is not a Uint8Array");
      const { take } = this;
      take(value);
    } catch (error) {
      markHandled(cancelStream(this.reader.stream, error));
      this.fail(error);
      return;
    }
    if (this.isReading) this.hasRead = true;
    else this.run();
  }
  close() {
    const { done } = this;
    done();
  }
  fail(reason) {
    const { failed } = this;
    failed(reason);
  }
}

class OneChunk {
  next = undefined;
  chunk;
  close;
  fail;
  constructor(take, done, failed) {
    this.chunk = take;
    this.close = done;
    this.fail = failed;
  }
}

class OpenReader {
  #reader;
  constructor(reader) {
    this.#reader = reader;
  }
  read(take, done, failed) {
    readChunk(this.#reader, new OneChunk(take, done, failed));
  }
  cancel(reason) {
    markHandled(cancelStream(this.#reader.stream, reason));
  }
}

streams.isReadableStream = (value) => isObject(value) && recordOf(value) !== undefined;
streams.isLocked = (stream) => recordOf(stream).reader !== undefined;
streams.isDisturbed = (stream) => recordOf(stream).isDisturbed;
streams.stateOf = (value) => (isObject(value) ? recordOf(value)?.state : undefined);
/** Calls `tell` with the error, if there is one. It must run no user code. */
streams.whenEnded = (stream, tell) => {
  const record = recordOf(stream);
  if (record.state !== streams.READABLE) return tell(record.error);
  const before = record.ended;
  record.ended = () => {
    before?.();
    tell(record.error);
  };
};
streams.errorStream = (stream, reason) => recordOf(stream).controller.fail(reason);
streams.cancelUnlocked = (stream, reason) => {
  markHandled(cancelStream(recordOf(stream), reason));
};
streams.readAll = (stream, take, done, failed) => {
  new ReadAll(acquireReader(recordOf(stream)), take, done, failed).run();
};
streams.openReader = (stream) => new OpenReader(acquireReader(recordOf(stream)));
streams.streamOf = (iterable, convert) => shellOf(streams.streamFrom(iterable, convert));
streams.tee = (stream) => {
  const branches = streams.teeStream(recordOf(stream), true);
  branches[0] = shellOf(branches[0]);
  branches[1] = shellOf(branches[1]);
  return branches;
};
