// The two parameters of every prelude file (worker/src/prelude/js/README.md).
//
// `Primordials` is complete. `Host` and `Internal` declare the members that checked files use: when tsc reports that a
// member does not exist, add it with the type of its definition, here or in its subject's file in prelude/.

declare const host: Prelude.Host;
declare const internal: Prelude.Internal;

declare namespace Prelude {
  /** The functions that Rust provides (worker/src/prelude/host/). */
  interface Host {
    machine: "x86_64" | "aarch64";
    print: (level: number, text: string, isChunk?: boolean) => void;
    /** Words that both Rust and JavaScript write (worker/src/prelude/shared.rs). */
    shared: Int32Array;
  }

  /** What prelude files export to each other and to Rust. */
  interface Internal {
    // base/primordials
    primordials: Primordials;
    /** Each hook sets aside the state of a run that pauses, and returns a function that restores it. */
    pauseHooks: (() => () => void)[];
    // Indexes into `host.shared`.
    LEFT: number;
    PACKING: number;
    PROGRAM: number;
    RUN: number;
    TIMEOUT_MS: number;
    UNTIDY: number;
    KEPT_PROCESSES: number;
    WORKSPACE_MB: number;

    // time/
    clearTimers: () => void;
    /** A bit for each kind of work that the run may wait for. */
    pending: () => number;
    toWaitMs: (time: unknown, where: string) => number;

    // calls/calls
    closeCall: (call: Call) => void;
    endCalls: (cancelled?: Error) => Abandoned;
    openCall: <Reply>(operation: number, request: object, body: Uint8Array | boolean | undefined, listener: Listener<Reply>) => Call;

    // run/program
    IN_A_TASK: string;
    /** Calls `end` when `options.signal` aborts. Returns a function that removes the listener. */
    abortable: (options: { signal?: AbortSignal } | undefined, end: (reason: unknown) => void) => () => void;
    cancelProgram: () => void;
    countAbandoned: (ended: Abandoned, what: string) => void;
    hasAwaitedWait: () => boolean;
    isAwaited: (promise: Promise<unknown>) => boolean;
    isWanted: (promise: Promise<unknown>) => boolean;
    placeOf: (error: Error) => string;

    // run/combinators
    cancelCombinators: (reason: unknown, hasEndedWait: boolean) => void;

    // run/nested_bytes
    nestedBytes: (result: object) => object[];

    // run/signals
    cancelSignals: (reason: unknown) => boolean;
    reviewSignals: () => boolean;
    withdrawnSignals: () => number[];
  }

  /** An open host call. */
  interface Call {
    origin?: number;
    id: number;
  }

  /** The callbacks of a host call; calls/calls describes them. */
  interface Listener<Reply> {
    promise?: Promise<unknown>;
    what: string;
    target?: string;
    isBackground?: boolean;
    isSignal?: boolean;
    answered: (reply: Reply, replyJson: string) => void;
    came?: (piece: Uint8Array | string | undefined, end: { error?: unknown } | undefined) => void;
    wanted?: () => void;
    ended: (reason: Error) => void;
  }

  /** What was still open when a run ended: a description, its count, the next description, and so on. */
  type Abandoned = (string | number)[];

  type TypedArray =
    | Int8Array | Uint8Array | Uint8ClampedArray | Int16Array | Uint16Array | Int32Array | Uint32Array | Float32Array | Float64Array;

  /** A method that takes `this` as its first argument. */
  type Method<This, Name extends keyof This> =
    This[Name] extends (...rest: infer Rest) => infer Result ? (self: This, ...rest: Rest) => Result : never;

  /** A getter that takes `this` as its argument. */
  type Getter<This, Name extends keyof This> = (self: This) => This[Name];

  /** An array without a prototype. It is typed as an array, but only indexes and `length` work. */
  type List<Item> = Item[];

  /** The built-ins as they were before user code ran, and helpers that use only those (base/primordials). */
  interface Primordials {
    ArrayBuffer: typeof ArrayBuffer;
    DataView: typeof DataView;
    Error: typeof Error;
    Int32Array: typeof Int32Array;
    Map: typeof Map;
    Number: typeof Number;
    Promise: typeof Promise;
    RangeError: typeof RangeError;
    RegExp: typeof RegExp;
    Set: typeof Set;
    TypeError: typeof TypeError;
    Uint8Array: typeof Uint8Array;
    WeakRef: typeof WeakRef;
    WeakSet: typeof WeakSet;
    globalThis: typeof globalThis;
    ArrayPrototype: object;
    ErrorPrototype: object;
    FunctionPrototype: object;
    ObjectPrototype: object;
    RangeErrorPrototype: object;
    IteratorPrototype: object;

