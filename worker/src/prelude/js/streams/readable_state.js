// The record of a ReadableStream and that of a reader, and what happens to both together.

const { PromiseReject, PromiseResolve, TypeError } = internal.primordials;
const { streams } = internal;
const { Queue, markHandled, newDeferred, promiseOfUndefined } = streams;

const READABLE = "readable";
const CLOSED = "closed";
const ERRORED = "errored";

class Readable {
  state = READABLE;
  error = undefined;
  isDisturbed = false;
  /** @type {Reader | undefined} */
  reader = undefined;
  controller = undefined;
  // What user code knows of it.
  shell = undefined;
  // Called when it is closed or has failed, for `finished` of node:stream.
  ended = undefined;
}

/**
 * Who waits for a chunk. One of the functions is called, once.
 * @typedef {object} Request
 * @property {(value: any) => void} chunk
 * @property {(view?: ArrayBufferView) => void} close gets a view without bytes where the reader had brought one
 * @property {(reason: any) => void} fail
 * @property {Request | undefined} next
 */

class Reader {
  stream;
  isByob;
  requests = new Queue();
  requestCount = 0;
  // The promise `closed`, from when somebody asks for it.
  closed = undefined;

  constructor(stream, isByob) {
    this.stream = stream;
    this.isByob = isByob;
    stream.reader = this;
  }
  /** @param {Request} request */
  push(request) {
    this.requests.push(request);
    this.requestCount++;
  }
  shift() {
    this.requestCount--;
    return this.requests.shift();
  }
}

const releasedError = () => new TypeError("The reader was released from its stream");

const closedOf = (reader) => {
  if (reader.closed === undefined) {
    const closed = newDeferred();
    markHandled(closed.promise);
    const { stream } = reader;
    if (stream === undefined) closed.reject(releasedError());
    else if (stream.state === CLOSED) closed.resolve(undefined);
    else if (stream.state === ERRORED) closed.reject(stream.error);
    reader.closed = closed;
  }
  return reader.closed.promise;
};

const acquireReader = (stream, isByob = false) => {
  if (stream.reader !== undefined) throw new TypeError("The ReadableStream is locked to a reader already");
  if (isByob && !stream.controller.hasBytes) {
    throw new TypeError("Only a stream whose source is of the type \"bytes\" can be read into buffers");
  }
  return new Reader(stream, isByob);
};

const failRequests = (reader, reason) => {
  while (reader.requestCount > 0) reader.shift().fail(reason);
};

const releaseReader = (reader) => {
  const { closed, stream } = reader;
  if (closed !== undefined) {
    if (stream.state === READABLE) {
      closed.reject(releasedError());
    } else {
      // The next to ask gets a promise of its own, which is rejected.
      reader.closed = undefined;
    }
  }
  stream.controller.release();
  stream.reader = undefined;
  reader.stream = undefined;
  if (reader.requestCount > 0) failRequests(reader, releasedError());
};

const closeStream = (stream) => {
  stream.state = CLOSED;
  stream.ended?.();
  const { reader } = stream;
  if (reader === undefined) return;
  if (reader.closed !== undefined) reader.closed.resolve(undefined);
  if (reader.isByob) return;
  while (reader.requestCount > 0) reader.shift().close(undefined);
};

const failStream = (stream, reason) => {
  stream.state = ERRORED;
  stream.error = reason;
  stream.ended?.();
  const { reader } = stream;
  if (reader === undefined) return;
  if (reader.closed !== undefined) reader.closed.reject(reason);
  failRequests(reader, reason);
};

/** Gives a promise, as the method `cancel` does. */
const cancelStream = (stream, reason) => {
  stream.isDisturbed = true;
  if (stream.state === CLOSED) return PromiseResolve(undefined);
  if (stream.state === ERRORED) return PromiseReject(stream.error);
  closeStream(stream);
  const { reader } = stream;
  if (reader !== undefined && reader.isByob) {
    while (reader.requestCount > 0) reader.shift().close(undefined);
  }
  return promiseOfUndefined(stream.controller.cancel(reason));
};

/** Reads one chunk, by a reader that brings no view. @param {Reader} reader @param {Request} request */
const readChunk = (reader, request) => {
  const { stream } = reader;
  stream.isDisturbed = true;
  if (stream.state === READABLE) stream.controller.read(request);
  else if (stream.state === CLOSED) request.close(undefined);
  else request.fail(stream.error);
};

/** Reads into a view that the reader has brought, at least so many elements. */
const readInto = (reader, view, elementsMin, request) => {
  const { stream } = reader;
  stream.isDisturbed = true;
  if (stream.state === ERRORED) request.fail(stream.error);
  else stream.controller.readInto(view, elementsMin, request);
};

streams.READABLE = READABLE;
streams.CLOSED = CLOSED;
streams.ERRORED = ERRORED;
streams.Readable = Readable;
streams.acquireReader = acquireReader;
streams.cancelStream = cancelStream;
streams.closeStream = closeStream;
streams.closedOf = closedOf;
streams.failStream = failStream;
streams.readChunk = readChunk;
streams.readInto = readInto;
streams.releaseReader = releaseReader;
