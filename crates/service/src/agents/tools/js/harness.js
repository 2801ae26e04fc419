// Runs a file tool in the agent's workspace.
//
// The model's own code shares the session and may have redefined any global. So the tools take all that they need from
// modules and literals, and define no globals themselves.

/**
 * @typedef {object} Workspace
 * @property {any} fs `node:fs`.
 * @property {any} path `node:path`.
 * @property {(name?: string | null) => string} resolve Makes a path absolute, whatever the current directory is.
 * @property {(file: string) => string} display Shortens an absolute path for the model.
 * @property {(file: string) => any} readBytes Reads a text file into a Buffer.
 * @property {(message: string) => never} fail Ends the tool with an error for the model.
 */

/**
 * @param {(workspace: Workspace, input: any) => string} tool
 * @param {unknown} input
 * @returns {Promise<{text: string, is_error: boolean}>}
 */
export default async function run(tool, input) {
  const ROOT = "/workspace";
  const FILE_BYTES_MAX = 32 << 20;
  const { default: fs } = await import("node:fs");
  const { default: path } = await import("node:path");
  /** @type {Workspace} */
  const workspace = {
    fs,
    path,
    resolve: (name) => path.resolve(ROOT, name ?? "."),
    display: (file) => (file.startsWith(`${ROOT}/`) ? file.slice(ROOT.length + 1) : file),
    readBytes(file) {
      const name = workspace.display(file);
      const stats = fs.statSync(file, { throwIfNoEntry: false });
      if (!stats) workspace.fail(`${name} does not exist. Use glob to find files.`);
      if (!stats.isFile()) workspace.fail(`${name} is not a file. Use glob to list a directory.`);
      if (stats.size > FILE_BYTES_MAX) workspace.fail(`${name} has ${stats.size} bytes, which is too large. Use run_js.`);
      const bytes = fs.readFileSync(file);
      if (bytes.subarray(0, 8192).includes(0)) workspace.fail(`${name} is a binary file of ${stats.size} bytes. Use run_js.`);
      return bytes;
    },
    fail(message) {
      throw { message };
    },
  };
  try {
    return { text: tool(workspace, input).toWellFormed(), is_error: false };
  } catch (error) {
    return { text: `${/** @type {Error} */ (error).message}`.toWellFormed(), is_error: true };
  }
}
