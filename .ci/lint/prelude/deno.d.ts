// What the loader for Deno's crates and its ops use (worker/src/node/internal/deno/).

// The files of the crates.
declare module "ext:*";

declare namespace Prelude {
  interface Host {
    // host/modules.rs
    builtinFunction: (name: string) => ((...args: any[]) => any) | undefined;
    hasModule: (name: string) => boolean;

    // host/buffer_text.rs
    readText: (encoding: number, view: ArrayBufferView, start?: number, end?: number) => string | undefined;
    writeText: (encoding: number, view: ArrayBufferView, text: string, start?: number, end?: number) => number;

    // host/bytes.rs
    copyBytes: (source: ArrayBufferView, target: ArrayBufferView, targetStart?: number, start?: number, end?: number) => number;
    findBytes: (view: ArrayBufferView, needle: ArrayBufferView | string, start?: number) => number;
    compareBytes: (a: ArrayBufferView, b: ArrayBufferView) => number;
    isAscii: (view: ArrayBufferView) => boolean;

    // host/idna.rs
    domainToAscii: (domain: string) => string | undefined;
    punycodeDecode: (text: string) => string | undefined;
    punycodeEncode: (text: string) => string | undefined;

    // host/inspect.rs
    constructorName: (object: object) => string;
    hasType: (value: unknown, id: number) => boolean;
    typeId: (tag: string) => number;
    nonIndexKeys: (object: object, includeHidden?: boolean) => (string | symbol)[];
    previewEntries: (collection: object) => [entries: unknown[], isKeyValue: boolean];
    promiseDetails: (promise: Promise<unknown>) => [state: number, result: unknown];
    proxyDetails: (value: unknown) => [target: object, handler: object] | undefined;
    sourcePosition: (error: object) => [line: string, column: number] | undefined;

    // host/text.rs
    decode: (encoding: string, bytes: Uint8Array, fatal: boolean, ignoreBOM: boolean) => string | undefined;
    utf8Encode: (text: string) => Uint8Array;
    utf8Length: (text: string) => number;
  }

  interface ListenerEntry {
    type: string;
    callback: object;
    capture: boolean;
  }

  interface Internal {
    addAbortAlgorithm: (signal: AbortSignal, owner: unknown, run: () => void) => void;
    removeAbortAlgorithm: (signal: AbortSignal, owner: unknown) => void;
    blobAt: (address: string) => Blob | undefined;
    blobs: any;
    /** The fields that the console shows for a web object: names or keys, alternating with values. */
    hookOf: (value: object) => { pairs: any[] | undefined; isMap: boolean; hasJson: boolean } | undefined;
    createListeners: () => object;
    listenersOf: (target: EventTarget) => { all: () => ListenerEntry[] };
    modules: any;
    streams: any;
  }
}
