// Exchanges files with the session's kept processes, before and after a run that is not a script.

const { COMMAND, ask } = require("internal:ask");
const { currentVersion, describe, isCurrent } = require("internal:commands/describe");
const kept = require("internal:commands/kept");
const { RemoteCommand } = require("internal:commands/remote");
const written = require("internal:workspace/written");

/** `Packing` of `worker-protocol`, for a run whose state is kept. */
const PACKING_AT_THE_END = 2;

/** An inspection or a stateless run only looks at the last commit. */
const isStateKept = () => host.shared[internal.PACKING] === PACKING_AT_THE_END;

/** Applies what the processes have written since the last run. */
exports.refresh = () => {
  if (!isStateKept()) return;
  try {
    new RemoteCommand({ file: "", args: [], purpose: "refresh" }).start(true);
  } catch {
    // This node runs no commands, or a replay has found that the processes were gone.
    kept.lose({}, false);
  }
  written.skip();
};

/** Offers the run's changes to the processes. If that fails, the next run does it. */
exports.publish = () => {
  const [state] = kept.states;
  if (!isStateKept() || kept.states.size !== 1 || isCurrent(state[1])) return;
  const [base, since] = state;
  const { tree, body } = describe(since, kept.options.persistsTmp);
  const { checkout } = ask(COMMAND, { publish: { base, tree } }, body).reply;
  if (typeof checkout === "string") kept.states.set(checkout, currentVersion());
  // The files have been tidied, and asking has changed none.
  host.shared[internal.UNTIDY] = 0;
};
