// The global `agentCall`, which exists only in the run of an agent's loop: one JSON request and one JSON reply.

const { closeCall, openCall } = internal;
const { Error, Promise, define } = internal.primordials;

// Its number in `worker-protocol`.
const AGENT = 6;

/** @param {object} request @returns {Promise<object>} */
exports.agentCall = (request) =>
  new Promise((resolve, reject) => {
    /** @param {{ error?: { code: string, message: string } }} reply */
    const answered = (reply) => {
      closeCall(call);
      if (reply.error === undefined) return resolve(reply);
      const error = new Error(reply.error.message);
      define(error, "code", reply.error.code, true);
      reject(error);
    };
    const call = openCall(AGENT, request, undefined, { what: "agent call", isBackground: false, answered, ended: reject });
  });
