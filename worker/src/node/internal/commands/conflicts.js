// Finds the files that a command has changed although the code has changed them since the command started.

const { HOME_ROOT, homePlace } = require("internal:commands/home");
const { LOG_SUFFIX } = require("internal:workspace/database_logs");
const { root } = require("internal:workspace/paths");

/**
 * @typedef {import("../workspace/nodes").Node} Node
 * @typedef {import("./describe").EntryKinds} EntryKinds
 * @typedef {import("./describe").Version} Version
 * @typedef {{ entry: number, mode: number | null }} Replaced as in `tree.rs`
 */

const PERMISSIONS = 0o777;

/** Whether a node, its name or anything below it has changed. @param {Node} node @param {Version} since @returns {boolean} */
const hasChanged = (node, since) => {
  const pending = [node];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    if (next.change > since.changes || next.added > since.changes || next.touched > since.touches) return true;
    for (const [, child] of next.entries ?? []) pending.push(child);
  }
  return false;
};

/**
 * Also keeps a directory's mode if only the code has changed it.
 * @param {Node | undefined} node what the name refers to now
 * @param {EntryKinds} kind what the command has left under the name
 * @param {Replaced | undefined} replaced undefined if the name was free when the command started
 * @param {Version} since
 */
const isConflict = (node, { directory, file, removed }, replaced, since) => {
  if (node === undefined) return replaced !== undefined && removed === undefined;
  if (directory !== undefined && node.entries !== null) {
    if (replaced === undefined) return false;
    const mode = node.mode & PERMISSIONS;
    if (directory.mode === replaced.mode) directory.mode = mode;
    return node.added > since.changes || (mode !== replaced.mode && mode !== directory.mode);
  }
  if (file?.size === 0 && node.contents?.size === 0) return false;
  return replaced === undefined || hasChanged(node, since);
};

/** A SQLite database and its log count as one file. @param {Node | undefined} directory @param {string} name @param {Version} since */
const hasChangedPartner = (directory, name, since) => {
  const partner = directory?.entries?.get(name.endsWith(LOG_SUFFIX) ? name.slice(0, -LOG_SUFFIX.length) : name + LOG_SUFFIX);
  return partner !== undefined && partner.contents !== null && partner.change > since.changes;
};

/**
 * @param {import("./describe").Entry[]} entries the command's changes
 * @param {Replaced[]} replaced
 * @param {Version} since the version that the command started with
 * @throws {{ code: string, message: string }} if applying them would undo a change that the command has not seen
 */
exports.requireNoConflict = (entries, replaced, since) => {
  const replacedBy = new Map(replaced.map((earlier) => [earlier.entry, earlier]));
  /** @type {(Node | undefined)[]} */
  const directories = [root];
  /** @type {string[]} */
  const path = [];
  entries.forEach(({ depth, name, kind }, index) => {
    const isHome = depth === 0 && name === HOME_ROOT;
    const node = isHome ? homePlace().node : directories[depth]?.entries?.get(name);
    directories[depth + 1] = node;
    path.length = depth;
    path.push(isHome ? "home/user" : name);
    const isLogConflict = kind.file !== undefined && hasChangedPartner(directories[depth], name, since);
    if (!isLogConflict && !isConflict(node, kind, replacedBy.get(index), since)) return;
    const message = `the code changed /${path.join("/")} while the command ran, so the command changed no files; let one writer finish before the next starts`;
    throw { code: "file_conflict", message };
  });
};
