// The base of the TCP and pipe handles: the interface that `net.Socket` and `net.Server` expect from libuv, implemented
// with in-memory endpoints. Methods return 0 or a libuv error number. User code can reach a handle as `socket._handle`.

const { Buffer } = require("node:buffer");
const asyncContext = require("internal:async_context");
const { onRunEnd, queueIo } = require("internal:event_loop");
const { newAsyncId, ownerSymbol } = require("ext:deno_node/internal/async_hooks.ts");
const {
  kArrayBufferOffset, kBytesWritten, kLastWriteWasAsync, streamBaseState,
} = require("ext:deno_node/internal_binding/stream_wrap.ts");
const { codeMap } = require("ext:deno_node/internal_binding/uv.ts");

const { RUN } = internal;
const { shared } = host;

/** Identifies the current run. A durable program keeps its number when it resumes. */
const currentRun = () => shared[RUN];

/** The libuv error number for a code, or 0 without one. @param {string | undefined} code @returns {number} */
const errno = (code) => (code === undefined ? 0 : codeMap.get(code));

const runEndedError = () =>
  Object.assign(new Error("The run ended before the response arrived"), { code: "run_ended" });

/** The handles that are connecting, connected or closing. @type {Set<StreamHandle>} */
const activeHandles = new Set();
/** The last run that has registered the cleanup. @type {number | undefined} */
let cleanupRun;

class StreamHandle {
  reading = false;
  bytesRead = 0;
  bytesWritten = 0;
  /** @type {((bytes: Uint8Array | undefined, countOrError: number) => void) | undefined} */
  onread = undefined;
  /** @type {((status: number, client: StreamHandle) => void) | undefined} */
  onconnection = undefined;
  #asyncId = newAsyncId();
  #context = asyncContext.get();
  /** @type {Net.Endpoint | undefined} */
  #endpoint = undefined;
  /** The buffer of the socket option `onread`. @type {Uint8Array | undefined} */
  #userBuffer = undefined;
  /** @type {(() => void) | undefined} */
  #onClosed = undefined;
  #isReferenced = true;
  #isClosed = false;
  #outlivesRun = false;

