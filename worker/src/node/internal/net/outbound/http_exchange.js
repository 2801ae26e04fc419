// One HTTP request of a bridged connection, as a host call. This class is the call's listener.

const { ByteQueue } = require("internal:net/byte_queue");
const {
  LAST_CHUNK, Operation, decodedCodings, encodeChunk, encodeHead, headerValue, withoutHeaders,
} = require("internal:net/messages");
const { callError, explainTruncation } = require("internal:net/outbound/errors");

const { PROGRAM, closeCall, hasSecrets, openCall, sendPiece, wantPiece } = internal;
const { WHOLE_BYTES_MAX } = internal.outgoing;
const { shared } = host;

const PIECE_BYTES_MAX = 256 << 10;

/** Request headers that concern only the connection, which the node manages. */
const CONNECTION_HEADERS = ["connection", "content-length", "expect", "keep-alive", "transfer-encoding", "upgrade"];

/** The largest body that is sent together with its call. A durable program stores such a body in its step. */
const wholeBytesMax = () => shared[PROGRAM] || WHOLE_BYTES_MAX;

class HttpExchange {
  what = "HTTP request";
  isBackground = false;
  /** Names the request in the message of a timeout. */
  target;
  #bridge;
  #endpoint;
  #request;
  #isHttp11;
  #keepsAlive;
  /** The host call, while it is open. It must not reach user code. @type {Prelude.Call | undefined} */
  #call = undefined;
  #body = new ByteQueue();
  #isStreamable;
  #isRequestComplete = false;
  #isStarted = false;
  #isPieceWanted = false;
  #isAborted = false;
  /** The response, until its head is written. @type {Net.FetchReply | undefined} */
  #reply = undefined;
  #isChunked = false;

  /**
   * @param {Net.Bridge} bridge
   * @param {Net.Endpoint} endpoint
   * @param {string} url
   * @param {Net.Head} head
   * @param {Net.Header[]} headers
   */
  constructor(bridge, endpoint, url, { keepsAlive, method, minorVersion }, headers) {
    const declaredLength = headerValue(headers, "content-length");
    const length = declaredLength === undefined ? undefined : Number(declaredLength);
    this.target = `${method} ${url.split("/")[2]}`;
    this.#bridge = bridge;
    this.#endpoint = endpoint;
    this.#request = {
      method, url, headers: withoutHeaders(headers, CONNECTION_HEADERS), length, may_verify_checksum: true,
      certificate_rules: bridge.certificateRulesFor(url),
    };
    // With the node's default, a client could get an encoded body that it has not asked for.
    if (headerValue(headers, "accept-encoding") === undefined) this.#request.headers.push(["accept-encoding", "identity"]);
    this.#isHttp11 = minorVersion > 0;
    // The timeout of an idle connection would wake a durable program.
    this.#keepsAlive = keepsAlive && this.#isHttp11 && shared[PROGRAM] === 0;
    // The node sends the body of a GET only if it knows the length.
    this.#isStreamable = length === undefined ? method !== "GET" && method !== "HEAD" : length > wholeBytesMax();
    // A host call has no interim responses, so the body is sent without asking the host.
    if (headerValue(headers, "expect")?.toLowerCase() === "100-continue") {
      endpoint.write([encodeHead("HTTP/1.1 100 Continue", [])]);
    }
    // By then, the bridge has parsed all of the body that came with the head.
    queueMicrotask(() => this.#start());
  }

  /** @param {Uint8Array} bytes */
  addBody(bytes) {
    this.#body.push(bytes);
    this.#sendBody();
  }

