// Gives `bytecode.py` and `bytecode_compiler.py` access to the node's bundles. Bytes cross as ranges of the interpreter's memory.

/** @import { Host, Pyodide } from "./host.js" */

/** @param {Pyodide} pyodide @param {Host} host */
export function createBytecodeFunctions({ FS, _module: module }, host) {
  const view = (/** @type {number} */ address, /** @type {number} */ length) => module.HEAPU8.subarray(address, address + length);
  return {
    /** Returns the path of the archive that a module came from. @param {string} path */
    archive_of(path) {
      if (/^\/lib\/python\d+\.zip\//.test(path)) return `${host.runtimeDirectory}/python_stdlib.zip`;
      return FS.analyzePath(path).object?.wheelPath;
    },

    /** @param {string} archivePath @param {number} offset @param {number} address @param {number} length */
    read_bytecode(archivePath, offset, address, length) {
      try {
        return host.readBytecode?.(archivePath, offset, view(address, length)) ?? false;
      } catch {
        // A pack is lost, or the run is at a memory limit. The import compiles its source instead.
        return false;
      }
    },

    receive_archive: () => host.receiveArchive?.(),
    submit_bytecode: (/** @type {number} */ address, /** @type {number} */ length) => host.submitBytecode?.(view(address, length)),
  };
}
