// Makes `Promise.allSettled` and `Promise.any` pass on the cancellation of a durable program. Both absorb the rejections
// of their inputs, so the code after them would otherwise run as if its waits had ended.

const { Promise, PromisePrototypeThen, ReflectApply, define } = internal.primordials;
const { PROGRAM } = internal;
const { shared } = host;
const { allSettled, any } = /** @type {any} */ (Promise);

/** The reason of the heap's latest cancellation. @type {unknown} */
let latestReason;
/** Whether that cancellation ended a `sleep` or a `signal`. */
let hasEndedWait = false;

internal.cancelCombinators = (reason, endedWait) => {
  latestReason = reason;
  hasEndedWait = endedWait;
};

/**
 * Whether the results of `allSettled` are those of a batch of calls that partly succeeded. Only these results tell the
 * clean-up what to undo, so they are delivered.
 * @param {any} results
 */
const isPartialBatch = (results) => {
  if (hasEndedWait) return false;
  for (let i = 0; i < results.length; i++) if (results[i].status === "fulfilled") return true;
  return false;
};

/**
 * A call that a cancellation has met rejects with its reason, but only once the inputs have cleaned up.
 * @param {Function} combinator @param {unknown} receiver @param {unknown} iterable @returns {Promise<unknown>}
 */
const combine = (combinator, receiver, iterable) => {
  const combined = ReflectApply(combinator, receiver, [iterable]);
  if (shared[PROGRAM] === 0 || !(combined instanceof Promise)) return combined;
  const earlierReason = latestReason;
  return PromisePrototypeThen(
    combined,
    (/** @type {unknown} */ value) => {
      if (latestReason !== earlierReason && !(combinator === allSettled && isPartialBatch(value))) throw latestReason;
      return value;
    },
    (/** @type {unknown} */ error) => {
      throw latestReason === earlierReason ? error : latestReason;
    },
  );
};

const cancellable = {
  /** @param {unknown} iterable */
  allSettled(iterable) {
    return combine(allSettled, this, iterable);
  },
  /** @param {unknown} iterable */
  any(iterable) {
    return combine(any, this, iterable);
  },
};

define(Promise, "allSettled", cancellable.allSettled, false);
define(Promise, "any", cancellable.any, false);
