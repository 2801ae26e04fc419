// Disposal, results and the warm-up of tool calls (worker/src/prelude/js/run/).

declare namespace Prelude {
  interface Host {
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

    // calls/calls
    hasCleanupCall: () => boolean;
    beginCalls: () => void;
    callInstead: (receiver: ((id: number) => void) | undefined) => void;

    // console/
    identify: (object: object) => { name: string | null; tag: string };
    ownData: (object: object, key: PropertyKey) => unknown;

    // run/lifetime
    /** The top-level resources of this run, in the order of their declaration. */
    resources: () => Resource[];

    // run/disposal
    disposeLastResource: () => Promise<void>;
    hasResources: () => boolean;
    suppressError: (error: unknown, suppressed: unknown) => Error;

    // run/json_loss
    JsonLossTracker: unknown;

    // run/render
    hasJson: (value: unknown) => boolean;

    // run/warm_up_tools
    warmUpTools: () => Promise<void>;
  }

  type PromiseHooks = Record<"init" | "before" | "after" | "settled", Function | undefined>;

  /** The value of a top-level `using` declaration, and the method that disposes of it. */
  interface Resource {
    value: unknown;
    method: Function;
    isAsync: boolean;
  }
}
