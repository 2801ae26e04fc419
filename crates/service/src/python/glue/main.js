// Starts the Python interpreter of a process. host.d.ts describes the contract with the worker.

/** @import { Host, Interpreter, Reply } from "./host.js" */

import { Buffer } from "node:buffer";
import { installBridge } from "./bridge.js";
import { installDevices } from "./devices.js";
import { requireJournalFiles } from "./journals.js";
import { loadRuntime, suspendable } from "./loader.js";
import { FrameReader } from "./location.js";
import { OVERFLOW_WARNING, OverflowDetector } from "./overflows.js";
import { createInstaller } from "./packages.js";
import { Reseeder } from "./randomness.js";
import { limitRecursion } from "./recursion.js";
import { createScheduler } from "./scheduler.js";

const { parse, stringify } = JSON;
/** @type {Reply} */
const NO_RESULT = Object.freeze({ text: "None" });

/** @param {string | undefined} encoded @returns {Reply} */
function decodeReply(encoded) {
  if (encoded === undefined) return NO_RESULT;
  const reply = parse(encoded);
  if (reply.picture !== undefined) reply.picture = new Uint8Array(Buffer.from(reply.picture, "base64"));
  return reply;
}

/** @param {Host} host @returns {Promise<Interpreter>} */
export async function start(host) {
  const pyodide = await loadRuntime(host);
  const module = pyodide._module;
  limitRecursion(module, host.stackBytes);
  requireJournalFiles(module);
  const endOutput = installDevices(pyodide, host);
  const reseeder = new Reseeder(module, host, (id) => reseed(id));
  const scheduler = createScheduler((id) => runCallback(id));
  const overflows = new OverflowDetector(module);
  const bridge = installBridge(pyodide, host);
  pyodide.registerJsModule("_mcp_v8_core", {
    list_packages: () => stringify(host.listPackages()),
    install_package: createInstaller(pyodide, host),
    schedule: scheduler.schedule,
    locate: () => void frames.location(undefined),
    track_generator: reseeder.track.bind(reseeder),
    set_seeded: reseeder.setSeeded.bind(reseeder),
    watch_ufunc: overflows.watchUfunc.bind(overflows),
    watch_dtype: overflows.watchDtype.bind(overflows),
    watch_cast: overflows.watchCast.bind(overflows),
    watch_time_cast: overflows.watchTimeCast.bind(overflows),
    type_modified: (/** @type {number} */ address) => void module._PyType_Modified(address),
  });

  const entry = pyodide.pyimport("_mcp_v8.entry");
  await suspendable(pyodide, entry.install)();
  const execute = suspendable(pyodide, entry.run);
  const runCallback = suspendable(pyodide, entry.run_callback);
  const reseed = entry.reseed.copy();
  const frames = new FrameReader(module, entry.SOURCES_ADDRESS, () => parse(entry.awaiting_frames()));

  /** The run in progress. `thread` is the thread state of its top-level code. @type {{ thread: number } | undefined} */
  let current;

  return {
    async run(source, { inputJson, resultBytesMax }) {
      const run = { thread: module._PyThreadState_Get() };
      current = run;
      reseeder.startRun();
      scheduler.startRun();
      overflows.hasOverflowed &&= false;
      bridge.beforeRun();
      try {
        const reply = decodeReply(await execute(source, inputJson, resultBytesMax));
        return overflows.hasOverflowed ? { ...reply, warnings: [...(reply.warnings ?? []), OVERFLOW_WARNING] } : reply;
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
      const { hasOverflowed } = overflows;
      return () => {
        current = run;
        overflows.hasOverflowed = hasOverflowed;
        reseeder.startRun();
        bridge.beforeRun();
        entry.resume();
      };
    },
    variables: () => parse(entry.variables()),
    location: () => frames.location(current?.thread),
  };
}
