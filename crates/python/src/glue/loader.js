// Loads Pyodide, and makes sure that a broken interpreter ends the process.

/** @import { EmscriptenModule, Host, Pyodide } from "./host.js" */

import { constants, readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { replaceTimeFunctions } from "./local_time.js";
import { currentFrameIndex } from "./location.js";
import { editSource } from "./source_edits.js";
import { installTimeZones } from "./time_zones.js";

/** Libraries keep their caches here, because the home directory is the workspace. */
const CACHE_DIRECTORY = "/var/cache";

/**
 * The garbage collector walks the frames of suspended calls, and some of their links are on the C stack, which another
 * call may have reused (pyodide/pyodide#6464). Frames that are still in place stay visible, for a timeout's report.
 * @param {EmscriptenModule} module
 */
function hideEvictedFrames(module) {
  module.StackState = class extends module.StackState {
    #frameIndex = currentFrameIndex(module);
    #frame = module.HEAPU32[this.#frameIndex];

    /** @param {number} address */
    _save_up_to(address) {
      const savedBytes = super._save_up_to(address);
      if (savedBytes > 0) module.HEAPU32[this.#frameIndex] = 0;
      return savedBytes;
    }

    restore() {
      module.HEAPU32[this.#frameIndex] = this.#frame;
      return super.restore();
    }
  };
}

/** Evaluates Emscripten's module with the corrections, and returns its default export. @param {string} path */
function loadCorrectedModule(path) {
  const source = editSource(readFileSync(path, "utf8"));
  const url = `file://${path}`;
  return new Function(`"use strict";${source.replaceAll("import.meta.url", JSON.stringify(url))}\n//# sourceURL=${url}`)();
}

/** @param {unknown} error @returns {string} */
function describeFatalError(error) {
  const { name, message = error, status } = Object(error);
  if (name === "ExitStatus" || name === "Exit") {
    return `The Python interpreter exited with status ${status}, as after os._exit(). Use sys.exit() to end a run.`;
  }
  const advice = " Reduce the nesting of the data or calls, or raise `array_buffer_mb` if an allocation has failed.";
  return `The Python interpreter crashed (${message}).${error instanceof RangeError ? advice : ""}`;
}

/**
 * A JavaScript exception that unwinds C frames leaves CPython inconsistent, even if the session's code catches it.
 * @param {Pyodide} pyodide @param {Host} host
 */
function interceptFatalErrors({ _api: api, _module: module }, host) {
  const fail = (/** @type {unknown} */ error) => host.fatal(describeFatalError(error));
  api.fatal_error = fail;
  module.onAbort = (/** @type {unknown} */ reason) => fail(reason || "abort() was called");
  module.onExit = (/** @type {number} */ status) => fail({ name: "ExitStatus", status });
  // Pyodide turns whatever a JavaScript function throws into a Python exception, including a trap in C code that it called.
  const raiseInPython = module.handle_js_error;
  const { RuntimeError } = WebAssembly;
  module.handle_js_error = (/** @type {unknown} */ error) =>
    error instanceof RuntimeError || error instanceof module.ExitStatus ? fail(error) : raiseInPython(error);
}

/** @param {Pyodide} pyodide @param {Host} host */
function copyGluePackage({ FS, _api: api }, host) {
  const source = `${host.glueDirectory}/_mcp_v8`;
  const target = `${api.sitePackages}/_mcp_v8`;
  FS.mkdirTree(target);
  for (const name of readdirSync(source)) {
    if (name.endsWith(".py")) FS.writeFile(`${target}/${name}`, readFileSync(`${source}/${name}`, "utf8"));
  }
}

/**
 * Emscripten ignores file locks without telling the file system, so the system call itself has to be observed.
 * @param {Record<string, any> | undefined} imports @param {() => Bridge.EmscriptenModule | undefined} loadedModule
 */
function observeFileControl(imports, loadedModule) {
  const original = imports?.__syscall_fcntl64;
  if (imports === undefined || original === undefined) return;
  /** @param {number} fd @param {number} command @param {number} argumentsAddress */
  const observed = (fd, command, argumentsAddress) => {
    loadedModule()?.onFileControl?.(fd, command, argumentsAddress);
    return original(fd, command, argumentsAddress);
  };
  imports.__syscall_fcntl64 = Object.assign(observed, original);
}

/** @param {Host} host @returns {Promise<Pyodide>} */
export async function loadRuntime(host) {
  const { loadPyodide } = await import(`${host.runtimeDirectory}/pyodide.mjs`);
  const lock = JSON.parse(readFileSync(`${host.runtimeDirectory}/pyodide-lock.json`, "utf8"));
  const { binding } = process;
  // Emscripten reads the flags of open(2) through this deprecated function of Node.js, once.
  process.binding = () => ({ fs: constants });
  /** @type {Bridge.EmscriptenModule | undefined} */
  let module;
  const { instantiate } = WebAssembly;
  /** @param {any} source @param {any} [imports] @returns {Promise<any>} */
  WebAssembly.instantiate = (source, imports) => {
    observeFileControl(imports?.env, () => module);
    replaceTimeFunctions(imports?.env, () => module);
    return instantiate(source, imports);
  };
  try {
    /** @type {Pyodide} */
    const pyodide = await loadPyodide({
      indexURL: host.runtimeDirectory,
      createPyodideModule: loadCorrectedModule(`${host.runtimeDirectory}/pyodide.asm.mjs`),
      // Packages come from the operator's list, so Pyodide's own installer must not offer any.
      lockFileContents: { info: lock.info, packages: {} },
      stdin: () => null,
      stdout: (/** @type {string} */ line) => host.write(1, `${line}\n`),
      stderr: (/** @type {string} */ line) => host.write(2, `${line}\n`),
      env: {
        MPLBACKEND: "Agg",
        MPLCONFIGDIR: `${CACHE_DIRECTORY}/matplotlib`,
        // With a constant hash seed, a replay iterates over sets in the original order.
        PYTHONHASHSEED: "0",
        // A buffer would reorder the two streams, and lose an unfinished line when the run is killed.
        PYTHONUNBUFFERED: "1",
        XDG_CACHE_HOME: CACHE_DIRECTORY,
      },
    });
    module = pyodide._module;
    hideEvictedFrames(pyodide._module);
    interceptFatalErrors(pyodide, host);
    copyGluePackage(pyodide, host);
    installTimeZones(pyodide, host);
    return pyodide;
  } finally {
    process.binding = binding;
    WebAssembly.instantiate = instantiate;
  }
}

const callNow = (/** @type {() => void} */ callback) => callback();

/**
 * Wraps a Python function so that it runs on a stack of its own, which it can suspend. The function must stay referenced
 * in Python. Pyodide would wait for a turn of the event loop first, but a microtask is enough and much cheaper.
 * @param {Pyodide} pyodide @param {unknown} callable
 * @returns {(...values: unknown[]) => Promise<string | undefined>}
 */
export function suspendable({ _api: api, _module: module }, callable) {
  const address = module.PyProxy_getPtr(callable);
  const { scheduleCallback } = api;
  return (...values) => {
    api.scheduleCallback = callNow;
    const result = module.callPyObjectMaybePromising(address, values);
    api.scheduleCallback = scheduleCallback;
    return result;
  };
}
