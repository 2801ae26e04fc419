// The home directory of commands, `/home/user`. The first command creates it, unless `persist_tmp` is false.

const { makeDirectory } = require("internal:workspace/nodes");
const { root } = require("internal:workspace/paths");
const { add } = require("internal:workspace/tree");

/** @typedef {import("../workspace/nodes").Node} Node */

/** @param {Node} directory @param {string} name @returns {Node} */
const subdirectory = (directory, name) => {
  let node = directory.entries?.get(name);
  if (node === undefined) {
    node = /** @type {Node} */ (makeDirectory(0o755));
    add({ directory, name }, node);
  }
  if (node.entries === null) throw { code: "ENOTDIR", message: "/home or /home/user is not a directory; remove it with node:fs" };
  return node;
};

/** The name of the home directory at depth 0 of a tree that worker and node exchange. */
exports.HOME_ROOT = "home";

/** Finds the home directory, and creates it if it is missing. @returns {import("../workspace/paths").Place & { node: Node }} */
exports.homePlace = () => {
  const directory = subdirectory(root, "home");
  return { directory, name: "user", node: subdirectory(directory, "user"), isPlain: true, hasSlash: false };
};
