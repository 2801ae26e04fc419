// The optional features of a run (worker/src/prelude/js/run/features.js).

declare namespace Prelude {
  /** The settings of each feature that the node has announced. */
  interface Features {
    __proto__?: null;
    /** `approve` lists the patterns of the tools that need an approval. */
    tools?: { servers: string[]; approve: string[]; client?: string[] };
    agent?: unknown;
    commands?: unknown;
    keeps_processes?: boolean;
  }

  interface Internal {
    features(): Features;
    setFeatures(json: string): void;
  }
}
