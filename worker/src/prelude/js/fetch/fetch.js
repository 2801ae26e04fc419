// fetch. Each request that it takes is a call of its own, so each meets the operator's rules.

const { defineGlobal, globalThis, list, requireArguments } = internal.primordials;
const { HttpCall, checkPort, fetchLocally, hasIntegrity, isAborted, isLedOn, streams } = internal;
const { Body, reasonOf } = internal.bodies;
const { join } = internal.bytes;
const { failure } = internal.failures;
const { HREF, from: requestFrom, withoutFragment } = internal.requests;
const { ResponseState, create } = internal.responses;

// Parts of an address, in the order in which the host gives them.
const PROTOCOL = 2;
const HOSTNAME = 6;
const PORT = 7;
// Where `setGlobalDispatcher` of undici leaves its argument, from version 8 and before.
const DISPATCHER = Symbol.for("undici.globalDispatcher.2");
const OLD_DISPATCHER = Symbol.for("undici.globalDispatcher.1");

/** The response to a call that was answered. @param {InstanceType<typeof HttpCall>} call */
const responseOf = (call, request, signal) => {
  const { headers, reason, status } = call.reply;
  const state = new ResponseState();
  state.type = "basic";
  state.url = withoutFragment(request.url[HREF]);
  state.isRedirected = call.hop > 0;
  state.status = status;
  state.reason = reason;
  state.told = headers;
  state.isImmutable = true;
  if (call.reply.has_body) {
    state.body = new Body(undefined, undefined);
    state.body.incoming = call;
    state.body.signal = signal;
    call.readAhead();
  }
  return state;
};

/** Nothing of a response is given away before its bytes are known to be right. */
const checkIntegrity = async (state, integrity) => {
  const { body } = state;
  if (body !== null && body.bytes === undefined) await body.load();
  if (hasIntegrity(body === null ? join(list()) : body.bytes, integrity)) return;
  throw failure("the response does not match the `integrity` hash", "integrity_mismatch");
};

const checkAborted = ({ body, signal }) => {
  if (signal === undefined || !isAborted(signal)) return;
  if (body !== null && body.stream !== undefined) streams.cancelUnlocked(body.stream, reasonOf(signal));
  throw reasonOf(signal);
};

/**
 * Sends a request, and what it becomes where servers lead on. Gives the call with the last answer.
 * @param {() => InstanceType<typeof HttpCall>} newCall
 * @param {Net.CertificateRules} [certificateRules]
 */
const follow = async (request, signal, newCall, certificateRules) => {
  internal.checkSocketInterception?.();
  // The node refuses a hop too many: how many there may be is its operator's word.
  for (let hop = 0; ; hop++) {
    checkPort(request.url[PORT]);
    const call = newCall();
    await call.open(request, signal, hop, certificateRules);
    if (call.reply === undefined) throw call.reason();
    let goesOn = true;
    try {
      goesOn = isLedOn(request, call.reply);
    } finally {
      if (goesOn) call.cancel();
    }
    if (!goesOn) return call;
    checkAborted(request);
  }
};
const newCall = () => new HttpCall();

const { fetch } = {
  async fetch(input, init = undefined) {
    requireArguments(arguments.length, 1, "fetch");
    const request = requestFrom(input, init, "fetch");
    const { integrity, signal } = request;
    checkAborted(request);
    const scheme = request.url[PROTOCOL];
    const isRemote = scheme === "http:" || scheme === "https:";
    const dispatcher = init?.dispatcher ?? globalThis[DISPATCHER] ?? globalThis[OLD_DISPATCHER];
    const rules = isRemote && dispatcher
      ? internal.modules.requireBuiltin("internal:net/outbound/options").readDispatcher(dispatcher, request.url[HOSTNAME])
      : undefined;
    const state = isRemote ? responseOf(await follow(request, signal, newCall, rules), request, signal) : fetchLocally(request);
    if (integrity !== "") await checkIntegrity(state, integrity);
    return create(state);
  },
};
defineGlobal("fetch", fetch);

internal.fetch = fetch;
internal.follow = follow;
