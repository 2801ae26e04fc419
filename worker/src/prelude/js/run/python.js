// Loads the Python interpreter on demand, and converts its replies for Rust (`../../python.rs`). The interpreter and
// its glue code come from the node; `crates/python/src/glue/host.d.ts` defines their interface.

const { RangeError, ReflectApply, define, globalThis, list } = internal.primordials;
const { CLEANUP, RUN, asCleanup, cancelProgram, currentOrigin, importModule, pauseHooks } = internal;
const { requireBuiltin } = internal.modules;
const { cutMiddle } = internal.text;
const { abortPython, fillSeed, markPythonLoaded, multiplyMatrices, print, shared, utf8Length } = host;
// A session may replace these globals before it loads the interpreter.
const { clearTimeout, fetch, setTimeout, signal, sleep } = /** @type {any} */ (globalThis);

/** The global property that holds the interpreter. Replacing it tries other glue code without a rebuild. */
const INTERPRETER = Symbol.for("mcp-v8.python");
/** `STACK_BYTES` in isolate/wasm_stacks.rs. */
const WASM_STACK_BYTES = 64 << 20;
// Values of `ConsoleLevel`.
const LOG_LEVEL = 0;
const ERROR_LEVEL = 4;
const WASM_PAGE_BYTES = 65536;
const ERROR_TEXT_BYTES_MAX = 1 << 17;
const VARIABLES_MAX = 10000;

/** The memory limit of the most recent Python run, and that run's number. */
const memoryLimit = { bytes: 0, run: 0 };
/** The most recent reply with a Python exception, which is also the reason of that run's rejection. @type {Prelude.PythonReply | undefined} */
let failedReply;
/** Whether the heap is discarded after the program that is resuming. */
let resumesAsLastRun = false;

/** @returns {Prelude.PythonInterpreter | undefined} */
const currentInterpreter = () => /** @type {any} */ (globalThis)[INTERPRETER];

/** @param {string} text @param {number} bytesMax */
const fits = (text, bytesMax) => text.length * 3 <= bytesMax || utf8Length(text) <= bytesMax;

/** @param {string} text @param {number} bytesMax */
const clip = (text, bytesMax) => (fits(text, bytesMax) ? text : cutMiddle(text, bytesMax));

/** What a reply has with and without an error. @param {Prelude.PythonReply} reply */
const attachmentsOf = ({ warnings, picture, figures }) => [warnings, picture, figures];

/** Returns 0 outside a Python run. */
const currentMemoryLimit = () => (memoryLimit.run === shared[RUN] ? memoryLimit.bytes : 0);

/** @param {number} bytes */
const setMemoryLimit = (bytes) => {
  memoryLimit.bytes = bytes;
  memoryLimit.run = shared[RUN];
};

// The node limits only the memory that one run adds, and kills the process. This bounds the interpreter's total, and
// lets it raise `MemoryError`.
const limitMemoryGrowth = () => {
  const { prototype } = /** @type {any} */ (globalThis).WebAssembly.Memory;
  const { grow: original } = prototype;
  const { grow } = {
    /** @this {{ buffer: ArrayBuffer }} @param {number | bigint} pages */
    grow(pages) {
      const memoryBytesMax = currentMemoryLimit();
      const isLimited = memoryBytesMax > 0 && typeof pages === "number" && pages > 0;
      if (isLimited && this.buffer.byteLength + pages * WASM_PAGE_BYTES > memoryBytesMax) {
        throw new RangeError("WebAssembly.Memory.grow(): the memory would exceed the limit `memory_mb`");
      }
      return ReflectApply(original, this, [pages]);
    },
  };
  define(prototype, "grow", grow, true);
};