    ArrayIsArray: typeof Array.isArray;
    ArrayBufferIsView: typeof ArrayBuffer.isView;
    DateNow: typeof Date.now;
    JSONParse: typeof JSON.parse;
    MathFloor: typeof Math.floor;
    MathMax: typeof Math.max;
    MathMin: typeof Math.min;
    MathRound: typeof Math.round;
    MathSqrt: typeof Math.sqrt;
    MathTrunc: typeof Math.trunc;
    NumberIsFinite: typeof Number.isFinite;
    NumberParseFloat: typeof Number.parseFloat;
    NumberParseInt: typeof Number.parseInt;
    ObjectCreate: typeof Object.create;
    ObjectDefineProperty: typeof Object.defineProperty;
    ObjectFreeze: typeof Object.freeze;
    ObjectHasOwn: typeof Object.hasOwn;
    ObjectIs: typeof Object.is;
    ObjectSetPrototypeOf: typeof Object.setPrototypeOf;
    PromiseReject: typeof Promise.reject;
    PromiseResolve: typeof Promise.resolve;
    ReflectApply: typeof Reflect.apply;
    ReflectConstruct: typeof Reflect.construct;
    ReflectDefineProperty: typeof Reflect.defineProperty;
    ReflectDeleteProperty: typeof Reflect.deleteProperty;
    ReflectGetOwnPropertyDescriptor: typeof Reflect.getOwnPropertyDescriptor;
    ReflectGetPrototypeOf: typeof Reflect.getPrototypeOf;
    ReflectOwnKeys: typeof Reflect.ownKeys;
    StringFromCharCode: typeof String.fromCharCode;
    StringFromCodePoint: typeof String.fromCodePoint;
    SymbolAsyncIterator: typeof Symbol.asyncIterator;
    SymbolIterator: typeof Symbol.iterator;
    SymbolToStringTag: typeof Symbol.toStringTag;

    ArrayBufferPrototypeSlice: Method<ArrayBuffer, "slice">;
    ArrayBufferPrototypeTransfer: Method<ArrayBuffer, "transfer">;
    BigIntPrototypeValueOf: Method<bigint, "valueOf">;
    BooleanPrototypeValueOf: Method<boolean, "valueOf">;
    DatePrototypeGetTime: Method<Date, "getTime">;
    DatePrototypeToISOString: Method<Date, "toISOString">;
    FunctionPrototypeToString: Method<Function, "toString">;
    NumberPrototypeToFixed: Method<number, "toFixed">;
    NumberPrototypeToString: Method<number, "toString">;
    NumberPrototypeValueOf: Method<number, "valueOf">;
    RegExpPrototypeExec: Method<RegExp, "exec">;
    StringPrototypeCharCodeAt: Method<string, "charCodeAt">;
    StringPrototypeCodePointAt: Method<string, "codePointAt">;
    StringPrototypeEndsWith: Method<string, "endsWith">;
    StringPrototypeIncludes: Method<string, "includes">;
    StringPrototypeIndexOf: Method<string, "indexOf">;
    StringPrototypePadEnd: Method<string, "padEnd">;
    StringPrototypePadStart: Method<string, "padStart">;
    StringPrototypeRepeat: Method<string, "repeat">;
    StringPrototypeSlice: Method<string, "slice">;
    StringPrototypeStartsWith: Method<string, "startsWith">;
    StringPrototypeToLowerCase: Method<string, "toLowerCase">;
    StringPrototypeToUpperCase: Method<string, "toUpperCase">;
    StringPrototypeIsWellFormed: Method<string, "isWellFormed">;
    StringPrototypeToWellFormed: Method<string, "toWellFormed">;
    StringPrototypeValueOf: Method<string, "valueOf">;
    SymbolPrototypeToString: Method<symbol, "toString">;
    SymbolPrototypeValueOf: Method<symbol, "valueOf">;
    TypedArrayPrototypeIndexOf: Method<TypedArray, "indexOf">;
    TypedArrayPrototypeSet: Method<TypedArray, "set">;