  /** Virtual connections end with their run, because the timers and tasks that drive them do. */
  static #closeAll() {
    const handles = [...activeHandles].filter((handle) => handle.#isClosed || !handle.#outlivesRun);
    for (const handle of handles) {
      const { socket } = handle;
      if (handle.#isClosed || socket === undefined) continue;
      // Only a `ClientRequest` has this field, and it is null until the response arrives.
      socket.destroy(socket._httpMessage?.res === null ? runEndedError() : undefined);
    }
    for (const handle of handles) {
      handle.close();
      queueMicrotask(() => handle.#finishClosing());
    }
  }

  /** The `net.Socket` or `net.Server` that owns this handle. */
  get socket() {
    return /** @type {any} */ (this)[ownerSymbol];
  }

  get writeQueueSize() {
    return this.#endpoint?.unsentBytes ?? 0;
  }

  /** There are no file descriptors for sockets. */
  get fd() {
    return -1;
  }

  open() {
    return errno("EINVAL");
  }

  getAsyncId() {
    return this.#asyncId;
  }

  ref() {
    this.#isReferenced = true;
    this.#endpoint?.setReferenced(true);
  }

  unref() {
    this.#isReferenced = false;
    this.#endpoint?.setReferenced(false);
  }

  hasRef() {
    return this.#isReferenced;
  }

  /** Makes this handle one end of a connection. @param {Net.Endpoint} endpoint @param {boolean} outlivesRun */
  adopt(endpoint, outlivesRun = false) {
    this.#outlivesRun = outlivesRun;
    this.#activate();
    this.#endpoint = endpoint;
    endpoint.setReferenced(this.#isReferenced);
    endpoint.attach({
      onData: (bytes) => {
        this.bytesRead += bytes.length;
        this.#userBuffer?.set(bytes);
        streamBaseState[kArrayBufferOffset] = 0;
        this.#invoke(this.onread, this, [bytes, bytes.length]);
      },
      onEnd: (code) => this.#invoke(this.onread, this, [undefined, errno(code ?? "EOF")]),
      onError: (error) => this.fail(error),
    });
    if (this.reading) this.readStart();
  }

  /** Gives the connection up without closing it, for a TLS socket that continues on it. */
  abandon() {
    this.#endpoint?.pause();
    this.#endpoint = undefined;
  }

  /** Destroys the socket with an error that says more than a code. @param {Error} error */
  fail(error) {
    this.#invoke(this.socket?.destroy, this.socket, [error]);
  }

  /**
   * Passes a new connection to the server that listens on this handle.
   * @param {StreamHandle} client
   * @param {Net.Endpoint} endpoint
   */
  acceptConnection(client, endpoint) {
    client.#context = this.#context;
    client.adopt(endpoint);
    queueIo(() => {
      if (this.#isClosed) client.reset();
      else this.#invoke(this.onconnection, this, [0, client]);
    });
  }

  /** Reports the outcome of a connection attempt. @param {Net.Request} request @param {string} [code] its error */
  completeConnect(request, code) {
    this.#activate();
    queueIo(() => {
      const status = errno(this.#isClosed ? "ECANCELED" : code);
      this.#invoke(request.oncomplete, request, [status, this, request, status === 0, status === 0]);
    });
    return 0;
  }

  readStart() {
    this.#endpoint?.resume(this.#userBuffer?.length);
    return 0;
  }

  readStop() {
    this.#endpoint?.pause();
    return 0;
  }

  /** @param {Uint8Array} buffer */
  useUserBuffer(buffer) {
    this.#userBuffer = buffer;
    if (this.reading) this.readStart();
  }

  /** @param {Net.Request} request @param {Uint8Array} bytes */
  writeBuffer(request, bytes) {
    return this.#write(request, [bytes]);
  }

  /** @param {Net.Request} request @param {string} text */
  writeUtf8String(request, text) {
    return this.#write(request, [Buffer.from(text, "utf8")]);
  }

  /** @param {Net.Request} request @param {string} text */
  writeLatin1String(request, text) {
    return this.#write(request, [Buffer.from(text, "latin1")]);
  }

  /** @param {Net.Request} request @param {string} text */
  writeAsciiString(request, text) {
    return this.#write(request, [Buffer.from(text, "ascii")]);
  }

  /** @param {Net.Request} request @param {string} text */
  writeUcs2String(request, text) {
    return this.#write(request, [Buffer.from(text, "utf16le")]);
  }

  /**
   * @param {Net.Request} request
   * @param {any[]} items buffers, or chunks that alternate with their encodings
   * @param {boolean} hasOnlyBuffers
   */
  writev(request, items, hasOnlyBuffers) {
    if (hasOnlyBuffers) return this.#write(request, items);
    const chunks = [];
    for (let index = 0; index < items.length; index += 2) {
      chunks.push(typeof items[index] === "string" ? Buffer.from(items[index], items[index + 1]) : items[index]);
    }
    return this.#write(request, chunks);
  }

  /** @param {Net.Request} request */
  shutdown(request) {
    if (this.#endpoint === undefined) return errno("ENOTCONN");
    this.#endpoint.shutdown();
    queueIo(() => this.#invoke(request.oncomplete, request, [0]));
    return 0;
  }

  /** Closes the connection with a reset. */
  reset() {
    this.#endpoint?.close(true);
    if (this.socket === undefined) this.close();
    return 0;
  }

  /** @param {() => void} [onClosed] */
  close(onClosed) {
    this.#onClosed ??= onClosed;
    if (this.#isClosed && onClosed === undefined) return;
    this.#isClosed = true;
    this.#endpoint?.close();
    this.#endpoint = undefined;
    this.#activate();
    queueIo(() => this.#finishClosing());
  }

  #finishClosing() {
    const onClosed = this.#onClosed;
    this.#onClosed = undefined;
    activeHandles.delete(this);
    this.#invoke(onClosed, this, []);
  }

  #activate() {
    activeHandles.add(this);
    if (cleanupRun === currentRun()) return;
    cleanupRun = currentRun();
    onRunEnd(StreamHandle.#closeAll);
  }

  /** @param {Net.Request} request @param {Uint8Array[]} chunks */
  #write(request, chunks) {
    const byteCount = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    const onDone = (/** @type {string | undefined} */ code) => this.#invoke(request.oncomplete, request, [errno(code)]);
    const outcome = this.#endpoint?.write(chunks, onDone) ?? "EBADF";
    this.bytesWritten += byteCount;
    streamBaseState[kBytesWritten] = byteCount;
    streamBaseState[kLastWriteWasAsync] = outcome === "pending" ? 1 : 0;
    return outcome === "done" || outcome === "pending" ? 0 : errno(outcome);
  }

  /**
   * Calls back in the async context in which the handle was created, not in that of the peer.
   * @param {Function | undefined} callback
   * @param {object} receiver
   * @param {unknown[]} args
   */
  #invoke(callback, receiver, args) {
    if (callback !== undefined) asyncContext.callIn(this.#context, callback, receiver, args);
  }
}

module.exports = { StreamHandle, currentRun, errno };
