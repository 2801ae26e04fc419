// The contract between the worker and the glue, and the parts of Pyodide that the glue uses.

export interface Package {
  /** Normalized as in PEP 503. */
  name: string;
  version: string;
  /** The top-level modules. */
  imports: string[];
  depends: string[];
  /** False for a package that is only a dependency. */
  isListed: boolean;
  installDirectory?: "site" | "dynlib";
}

export interface Host extends Bridge.Host {
  runtimeDirectory: string;
  glueDirectory: string;
  /** The size of the native stack on which a run executes. */
  stackBytes: number;
  /** Says if a path in `text`, which is missing in `directory`, exists in the working directory of another language. Engines up to 0.7.0 lack this. */
  directoryHint?(text: string, directory: string): string | undefined;
  /** Asks the node for the operator's current list, with dependencies. */
  listPackages(): Package[];
  /** Returns the path of the package's archive. */
  installPackage(name: string): string;
  /** The packages, with their modules, and the name prefixes that download on first use. Engines up to 0.5.0 lack this. */
  listOnDemand?(): { packages: [string, string][]; prefixes: string[] };
  /** Obtains the wheels that a heap with these versions lacks. Engines up to 0.5.0 lack this. */
  resolvePackages?(wanted: object, installed: Record<string, string>): (Package & { path: string })[];
  /**
   * Fills `target` from the bytecode bundle of a wheel or of the standard library's ZIP file. Returns false if the node has
   * none yet. Engines up to 0.6.0 lack this and the next two.
   */
  readBytecode?(archivePath: string, offset: number, target: Uint8Array): boolean;
  /** Returns the wheel to compile, or no bytes for the standard library. This and the next throw, except in the node's compiler. */
  receiveArchive?(): Uint8Array;
  submitBytecode?(bundle: Uint8Array): void;
  /**
   * Stores `left × right` in `output`, or returns false if a dimension is empty or an element is outside `memory`. Each of
   * the three matrices is given as its address and the bytes to its next row and column. Engines up to 0.6.0 lack this.
   */
  multiplyMatrices?(memory: Uint8Array, itemBytes: number, rows: number, terms: number, columns: number, ...matrices: number[]): boolean;
  /** Writes random bytes, without recording that the run has read any. */
  fillSeed(bytes: Uint8Array): void;
  /** Ends the process, so that the run is never committed. */
  fatal(message: string): never;
}

export interface RunOptions {
  inputJson?: string;
  resultBytesMax: number;
  /** Whether the heap is discarded after this run. Engines up to 0.6.0 omit this. */
  isLastRun?: boolean;
}

export interface RunError {
  kind: "thrown" | "syntax";
  name: string;
  message: string;
  stack: string;
  /** The position in this run's source, counted from 1. */
  line?: number;
  column?: number;
}

export type Reply = ({ json?: string; text: string; isTruncated?: boolean } | { error: RunError }) & {
  /** All images in one. */
  picture?: Uint8Array;
  /** Each image, if there are several. */
  figures?: Uint8Array[];
  warnings?: string[];
};

export interface SourceLocation {
  /** One line for each frame, innermost first, as in JavaScript. */
  stack: string;
  line: number;
}

export interface Interpreter {
  revision: number;
  run(source: string, options: RunOptions): Promise<Reply>;
  /** Sets a durable program aside, so that other runs can use the heap. Returns the function that resumes it. */
  pause(): (isLastRun?: boolean) => void;
  /** Says that the task is cancelled, before its operations are rejected. Engines up to 0.6.0 do not call this. */
  cancel(): void;
  /** Says that the task is cancelled, so that `isInCleanup` will be called. Engines up to 0.7.0 call neither. */
  watchCleanup(): void;
  /** Whether the running Python code is the clean-up of a cancelled task. */
  isInCleanup(): boolean;
  /** Engines up to 0.7.0 ask for no hashes. */
  variables(withHashes?: boolean): { name: string; text: string; hash?: string; unhashed?: string }[];
  /** Python's working directory. */
  directory(): string;
  /** Where the user's code is executing or waiting. May be called from an interrupt. */
  location(): SourceLocation | undefined;
}

/** Emscripten's module object, with CPython's C API. Neither it nor Pyodide's internal API has published types. */
export type EmscriptenModule = Bridge.EmscriptenModule & Record<string, any>;

export interface Pyodide {
  FS: any;
  ERRNO_CODES: Record<string, number>;
  _api: Record<string, any>;
  _module: EmscriptenModule;
  mountNodeFS(path: string, hostPath: string): void;
  pyimport(name: string): any;
  registerJsModule(name: string, module: object): void;
  setInterruptBuffer(buffer: object | undefined): void;
}

/** A file, and an open file, of Emscripten's file system. */
export type FileNode = Record<string, any>;
export type FileStream = Record<string, any>;
