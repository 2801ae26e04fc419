// The event loop, the lifetime of a run, and `process`.

declare namespace Prelude {
  interface Host {
    asyncContext: () => any;
    setAsyncContext: (context: unknown) => void;
    /** Runs the microtasks. */
    checkpoint: () => void;
    exitRun: (error: Error | undefined) => void;
    nowMs: () => number;
    /** Like `nowMs`, without the time between runs. */
    activeMs: () => number;
    /** Like `Date.now`, for a time that the run's code does not receive. */
    untrackedDateMs: () => number;
    /** Fails the run with an error, bypassing all listeners. */
    reportError: (error: unknown) => void;
    setPromiseHooks: (...hooks: (Function | undefined)[]) => void;
    stopping: () => boolean;
  }

  /** A queue whose entries before `start` have already run. */
  type Batch<Entry> = Entry[] & { start?: number };

  interface Internal {
    inspect: (value: unknown, depth?: number, charsMax?: number) => string;
    process: any;
    forgetFormatters: () => void;
    reportException: (error: unknown) => void;

    // time/ticks
    LOOP_FLAGS: number;
    /** Runs ticks and microtasks until both queues are empty. */
    checkpoint: () => void;
    discardTicks: () => void;
    queueTick: (callback: Function, args: unknown[]) => void;

    // time/timers
    WAIT_MS_MAX: number;
    /** Returns the timer's id. `onDiscard` is called if the loop drops the timer because its run has ended. */
    addTimer: (callback: () => void, delayMs: number, repeats: boolean, isReferenced: boolean, onDiscard?: () => void) => number;
    listTimers: () => { id: number; delayMs: number; repeats: boolean; isReferenced: boolean }[];
    nextTimerMs: () => number;
    removeTimer: (id: number) => void;
    restartTimer: (id: number) => boolean;
    runTimers: (lateMs?: number) => void;
    setTimerReferenced: (id: number, isReferenced: boolean) => void;

    // time/immediates
    /** Changes the number of referenced immediates, and returns it. */
    countImmediates: (change: number) => number;
    queueImmediate: (run: () => void, onDiscard: () => void) => void;
    /** Returns the entries of `batch` from `start` on, followed by those of `later`. */
    requeue: <Entry>(batch: Batch<Entry>, start: number, later: Entry[]) => Batch<Entry>;

    // messages/tasks
    createTask: (run: () => void) => object;
    queueTask: (task: object) => void;

    // calls/calls
    openCalls: () => Map<number, {
      isAhead: boolean; isAnswered: boolean; isWanting: boolean; listener: { what: string; target?: string };
    }>;

    // run/lifetime
    /** While a token is held, unreferenced timers that are due within the run's grace period still fire. */
    holdLoop: (token: object) => void;
    releaseLoop: (token: object) => void;
    /** Keeps the run alive until the returned function is called. `onStall` is called when nothing is left to wait for. */
    holdRun: (onStall: () => void) => () => void;
    /** Calls back once when the run is about to complete. The callback may schedule more work, or throw. */
    beforeRunEnd: (callback: () => void) => void;
    /** Calls back once when the run has ended in any way. */
    onRunEnd: (callback: () => void) => void;
    exitState: () => ExitState;
    /** Like `exitState`, but creates no state. */
    peekExitState: () => ExitState | undefined;
    noteExitListener: () => void;
    processHooks: {
      dispatchUncaught: (error: unknown) => boolean;
      emitBeforeExit: () => void;
      settleExitCode: (isLastRun: boolean, failureCode: number) => void;
    };
    dispatchTopLevelError: (error: unknown) => boolean;
    emitBeforeExit: () => void;
    reportStall: () => void;
    runBeforeEndHooks: () => boolean;
    runCleanupHooks: () => void;
    settleExitCode: (isLastRun: boolean, failureCode: number) => void;

    // run/waits
    describeWaits: () => string;
  }

  /** What `process` records for the current run. */
  interface ExitState {
    code: number | undefined;
    /** The error that fails the run, if `code` is not 0. */
    error: Error | undefined;
    isExiting: boolean;
    hasEmittedExit: boolean;
    /** Whether this run has added a listener for uncaught exceptions. */
    catchesTopLevel: boolean;
  }
}
