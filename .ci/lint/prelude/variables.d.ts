declare namespace Prelude {
  /** The rows of `worker/src/prelude/variables.rs`, and a warning if some are missing. */
  type VariableListing = [rows: string[][], warning: string];

  interface Host {
    // host/hidden_state.rs
    capturedValues: (callable: unknown, known: object[]) => unknown[] | undefined;
    chainHash: (previous: string, data: string | ArrayBufferView) => string;
    hasSameLayout: (object: object, sample: object) => boolean;
    internalProperties: (object: object) => unknown[];
    isNativeHandle: (value: unknown) => boolean;
    privateValues: (object: object) => unknown[] | undefined;
  }

  interface Internal {
    createContentsHasher: (variables: Record<string, unknown>) => (value: unknown) => { hash: string; unhashed: string };
  }
}
