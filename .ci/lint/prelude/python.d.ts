// The hook for Python runs (worker/src/prelude/js/run/python.js).

declare namespace Prelude {
  interface Host {
    abortPython: (message: string) => never;
    fillSeed: (bytes: Uint8Array) => void;
    markPythonLoaded: (glueRevision: number) => void;
    multiplyMatrices: (memory: Uint8Array, ...layout: number[]) => boolean;
  }

  interface Internal {
    // console/text
    text: { cutMiddle: (text: string, bytesMax: number) => string };

    // run/describe_error
    describeError: (thrown: unknown) => [name: string, message: string, ...rest: unknown[]];

    // run/python
    isPythonInCleanup: () => boolean;
    isPythonRun: () => boolean;
    watchPythonCleanup: () => void;
    describePythonError: (thrown: unknown) => unknown[] | undefined;
    pythonLocation: () => [stack: string, line: number] | undefined;
    /** Names and texts, alternating. */
    pythonDirectory: () => string | undefined;
    pythonVariables: (withHashes: boolean) => VariableListing;
    runPython: (
      source: string, inputJson: string | undefined, resultBytesMax: number, memoryBytes: number, isLastRun: boolean,
    ) => Promise<unknown[]>;
    setLastPythonRun: (isLastRun: boolean) => void;
  }

  interface PythonGlue {
    start: (host: object) => Promise<PythonInterpreter>;
  }

  interface PythonInterpreter {
    cancel?: () => void;
    directory?: () => string;
    isInCleanup?: () => boolean;
    watchCleanup?: () => void;
    location: () => { stack: string; line: number } | undefined;
    /** Sets the current run aside, and returns a function that restores it. */
    pause: () => (isLastRun: boolean) => void;
    revision?: number;
    run: (source: string, options: { inputJson: string | undefined; resultBytesMax: number; isLastRun: boolean }) => Promise<PythonReply>;
    variables: (withHashes: boolean) => { name: string; text: string; hash?: string; unhashed?: string }[];
  }

  type PythonReply = { warnings?: string[]; picture?: Uint8Array; figures?: Uint8Array[] } & (
    | { error?: undefined; json?: string; text: string; isTruncated?: boolean }
    | { error: { kind: "thrown" | "syntax"; name: string; message: string; stack: string; line: number; column: number } }
  );
}
