// Lets the TCP connections of `node/internal/net/tcp/` take part in the start, the waits and the end of a run. Rust
// calls into this file only while the heap has a connection or a timer that outlives its run (`../../connections.rs`).

const { LEFT, LOOP_FLAGS, cancelProgram, pending } = internal;
const { shared } = host;

// A bit of `shared[LOOP_FLAGS]` (`LoopFlag` in shared.rs).
const HAS_CONNECTIONS = 8;

/** @type {Prelude.ConnectionHooks | undefined} */
let hooks;
/** @type {(() => void) | undefined} */
let endTolerance;

internal.setConnectionHooks = (next) => {
  hooks = next;
  if (next === undefined) shared[LOOP_FLAGS] &= ~HAS_CONNECTIONS;
  else shared[LOOP_FLAGS] |= HAS_CONNECTIONS;
};

internal.pending = () => {
  if (hooks === undefined) return pending();
  hooks.reviewTimers();
  return hooks.addPending(pending());
};

// A cancellation closes all calls, but clean-up code must still be able to use an idle connection.
internal.cancelProgram = () => {
  hooks?.leave(false);
  cancelProgram();
  hooks?.resume();
  hooks?.cancel();
};

internal.resumeConnections = () => {
  shared[LEFT] = 1;
  if (!hooks?.resume()) return false;
  endTolerance = hooks.tolerateErrorEvents();
  return true;
};
internal.endLossReports = () => {
  endTolerance?.();
  endTolerance = undefined;
};
internal.pauseConnections = () => hooks?.leave(false);
internal.leaveConnections = () => hooks?.leave(true);
internal.awaitsAnswers = () => hooks?.delayEnd(true) ?? false;
internal.awaitsSilence = () => hooks?.delayEnd(false) ?? false;
