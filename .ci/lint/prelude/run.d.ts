// Disposal, results and the warm-up of tool calls (worker/src/prelude/js/run/).

declare namespace Prelude {
  interface Host {
    abandonCall: (id: number) => void;
    interestIn: (promise: object, sampleClosure: Function) => number;
    findCleanup: (scheduler: boolean | number, isNewJob: boolean) => boolean | number;
    isCalledFromModule: () => boolean;
  }

  interface Internal {
    // run/origin
    CLEANUP: number;
    /** Calls a function as clean-up. */
    asCleanup: (callback: Function, receiver: unknown, args: unknown[]) => any;
    /** The `Origin` of a call that the running code makes. */
    currentOrigin: () => number;
    /** Whether the running JavaScript is the clean-up of a cancelled task. */
    isInCleanup: () => boolean;
    /** Returns a callback that is clean-up if the running JavaScript is. */
    keepOrigin: (callback: Function | ((...args: any[]) => any)) => any;
    /** Forgets the code that `process.exit` has stopped. */
    resetOrigin: () => void;
    setPromiseHooks: (...hooks: (Function | undefined)[]) => void;
    /** The `Origin` of a call for which the stack has not been examined. */
    unexaminedOrigin: () => number;
    /** Starts telling clean-up from other code, until the run ends. */
    watchCleanup: () => void;

    /** Sets the function that is called before any promise is settled. */
    watchSettling: (hook: ((promise: object) => void) | undefined) => void;

    // time/timers
    watchTimers: () => () => boolean;

    // run/program
    awaitsDroppedTimer: () => boolean;
    interestIn: (promise: object) => number;

    // calls/races
    /** Records that a timer fires. */
    noteTimer: () => void;
    races: {
      /** Reports a call that Python has stopped waiting for, if a timer can be the cause. */
      abandon: (id: number) => void;
      beforeDelivery: (id: number, isLast: boolean) => void;
      begin: (call: RacedCall, operation: number, request: object) => void;
      end: (id: number) => void;
      /** The id of the latest call that may have side effects. */
      newestId: () => number;
      stopWatching: () => void;
    };

    // calls/calls
    hasCleanupCall: () => boolean;
    beginCalls: () => void;
    callInstead: (receiver: ((id: number) => void) | undefined) => void;

    // console/
    identify: (object: object) => { name: string | null; tag: string };
    behindProxies: (value: object) => any;
    prototypeOf: (object: object) => object | null;
    ownData: (object: object, key: PropertyKey) => unknown;

    // run/lifetime
    /** The top-level resources of this run, in the order of their declaration. */
    resources: () => Resource[];

    // run/disposal
    disposeLastResource: () => Promise<void>;
    hasResources: () => boolean;
    suppressError: (error: unknown, suppressed: unknown) => Error;

    // run/json
    JsonWriter: unknown;
    retainedJsonWriter: unknown;
    /** Writes JSON with exact numbers, or throws a `TypeError` that begins with the name of the value that has no JSON form. */
    exactJson: (value: unknown, nameOf: (loss: JsonLoss) => string) => { json: string | undefined; hasLiterals: boolean };
    hasJson: (value: unknown) => boolean;

    // run/warm_up_tools
    warmUpTools: () => Promise<void>;
  }

  /** A value without a JSON form. */
  interface JsonLoss {
    key: string;
    /** The way from the root, such as `.rows[0]`. */
    path: string;
    reason: string;
  }

  interface RacedCall {
    id: number;
    isAnswered: boolean;
    listener: { promise?: Promise<unknown> };
  }

  type PromiseHooks = Record<"init" | "before" | "after" | "settled", Function | undefined>;

  /** The value of a top-level `using` declaration, and the method that disposes of it. */
  interface Resource {
    value: unknown;
    method: Function;
    isAsync: boolean;
  }
}
