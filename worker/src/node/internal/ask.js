// Questions to the node. Nothing else runs until the answer is there, so they serve `readFileSync` and `require`.

const { UNTIDY, WORKSPACE_MB, currentOrigin, unexaminedOrigin, watchCleanup } = internal;
const { askNode, shared } = host;
const { parse, stringify } = JSON;

// The topics, as in `worker-protocol`.
exports.READ_PACK = 1;
exports.STORE_PACK = 2;
exports.MOUNT = 3;
exports.PACKAGE = 4;
exports.PREPARING = 7;
exports.COMMAND = 9;
exports.PYTHON = 10;
exports.TCP = 11;
exports.SECRET = 12;

/** The reply to a call with side effects in a cancelled task, if the call does not say whether it is clean-up. */
const ORIGIN_NEEDED = '{"error":{"code":"origin_needed"}}';
const UNHEARD = { code: "EIO", message: "the node that runs this code is older than its engine: update it" };

/** The node's JSON parser rejects lone surrogates, which `stringify` writes as escapes. @param {object} request */
const encode = (request) => {
  const json = stringify(request);
  if (!json.includes("\\ud")) return json;
  return stringify(request, (_, value) => (typeof value === "string" ? value.toWellFormed() : value));
};

/**
 * @param {number} topic
 * @param {object} request
 * @param {Uint8Array | Uint8Array[]} [body] what goes with it
 * @param {Uint8Array} [target] takes the bytes of the answer; `bytes` is then how many there were
 * @returns {{ reply: any, bytes: any }} `reply.error` has a `code` and a `message` where there is no answer
 */
exports.ask = (topic, request, body, target) => {
  if (shared[WORKSPACE_MB] === 0) return { reply: { error: UNHEARD }, bytes: undefined };
  shared[UNTIDY] = 1;
  const json = encode(request);
  const parts = ArrayBuffer.isView(body) ? [body] : body;
  let told = askNode(topic, json, parts, target, unexaminedOrigin());
  // Synchronous code reads no frames, so this may be how it learns that its task is cancelled.
  if (told[0] === ORIGIN_NEEDED) {
    watchCleanup();
    told = askNode(topic, json, parts, target, currentOrigin());
  }
  return { reply: parse(told[0]), bytes: told[1] };
};
