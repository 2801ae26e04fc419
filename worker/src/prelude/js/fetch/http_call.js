// One HTTP request and its response, as a call of the node. What follows from the response is for `fetch`.

const { Promise, list } = internal.primordials;
const { Incoming, addAbortAlgorithm, closeCall, openCall, refererOf, removeAbortAlgorithm, streams } = internal;
const { reasonOf } = internal.bodies;
const { lengthOf } = internal.bytes;
const { fetchFailed } = internal.failures;
const { get } = internal.headers;
const { ofHeader } = internal.mime;
const { Outgoing, OutgoingStream, WHOLE_BYTES_MAX } = internal.outgoing;
const { HREF, withoutFragment } = internal.requests;

// Its number in `worker-protocol`.
const FETCH = 1;
// Its index among the parts of a URL.
const HOST = 5;

/** Adds a header; one with several values is sent once, as servers expect that don't look for a second. */
const addPair = (pairs, byName, name, value) => {
  if (byName[name] !== undefined) {
    byName[name][1] += name === "cookie" ? `; ${value}` : `, ${value}`;
    return;
  }
  const pair = list();
  pair[0] = name;
  pair[1] = value;
  pairs[pairs.length] = byName[name] = pair;
};

/** What the node is asked for. */
const questionOf = (request, hop, certificateRules) => {
  const { body, method } = request;
  const headers = list();
  const byName = { __proto__: null };
  const given = request.headerList();
  let length;
  let isReferred = false;
  for (let i = 0; i < given.length; i += 2) {
    isReferred ||= given[i] === "referer";
    // The node frames the body itself. How long a stream will be only code knows.
    if (given[i] === "content-length") length = +given[i + 1];
    else addPair(headers, byName, given[i], given[i + 1]);
  }
  const referer = isReferred ? undefined : refererOf(request);
  if (referer !== undefined) addPair(headers, byName, "referer", referer);
  if (body === null) length = method === "POST" || method === "PUT" ? 0 : undefined;
  else if (body.bytes !== undefined) length = lengthOf(body.bytes);
  const question = { __proto__: null, method, url: withoutFragment(request.url[HREF]), headers, hop };
  if (length >= 0) question.length = length;
  if (certificateRules !== undefined) question.certificate_rules = certificateRules;
  return question;
};

/** Whether a response has events, of which there may be no end. */
const hasEvents = ({ headers }) => {
  const flat = list();
  for (let i = 0; i < headers.length; i++) {
    flat[2 * i] = headers[i][0];
    flat[2 * i + 1] = headers[i][1];
  }
  const type = ofHeader(get(flat, "content-type"));
  return type !== undefined && type.essence === "text/event-stream";
};

/** It is the call's listener. */
class HttpCall extends Incoming {
  what = "response body";
  isBackground = false;
  target = "";
  /** How often its request was led on. */
  hop = 0;
  /** What the node has answered, when it has a response. */
  reply = undefined;
  /** The stream that was made of the response's body. */
  stream = undefined;
  promise = undefined;
  #isGet = false;
  #settle = undefined;
  #outgoing = undefined;
  #signal = undefined;

  // One that V8 makes itself may read `Array.prototype[Symbol.iterator]`.
  constructor() {
    super();
  }

  /** Sends a request. Afterwards there is a `reply`, or a `reason` why there is none. */
  open(request, signal, hop, certificateRules) {
    this.promise = new Promise((resolve) => {
      this.#settle = resolve;
      this.hop = hop;
      this.target = `${request.method} ${request.url[HOST]}`;
      this.#isGet = request.method === "GET";
      const { body } = request;
      let sent;
      if (body !== null) {
        const { bytes } = body;
        if (bytes === undefined) this.#outgoing = new OutgoingStream(body.toStream(), (reason) => this.#fail(reason));
        // That of a program is a part of its step.
        else if (lengthOf(bytes) > (host.shared[internal.PROGRAM] || WHOLE_BYTES_MAX)) this.#outgoing = new Outgoing(bytes);
        sent = this.#outgoing === undefined ? bytes : true;
      }
      this.call = openCall(FETCH, questionOf(request, hop, certificateRules), sent, this);
      if (signal === undefined) return;
      this.#signal = signal;
      const isSafe = this.#isGet || request.method === "HEAD" || request.method === "OPTIONS";
      addAbortAlgorithm(signal, this, () => {
        const reason = reasonOf(signal);
        if (!isSafe && this.reply === undefined && this.call.local === undefined) internal.failures.markInDoubt(reason);
        this.#abort(reason);
      });
    });
    return this.promise;
  }

  answered(reply) {
    if (reply.error !== undefined) {
      this.refusal = reply.error;
      this.end(undefined);
    } else {
      this.reply = reply;
      if (!reply.has_body) this.cancel();
    }
    this.#settle(undefined);
  }
  /**
   * A stream reads the body from now on. Libraries that follow the events of a server do so by such a GET: a run waits
   * for them no more than for those of an EventSource.
   */
  readBy(stream) {
    this.stream = stream;
    this.isBackground = this.#isGet && hasEvents(this.reply);
  }
  wanted() {
    this.#outgoing.send(this.call);
  }
  /** Its run is over. A session does not keep a part of a body. */
  ended(reason) {
    this.pieces = list();
    this.end(reason);
    this.#settle(undefined);
  }
  end(error) {
    const signal = this.#signal;
    if (signal !== undefined) removeAbortAlgorithm(signal, this);
    if (this.#outgoing !== undefined) this.#outgoing.cancel(error);
    super.end(error);
    this.#endStream();
  }
  give(controller) {
    super.give(controller);
    this.#endStream();
  }

  /** Who has read all that came hears of the end, though he asks for nothing. */
  #endStream() {
    if (!this.isEnded || this.stream === undefined || this.pieces.length > 0) return;
    const { controller } = streams.recordOf(this.stream);
    if (this.isWhole()) controller.close();
    else if (controller.queue.total === 0) controller.error(this.reason());
  }

  /** The request's body has failed. */
  #fail(reason) {
    this.#abort(fetchFailed(reason));
  }
  #abort(reason) {
    // SDKs abort an event stream when their caller has read enough.
    if (this.call !== undefined) closeCall(this.call, this.reply === undefined || !hasEvents(this.reply));
    this.pieces = list();
    this.end(reason);
    if (this.stream !== undefined) streams.errorStream(this.stream, reason);
    this.#settle(undefined);
  }
}

internal.HttpCall = HttpCall;
internal.hasEvents = hasEvents;