    ArrayBufferPrototypeGetByteLength: Getter<ArrayBuffer, "byteLength">;
    ArrayBufferPrototypeGetDetached: Getter<ArrayBuffer, "detached">;
    DataViewPrototypeGetBuffer: Getter<DataView, "buffer">;
    DataViewPrototypeGetByteLength: Getter<DataView, "byteLength">;
    DataViewPrototypeGetByteOffset: Getter<DataView, "byteOffset">;
    RegExpPrototypeGetSource: Getter<RegExp, "source">;
    RegExpPrototypeGetHasIndices: Getter<RegExp, "hasIndices">;
    RegExpPrototypeGetGlobal: Getter<RegExp, "global">;
    RegExpPrototypeGetIgnoreCase: Getter<RegExp, "ignoreCase">;
    RegExpPrototypeGetMultiline: Getter<RegExp, "multiline">;
    RegExpPrototypeGetDotAll: Getter<RegExp, "dotAll">;
    RegExpPrototypeGetUnicode: Getter<RegExp, "unicode">;
    RegExpPrototypeGetUnicodeSets: Getter<RegExp, "unicodeSets">;
    RegExpPrototypeGetSticky: Getter<RegExp, "sticky">;
    SharedArrayBufferPrototypeGetByteLength: Getter<SharedArrayBuffer, "byteLength">;
    TypedArrayPrototypeGetBuffer: Getter<TypedArray, "buffer">;
    TypedArrayPrototypeGetByteLength: Getter<TypedArray, "byteLength">;
    TypedArrayPrototypeGetByteOffset: Getter<TypedArray, "byteOffset">;
    TypedArrayPrototypeGetLength: Getter<TypedArray, "length">;
    TypedArrayPrototypeGetToStringTag: (self: unknown) => string | undefined;

    ArrayPrototypeSort: <T>(self: T[], compare?: (a: T, b: T) => number) => T[];
    ErrorCaptureStackTrace: (target: object, above?: Function) => void;
    JSONStringify: <T>(value: T, replacer?: ((key: string, value: unknown) => unknown) | null, space?: string | number) =>
      T extends undefined | symbol | Function ? undefined : string;
    MapIteratorPrototypeNext: <T>(self: MapIterator<T>) => IteratorResult<T, undefined>;
    MapPrototypeClear: <K, V>(self: Map<K, V>) => void;
    MapPrototypeDelete: <K, V>(self: Map<K, V>, key: NoInfer<K>) => boolean;
    MapPrototypeEntries: <K, V>(self: Map<K, V>) => MapIterator<[K, V]>;
    MapPrototypeGet: <K, V>(self: Map<K, V>, key: NoInfer<K>) => V | undefined;
    MapPrototypeGetSize: <K, V>(self: Map<K, V>) => number;
    MapPrototypeHas: <K, V>(self: Map<K, V>, key: NoInfer<K>) => boolean;
    MapPrototypeSet: <K, V>(self: Map<K, V>, key: NoInfer<K>, value: NoInfer<V>) => Map<K, V>;
    MapPrototypeValues: <K, V>(self: Map<K, V>) => MapIterator<V>;
    PromisePrototypeThen: <T, A = T, B = never>(
      self: Promise<T>,
      fulfilled?: (value: T) => A | PromiseLike<A>,
      rejected?: (reason: unknown) => B | PromiseLike<B>,
    ) => Promise<A | B>;
    SetIteratorPrototypeNext: <T>(self: SetIterator<T>) => IteratorResult<T, undefined>;
    SetPrototypeAdd: <T>(self: Set<T>, value: NoInfer<T>) => Set<T>;
    SetPrototypeDelete: <T>(self: Set<T>, value: NoInfer<T>) => boolean;
    SetPrototypeGetSize: <T>(self: Set<T>) => number;
    SetPrototypeValues: <T>(self: Set<T>) => SetIterator<T>;
    WeakRefPrototypeDeref: <T extends WeakKey>(self: WeakRef<T>) => T | undefined;
    WeakSetPrototypeAdd: <T extends WeakKey>(self: WeakSet<T>, value: NoInfer<T>) => WeakSet<T>;
    WeakSetPrototypeDelete: <T extends WeakKey>(self: WeakSet<T>, value: NoInfer<T>) => boolean;

    Stamp: new (object: object) => object;
    define: (target: object, key: PropertyKey, value: unknown, enumerable?: boolean) => void;
    defineGlobal: (name: string, value: unknown) => void;
    errorStackGetter: (() => unknown) | undefined;
    errorStackSetter: ((value: unknown) => void) | undefined;
    iterate: (iterable: unknown, method: Function, visit: (value: unknown) => void) => void;
    iteratorClass: <State, T>(tag: string, step: (state: State) => T | undefined) => (state: State) => IteratorObject<T>;
    list: <Item = any>() => List<Item>;
    requireArguments: (given: number, needed: number, what: string) => void;
    requireDictionary: <T>(value: T, what: string) => NonNullable<T> | null;
    toUSVString: (value: unknown) => string;
    uncurryThis: <This, Rest extends unknown[], Result>(method: (this: This, ...rest: Rest) => Result) =>
      (self: This, ...rest: Rest) => Result;
    webidlInterface: (constructor: Function, tag?: string) => void;
  }
}
