// The loop of a coding agent. It decides what happens next, and its node does it: the conversation, the budget and the
// model's key stay in the node. Every action is a checkpoint, so after a crash a new loop starts from the stored state.

/**
 * The first tool call that has no result.
 * @typedef {object} PendingCall
 * @property {string} name
 * @property {string | null} question the `question` argument, if it is a string
 * @property {number} repeats how many identical calls directly precede it
 * @property {boolean} is_stale the agent was cancelled, forked or paused for a question after the model made the call
 * @property {boolean} is_skippable it follows another call of its turn, and is known not to have started
 */

/**
 * Why a model call gave no turn.
 * @typedef {object} Failure
 * @property {"budget" | "overload" | "context" | "fatal"} kind
 * @property {string} message
 * @property {number} retry_after_ms what the provider asks for, or 0
 */

/**
 * The node's reply to every action.
 * @typedef {object} State
 * @property {boolean} is_over the agent has stopped or is suspended
 * @property {PendingCall | null} call
 * @property {boolean} has_unread a message has not reached the model yet
 * @property {"end_turn" | "tool_use" | "paused" | "output_limit" | "malformed_call" | "refusal" | null} stop
 *   why the model stopped, if nothing has followed its turn
 * @property {number} context_used the used share of the model's context window
 * @property {boolean} is_compactable
 * @property {number} overloads how many model calls in a row found the provider overloaded
 * @property {Failure | null} failure
 */

/**
 * @typedef {{ action: "state" | "turn" | "compact" | "answer" | "finish" }
 *   | { action: "tool", remark: string | null }
 *   | { action: "reject" | "note" | "fail", text: string }
 *   | { action: "wait", reason: "question" | "budget", text: string }
 *   | { action: "sleep", ms: number, text: string }} Action
 */

const COMPACT_AT = 0.8;
const REPEATS_NOTICED = 2;
const OVERLOAD_DELAY_MS_MIN = 5000;
const OVERLOAD_DELAY_MS_MAX = 300_000;

/** @param {PendingCall} call @param {State} state @returns {Action} */
function resolveCall(call, state) {
  if (call.name === "ask_user") {
    if (!call.question) return { action: "reject", text: "ask_user needs a `question`." };
    if (!state.has_unread) return { action: "wait", reason: "question", text: call.question };
    if (call.is_stale) return { action: "answer" };
    return { action: "reject", text: "The user sent a message before seeing this question. Ask again if necessary." };
  }
  if (call.is_stale) {
    return { action: "reject", text: "Interrupted by the user. Check the workspace before you repeat this call." };
  }
  if (state.has_unread && call.is_skippable) {
    return { action: "reject", text: "Not run, because the user has sent a message. Repeat the call if it still applies." };
  }
  const remark = `You have made this exact call ${call.repeats + 1} times in a row. Try another approach, or stop.`;
  return { action: "tool", remark: call.repeats >= REPEATS_NOTICED ? remark : null };
}

/** @param {Failure} failure @param {State} state @returns {Action} */
function recover({ kind, message, retry_after_ms }, state) {
  if (kind === "budget") return { action: "wait", reason: "budget", text: message };
  if (kind === "context") {
    if (state.is_compactable) return { action: "compact" };
    return { action: "fail", text: `${message}; fork the agent at its last turn with a shorter message` };
  }
  if (kind !== "overload") return { action: "fail", text: message };
  const backoffMs = Math.min(OVERLOAD_DELAY_MS_MIN * 2 ** state.overloads, OVERLOAD_DELAY_MS_MAX);
  return { action: "sleep", ms: Math.max(retry_after_ms, backoffMs), text: message };
}

/** @param {State} state @returns {Action} */
function nextAction(state) {
  if (state.failure) return recover(state.failure, state);
  if (state.call) return resolveCall(state.call, state);
  if (!state.has_unread) {
    switch (state.stop) {
      case "end_turn":
        return { action: "finish" };
      case "refusal":
        return { action: "fail", text: "the model refused to answer" };
      case "output_limit":
        return { action: "note", text: "Your reply reached the output limit. Continue, in smaller steps." };
      case "malformed_call":
        return { action: "note", text: "Your tool call was malformed and was not run. Try again." };
    }
  }
  return { action: state.is_compactable && state.context_used > COMPACT_AT ? "compact" : "turn" };
}

const perform = /** @type {(action: Action) => Promise<State>} */ (Reflect.get(globalThis, "agentCall"));

let state = await perform({ action: "state" });
while (!state.is_over) state = await perform(nextAction(state));