/** @returns {Promise<Prelude.PythonInterpreter>} */
const load = async () => {
  const runtime = requireBuiltin("internal:python_runtime").open();
  const glue = /** @type {Prelude.PythonGlue} */ (await importModule(`${runtime.glueDirectory}/main.js`, list(), undefined));
  const interpreter = await glue.start({
    ...runtime,
    builtins: { clearTimeout, fetch, setTimeout, signal, sleep },
    callWithOrigin: (/** @type {() => unknown} */ start) => (currentOrigin() === CLEANUP ? asCleanup(start, undefined, []) : start()),
    directoryHint: (/** @type {string} */ text, /** @type {string} */ directory) =>
      requireBuiltin("internal:workspace/other_directories").hint("Python", directory, text),
    fatal: abortPython,
    fillSeed,
    multiplyMatrices,
    races: { abandon: internal.races.abandon, newestId: internal.races.newestId },
    secrets: { state: () => internal.secrets, rules: internal.secretRules },
    sockets: () => requireBuiltin("internal:net/tcp/pull_socket"),
    stackBytes: WASM_STACK_BYTES,
    tools: () => ({ callTool: requireBuiltin("internal:tools/call").callTool, globals: requireBuiltin("internal:tools/globals") }),
    write: (/** @type {1 | 2} */ fd, /** @type {string} */ text) => print(fd === 2 ? ERROR_LEVEL : LOG_LEVEL, text, true),
  });
  limitMemoryGrowth();
  define(globalThis, INTERPRETER, interpreter, false);
  return interpreter;
};

internal.runPython = async (source, inputJson, resultBytesMax, memoryBytes, isLastRun) => {
  let interpreter = currentInterpreter();
  let reply;
  setMemoryLimit(memoryBytes);
  try {
    interpreter ??= await load();
    markPythonLoaded(interpreter.revision ?? 0);
    reply = await interpreter.run(source, { inputJson, resultBytesMax, isLastRun });
  } catch (error) {
    // Python's own exceptions are replies, so the interpreter is in an unknown state.
    const message = internal.describeError(error)[1];
    return abortPython(interpreter === undefined ? `the interpreter could not be loaded: ${message}` : message);
  }
  if (reply.error) {
    failedReply = reply;
    throw reply;
  }
  const { json, text } = reply;
  const isJsonTooLong = typeof json === "string" && !fits(json, resultBytesMax);
  const textBytes = utf8Length(text);
  const isTruncated = reply.isTruncated === true || isJsonTooLong || textBytes > resultBytesMax;
  return [isJsonTooLong ? undefined : json, clip(text, resultBytesMax), isTruncated, textBytes, attachmentsOf(reply)];
};

internal.setLastPythonRun = (isLastRun) => {
  resumesAsLastRun = isLastRun;
};

// Other runs may use the heap of a paused program before it resumes.
pauseHooks[pauseHooks.length] = () => {
  const bytesMax = currentMemoryLimit();
  const resumeInterpreter = currentInterpreter()?.pause();
  return () => {
    setMemoryLimit(bytesMax);
    resumeInterpreter?.(resumesAsLastRun);
  };
};

const isPythonRun = () => currentMemoryLimit() > 0;

internal.isPythonRun = isPythonRun;
internal.isPythonInCleanup = () => isPythonRun() && currentInterpreter()?.isInCleanup?.() === true;
internal.watchPythonCleanup = () => {
  if (isPythonRun()) currentInterpreter()?.watchCleanup?.();
};

internal.cancelProgram = () => {
  cancelProgram();
  if (isPythonRun()) currentInterpreter()?.cancel?.();
};

internal.describePythonError = (thrown) => {
  const reply = failedReply;
  failedReply = undefined;
  if (reply?.error === undefined || thrown !== reply) return undefined;
  const { kind, name, message, stack, line, column } = reply.error;
  return [
    kind === "syntax", clip(name, ERROR_TEXT_BYTES_MAX), clip(message, ERROR_TEXT_BYTES_MAX), clip(stack, ERROR_TEXT_BYTES_MAX),
    line, column, attachmentsOf(reply),
  ];
};

internal.pythonVariables = (withHashes) => {
  const variables = currentInterpreter()?.variables(withHashes) ?? list();
  const rows = list();
  for (let i = 0; i < variables.length && i < VARIABLES_MAX; i++) {
    const { name, text, hash = "", unhashed = "" } = variables[i];
    rows[i] = [name, text, hash, unhashed];
  }
  return [rows, variables.length < VARIABLES_MAX ? "" : `only ${VARIABLES_MAX} Python variables are listed`];
};

internal.pythonDirectory = () => currentInterpreter()?.directory?.();

internal.pythonLocation = () => {
  const location = currentInterpreter()?.location();
  return location ? [clip(location.stack, ERROR_TEXT_BYTES_MAX), location.line] : undefined;
};
