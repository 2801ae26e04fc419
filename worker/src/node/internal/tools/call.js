// Sends tool requests to the node, which checks every name, right and argument.

const { parse, parseVerbatim, stringify } = require("internal:tools/json");
const { abortable, closeCall, features, openCall } = internal;
const { Error, JSONParse, Promise, RegExp, define } = internal.primordials;
const { DOMException, TextDecoder, TextEncoder } = globalThis;

// Its number in `worker-protocol`.
const TOOL = 4;
// The node's limit for a request, less room for the tool's name.
const ARGUMENTS_BYTES_MAX = 4 * 1024 * 1024 - 4096;
const NAME_CHARS_MAX = 512;
// Programs handle these in the same way for `fetch` and for tools, by `cause.code`.
const SHARED_CODES = ["approval_denied", "approval_required", "outcome_unknown"];

const decoder = new TextDecoder();

/** @typedef {{ code: string, message: string, data?: string }} Failure */
/** @typedef {{ signal?: AbortSignal, raw?: boolean }} Options */

/**
 * @param {Failure} failure
 * @param {string} [tool]
 * @returns {Error}
 */
const toolError = ({ code, message, data }, tool) => {
  const isDenied = code === "approval_denied";
  const error = isDenied ? new DOMException(message, "NotAllowedError") : new Error(message);
  if (SHARED_CODES.includes(code)) define(error, "cause", { code });
  if (!isDenied) define(error, "name", "ToolError");
  define(error, "code", code, true);
  if (tool !== undefined) define(error, "tool", tool, true);
  if (data !== undefined) define(error, "data", parse(data), true);
  return error;
};

/**
 * @param {{ name?: string, [field: string]: unknown }} request
 * @param {Options} [options]
 * @returns {Promise<{ failure?: Failure, body?: Uint8Array }>}
 */
const exchange = (request, options) => {
  /** @type {Prelude.Listener<{ error?: Failure }> | undefined} */
  let opened;
  /** @type {Promise<{ failure?: Failure, body?: Uint8Array }>} */
  const promise = new Promise((resolve, reject) => {
    const stopListening = abortable(options, (reason) => {
      closeCall(call);
      reject(reason);
    });
    /** @param {unknown} failure @param {unknown} [body] */
    const settle = (failure, body) => {
      stopListening();
      resolve({ failure: /** @type {Failure | undefined} */ (failure), body: /** @type {Uint8Array} */ (body) });
    };
    const listener = {
      what: "tool call",
      target: request.name === undefined ? "tool search" : `tool ${request.name}`,
      isBackground: false,
      promise: undefined,
      /** @param {{ error?: Failure }} reply */
      answered: (reply) => {
        if (reply.error !== undefined) settle(reply.error);
      },
      /** The node sends the whole body with its reply. @param {unknown} body @param {{ error?: unknown } | undefined} end */
      came: (body, end) => settle(end?.error, body),
      /** @param {Error} reason */
      ended: (reason) => {
        stopListening();
        reject(reason);
      },
    };
    const call = openCall(TOOL, request, undefined, listener);
    opened = listener;
  });
  if (opened !== undefined) opened.promise = promise;
  return promise;
};

/**
 * Errors are created after the `await`, so that their stack shows the caller's line.
 * @param {{ name?: string, [field: string]: unknown }} request
 * @param {Options} [options]
 * @returns {Promise<string>} the reply, as JSON
 */
const send = async (request, options) => {
  const { failure, body } = await exchange(request, options);
  if (failure !== undefined) throw toolError(failure, request.name);
  return decoder.decode(body);
};

/** The spelling by which names are compared. @param {string} name @returns {string} */
const normalize = (name) => name.replaceAll("-", "_");

/** @param {string} name @returns {boolean} */
const needsApproval = (name) =>
  (features().tools?.approve ?? []).some((pattern) => {
    const literals = normalize(pattern).split("*").map((text) => text.replaceAll(/[$()+.?[\\\]^{|}]/g, "\\$&"));
    return new RegExp(`^${literals.join(".*")}(\\.|$)`).test(normalize(name));
  });

/**
 * Copies the arguments as JSON, so that later changes by the caller have no effect.
 * @param {string} name
 * @param {unknown} values
 * @returns {unknown}
 */
const copyArguments = (name, values) => {
  const { json, hasLiterals } = stringify(name, values ?? {});
  const settings = features().tools;
  if (hasLiterals && settings !== undefined && !("exact_numbers" in settings)) {
    const message = `${name}: this node is too old to send a BigInt or raw JSON exactly, so nothing was sent; upgrade it`;
    throw toolError({ code: "older_member", message }, name);
  }
  if (json.length * 3 > ARGUMENTS_BYTES_MAX && new TextEncoder().encode(json).length > ARGUMENTS_BYTES_MAX) {
    const message = `${name}: the arguments exceed the limit of 4 MiB, so nothing was sent`;
    throw toolError({ code: "bytes_sent_limit", message }, name);
  }
  return hasLiterals ? parseVerbatim(json) : JSONParse(json);
};

/**
 * Calls a tool and returns its `CallToolResult`, as JSON.
 * @param {string} fullName `server.tool`
 * @param {unknown} values
 * @param {Options} [options]
 * @returns {Promise<string>}
 */
exports.callTool = async (fullName, values, options) => {
  const name = fullName.slice(0, NAME_CHARS_MAX);
  const request = { name, arguments: copyArguments(name, values) };
  // An approver should not be asked about a call that cannot be sent.
  if (needsApproval(name)) await send({ ...request, action: "check" }, options);
  return await send(request, options);
};

exports.normalize = normalize;
exports.send = send;
exports.toolError = toolError;
