// Gives `bytecode.py` and `bytecode_compiler.py` access to the node's bundles. Bytes cross as ranges of the interpreter's memory.

/** @import { Host, Pyodide } from "./host.js" */

/** @param {Pyodide} pyodide @param {Host} host */
export function createBytecodeFunctions({ FS, _module: module }, host) {
  const view = (/** @type {number} */ address, /** @type {number} */ length) => module.HEAPU8.subarray(address, address + length);
  return {
    standard_library_archive: `${host.runtimeDirectory}/python_stdlib.zip`,

    /** Returns the CRC, size and wheel of a file that is as it was installed. @param {string} path */
    describe_installed_file(path) {
      // This is much faster than `FS.lookupPath`, and need not follow links.
      let node = FS.root;
      for (const name of path.slice(1).split("/")) node = FS.isDir(node?.mode) ? node.contents?.[name] : undefined;
      return node?.wheelPath === undefined || node.isModified ? undefined : `${node.crc} ${node.usedBytes} ${node.wheelPath}`;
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
