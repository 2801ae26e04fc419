// Starts the Python interpreter of a process. host.d.ts describes the contract with the worker.

/** @import { Host, Interpreter, Reply } from "./host.d.ts" */

import { installBridge } from "./bridge.js";
import { installDevices } from "./devices.js";
import { loadRuntime, suspendable } from "./loader.js";
import { FrameReader } from "./location.js";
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
  if (reply.picture !== undefined) reply.picture = Uint8Array.fromBase64(reply.picture);
  return reply;
}

/** @param {Host} host @returns {Promise<Interpreter>} */
export async function start(host) {
  const pyodide = await loadRuntime(host);
  const module = pyodide._module;
  limitRecursion(module, host.stackBytes);
  const endOutput = installDevices(pyodide, host);
  const reseeder = new Reseeder(module, host, (id) => reseed(id));
  const scheduler = createScheduler((id) => runCallback(id));
  /** @type {{ beforeRun?(): void, afterRun?(): void } | void} */
  const bridge = installBridge(pyodide, host);
  pyodide.registerJsModule("_mcp_v8_core", {
    list_packages: () => stringify(host.listPackages()),
    install_package: createInstaller(pyodide, host),
    schedule: scheduler.schedule,
    locate: () => void frames.location(),
    track_generator: reseeder.track.bind(reseeder),
    set_seeded: reseeder.setSeeded.bind(reseeder),
  });

  const entry = pyodide.pyimport("_mcp_v8.entry");
  await suspendable(pyodide, entry.install)();
  const execute = suspendable(pyodide, entry.run);
  const runCallback = suspendable(pyodide, entry.run_callback);
  const reseed = entry.reseed.copy();
  const frames = new FrameReader(module, entry.SOURCES_ADDRESS, () => parse(entry.awaiting_frames()));

  return {
    async run(source, { inputJson, resultBytesMax }) {
      reseeder.startRun();
      scheduler.startRun();
      frames.startRun();
      bridge?.beforeRun?.();
      try {
        return decodeReply(await execute(source, inputJson, resultBytesMax));
      } catch (error) {
        // The glue itself has raised, for example because memory is exhausted or the code has replaced a built-in.
        const { type = "RuntimeError", message: stack } = /** @type {Error & { type?: string }} */ (error);
        const message = "Python could not report the outcome of this run. If that happens again, reset the session to an earlier run.";
        return { error: { kind: "thrown", name: type, message, stack } };
      } finally {
        bridge?.afterRun?.();
        frames.endRun();
        reseeder.endRun();
        endOutput();
      }
    },
    variables: () => parse(entry.variables()),
    location: () => frames.location(),
  };
}