  endRequest() {
    this.#isRequestComplete = true;
    if (this.#isStarted) this.#sendBody();
    else this.#start();
  }

  abort() {
    this.#isAborted = true;
    if (this.#call !== undefined) closeCall(this.#call);
    this.#call = undefined;
  }

  #start() {
    if (this.#isStarted || this.#isAborted || !(this.#isRequestComplete || this.#isStreamable)) return;
    this.#isStarted = true;
    const request = this.#request;
    /** @type {Uint8Array | boolean | undefined} */
    let body = true;
    if (this.#isRequestComplete) {
      const { length } = this.#body;
      request.length = length;
      if (length <= wholeBytesMax()) body = length === 0 ? undefined : this.#body.take();
    }
    this.#call = openCall(Operation.FETCH, request, body, this);
  }

  #sendBody() {
    if (this.#call === undefined) return;
    if (this.#isPieceWanted && (this.#body.length > 0 || this.#isRequestComplete)) {
      this.#isPieceWanted = false;
      const piece = this.#body.take(PIECE_BYTES_MAX);
      sendPiece(this.#call, piece, this.#isRequestComplete && this.#body.length === 0 ? {} : undefined);
    }
    if (this.#isRequestComplete) return;
    if (this.#body.length >= PIECE_BYTES_MAX) this.#endpoint.pause();
    else this.#endpoint.resume();
  }

  wanted() {
    this.#isPieceWanted = true;
    this.#sendBody();
  }

  /** @param {Net.FetchReply} reply */
  answered(reply) {
    if (reply.error !== undefined) {
      this.#bridge.fail(callError(reply.error));
      return;
    }
    this.#reply = reply;
    // As with `fetch`, a subscription to server-sent events does not keep the run alive.
    this.isBackground = this.#request.method === "GET" && internal.hasEvents(reply);
    if (!reply.has_body) {
      this.came(undefined, {});
      return;
    }
    // The first piece may come with the answer. If it is the whole body, its length is known.
    queueMicrotask(() => {
      if (this.#reply !== undefined && !this.#isAborted) this.came(undefined, undefined);
    });
  }

  /** @param {Uint8Array | string | undefined} piece @param {{ error?: any } | undefined} end */
  came(piece, end) {
    const bytes = piece instanceof Uint8Array ? piece : new Uint8Array();
    const isComplete = end !== undefined && end.error === undefined;
    const output = [];
    if (this.#reply !== undefined) output.push(this.#encodeHead(this.#reply, isComplete ? bytes.length : undefined));
    this.#reply = undefined;
    output.push(...(this.#isChunked ? encodeChunk(bytes) : [bytes]));
    if (isComplete && this.#isChunked) output.push(LAST_CHUNK);
    const onWritten = () => this.#continueResponse(end);
    if (this.#endpoint.write(output, onWritten) !== "pending") onWritten();
  }

  ended() {
    this.#bridge.close();
  }

  /** @param {{ error?: Net.Failure } | undefined} end */
  #continueResponse(end) {
    if (this.#call === undefined) return;
    if (end === undefined) {
      wantPiece(this.#call, false);
    } else if (end.error === undefined) {
      this.abort();
      this.#bridge.endExchange(this.#keepsAlive);
    } else if (end.error.code === "connection_lost") {
      // The client finds that the body is truncated.
      explainTruncation(this.#bridge.clientRequest, end.error);
      this.#bridge.shutdown();
    } else {
      this.#bridge.fail(callError(end.error));
    }
  }

  /**
   * Encodes the response's head, and chooses the framing of its body.
   * @param {Net.FetchReply} reply
   * @param {number | undefined} bodyBytes the length of the body, if it is complete
   */
  #encodeHead(reply, bodyBytes) {
    // The rest of a request that was answered early is discarded, so no other request can follow it.
    this.#keepsAlive &&= this.#isRequestComplete;
    let headers = withoutHeaders(reply.headers, ["connection", "keep-alive", "transfer-encoding", "upgrade"]);
    if (!reply.is_encoded && decodedCodings(headers).length > 0) headers = withoutHeaders(headers, ["content-encoding", "content-length"]);
    if (reply.has_body) headers = this.#withFraming(headers, bodyBytes);
    else if (reply.status === 205) headers = [...withoutHeaders(headers, ["content-length"]), ["content-length", "0"]];
    headers.push(["connection", this.#keepsAlive ? "keep-alive" : "close"]);
    const reason = reply.reason || (require("node:_http_server").STATUS_CODES[reply.status] ?? "");
    return encodeHead(`HTTP/1.1 ${reply.status} ${reason}`, headers);
  }

  /** @param {Net.Header[]} headers @param {number | undefined} bodyBytes @returns {Net.Header[]} */
  #withFraming(headers, bodyBytes) {
    const declaredLength = headerValue(headers, "content-length");
    const others = withoutHeaders(headers, ["content-length"]);
    if (declaredLength !== undefined) {
      // The redaction of a secret changes the length, so the host's header may be wrong.
      const length = bodyBytes ?? (hasSecrets() ? undefined : declaredLength);
      if (length !== undefined) return [...others, ["content-length", `${length}`]];
      this.#bridge.clientRequest?.prependOnceListener("response", (/** @type {any} */ response) => {
        response.headers["content-length"] = declaredLength;
      });
    }
    this.#isChunked = this.#isHttp11;
    return this.#isChunked ? [...others, ["transfer-encoding", "chunked"]] : others;
  }
}

module.exports = { HttpExchange };
