// Starts the Python interpreter of a process. host.d.ts describes the contract with the worker.

/** @import { Host, Interpreter, Reply } from "./host.js" */

import { Buffer } from "node:buffer";
import { installBridge } from "./bridge.js";
import { createBytecodeFunctions } from "./bytecode.js";
import { installDevices } from "./devices.js";
import { fileActivity } from "./files.js";
import { createMemoryCleaner } from "./free_memory.js";
import { requireJournalFiles } from "./journals.js";
import { loadRuntime, suspendable } from "./loader.js";
import { FrameReader } from "./location.js";
import { createProductAccelerator } from "./matrix_products.js";
import { trackOpenFiles } from "./open_files.js";
import { OverflowDetector } from "./overflows.js";
import { createInstaller, resolvePackages } from "./packages.js";
import { Reseeder } from "./randomness.js";
import { limitRecursion } from "./recursion.js";
import { createScheduler } from "./scheduler.js";
import { forgetSymbols } from "./symbols.js";

const { parse, stringify } = JSON;
/** The node warns of heaps whose revision has known faults. */
const REVISION = 3;
/** @type {Reply} */
const NO_RESULT = Object.freeze({ text: "None" });

const decodeImage = (/** @type {string} */ base64) => new Uint8Array(Buffer.from(base64, "base64"));

/** @param {string | undefined} encoded @returns {Reply} */
function decodeReply(encoded) {
  if (encoded === undefined) return NO_RESULT;
  const reply = parse(encoded);
  if (reply.picture !== undefined) reply.picture = decodeImage(reply.picture);
  if (reply.figures !== undefined) reply.figures = reply.figures.map(decodeImage);
  return reply;
}

/** @param {Reply} reply @returns {Reply} */
function warnOfPrivateFile(reply) {
  const path = fileActivity.privatePath;
  if (path === undefined) return reply;
  fileActivity.privatePath = undefined;
  const warning = `Only Python can read ${path}. To download a file or share it with other languages, save it in /workspace.`;
  return { ...reply, warnings: [...(reply.warnings ?? []), warning] };
}

/** @param {Host} host @returns {Promise<Interpreter>} */
export async function start(host) {
  const pyodide = await loadRuntime(host);
  const module = pyodide._module;
  limitRecursion(module, host.stackBytes);
  requireJournalFiles(module);
  const endOutput = installDevices(pyodide, host);
  const reseeder = new Reseeder(module, host, (id) => reseed(id));
  const scheduler = createScheduler(
    (id) => runCallback(id),
    () => entry.advance_cancellation(),
  );
  const overflows = new OverflowDetector(module);
  const clearFreeMemory = createMemoryCleaner(module);
  const openFiles = trackOpenFiles(module);
  const bridge = installBridge(pyodide, host);
  pyodide.registerJsModule("_mcp_v8_core", {
    list_packages: () => stringify(host.listPackages()),
    list_on_demand: () => stringify(host.listOnDemand?.() ?? { packages: [], prefixes: [] }),
    resolve_packages: (/** @type {string} */ request) => stringify(resolvePackages(host, parse(request))),
    install_package: createInstaller(pyodide, host),
    ...createBytecodeFunctions(pyodide, host),
    list_writable_files: openFiles.list,
    schedule: scheduler.schedule,
    when_idle: scheduler.whenIdle,
    forget_symbols: (/** @type {string} */ directory) => forgetSymbols(module, directory),
    directory_hint: (/** @type {string} */ text) => host.directoryHint?.(text, module.FS.cwd()),
    locate: () => void frames.location(undefined),
    track_generator: reseeder.track.bind(reseeder),
    set_seeded: reseeder.setSeeded.bind(reseeder),
    accelerate_matmul: createProductAccelerator(module, host),
    watch_ufunc: overflows.watchUfunc.bind(overflows),
    watch_dtype: overflows.watchDtype.bind(overflows),
    watch_cast: overflows.watchCast.bind(overflows),
    watch_time_cast: overflows.watchTimeCast.bind(overflows),
    widen_boolean_arithmetic: overflows.widenBooleanArithmetic.bind(overflows),
  });

  const entry = pyodide.pyimport("_mcp_v8.entry");
  await suspendable(pyodide, entry.install)();
  const execute = suspendable(pyodide, entry.run);
  const settleFiles = suspendable(pyodide, entry.settle_files);
  const runCallback = suspendable(pyodide, entry.run_callback);
  const reseed = entry.reseed.copy();
  const frames = new FrameReader(module, entry.SOURCES_ADDRESS, () => parse(entry.awaiting_frames()));

  /** The run in progress. `thread` is the thread state of its top-level code. @type {{ thread: number } | undefined} */
  let current;
  /** Whether an earlier run has left a file object open, to which this run may have written. */
  let hasBufferedFiles = false;

  /** Calls Python, even from a system call that has released the GIL. @template T @param {() => T} call @returns {T} */
  function withLock(call) {
    if (module._PyThreadState_GetUnchecked() !== 0) return call();
    const state = module._PyGILState_Ensure();
    try {
      return call();
    } finally {
      module._PyGILState_Release(state);
    }
  }

  /** @param {Reply} reply @param {boolean} hasNewFiles */
  async function flushFiles(reply, hasNewFiles) {
    const { isBuffered, warnings } = parse(/** @type {string} */ (await settleFiles(hasNewFiles)));
    hasBufferedFiles = isBuffered;
    return warnings.length === 0 ? reply : { ...reply, warnings: [...(reply.warnings ?? []), ...warnings] };
  }

  return {
    revision: REVISION,
    async run(source, { inputJson, resultBytesMax, isLastRun = false }) {
      const run = { thread: module._PyThreadState_Get() };
      current = run;
      reseeder.startRun();
      scheduler.startRun();
      bridge.beforeRun();
      try {
        const reply = decodeReply(await execute(source, inputJson, resultBytesMax, isLastRun));
        if (current !== run) return reply;
        const hasNewFiles = openFiles.hasNew();
        return warnOfPrivateFile(hasNewFiles || hasBufferedFiles ? await flushFiles(reply, hasNewFiles) : reply);
      } catch (error) {
        // The glue itself has raised, for example because memory is exhausted or the code has replaced a built-in.
        const { type = "RuntimeError", message: stack } = /** @type {Error & { type?: string }} */ (error);
        const message = "Python could not report the outcome of this run. If that happens again, reset the session to an earlier run.";
        return { error: { kind: "thrown", name: type, message, stack } };
      } finally {
        // The worker can end a run while it is suspended, and a later run may wake it.
        if (current === run) {
          current = undefined;
          bridge.afterRun();
          reseeder.endRun();
          endOutput();
          clearFreeMemory();
        }
      }
    },
    pause() {
      const run = current;
      if (run === undefined) return () => {};
      current = undefined;
      entry.pause();
      bridge.afterRun();
      reseeder.endRun();
      clearFreeMemory();
      return (isLastRun = false) => {
        current = run;
        reseeder.startRun();
        bridge.beforeRun();
        entry.resume(isLastRun);
      };
    },
    cancel: () => entry.cancel(),
    watchCleanup: () => withLock(() => entry.watch_cleanup()),
    isInCleanup: () => withLock(() => entry.is_in_cleanup()),
    variables: (withHashes = false) => parse(entry.variables(withHashes)),
    directory: () => module.FS.cwd(),
    location: () => frames.location(current?.thread),
  };
}
