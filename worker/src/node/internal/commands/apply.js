// Applies the file changes of a finished command to the workspace, all or nothing. Entries are matched to nodes level
// by level, so no symbolic link is followed.

const { HOME_ROOT, homePlace } = require("internal:commands/home");
const { held, resize, share } = require("internal:workspace/contents");
const { LOG_SUFFIX, attach } = require("internal:workspace/database_logs");
const { FILES_MAX, allBytesMax } = require("internal:workspace/limits");
const { count, makeDirectory, makeFile, makeLink, touch, touchContents } = require("internal:workspace/nodes");
const { root } = require("internal:workspace/paths");
const { add, removeEntry } = require("internal:workspace/tree");

/**
 * @typedef {import("../workspace/nodes").Node} Node
 * @typedef {import("../workspace/paths").Place} Place
 * @typedef {import("./describe").Entry} Entry
 * @typedef {import("./describe").EntryKinds} EntryKinds
 * @typedef {import("./describe").FileEntry} FileEntry
 */

const PERMISSIONS = 0o777;

/**
 * Calls `visit` with the place of each entry. It returns the node below which the entry's children are looked up.
 * @param {Entry[]} entries
 * @param {(place: Place, kind: EntryKinds) => Node | undefined} visit
 */
const walk = (entries, visit) => {
  /** @type {(Node | undefined)[]} */
  const directories = [root];
  for (const { depth, name, kind } of entries) {
    // Undefined only while planning, below a directory that does not exist yet.
    const directory = /** @type {Node} */ (directories[depth]);
    const place = { directory, name, node: directory?.entries?.get(name), isPlain: true, hasSlash: false };
    directories[depth + 1] = visit(depth === 0 && name === HOME_ROOT ? homePlace() : place, kind);
  }
};

/** Whether a node stays in place and is at most modified. @param {Node} node @param {EntryKinds} kind */
const stays = (node, { directory, file }) => {
  if (directory !== undefined) return node.entries !== null;
  if (file === undefined) return false;
  return file.extents === null || (node.contents !== null && node.links === 1);
};

/**
 * Finds the names to remove and the files to empty, and computes the size of the workspace after the changes.
 * @param {Entry[]} entries
 */
const plan = (entries) => {
  const result = { removed: /** @type {Place[]} */ ([]), emptied: /** @type {Node[]} */ ([]), files: count(), bytes: held() };
  /** @type {Map<Node, number>} */
  const lostNames = new Map();
  /** @param {Node} node */
  const subtract = (node) => {
    if (node.entries !== null) {
      for (const [, child] of node.entries) subtract(child);
    } else {
      const lost = (lostNames.get(node) ?? 0) + 1;
      if (node.links > 1) lostNames.set(node, lost);
      if (lost < node.links) return;
    }
    if (node.opened > 0) return;
    result.files--;
    result.bytes -= node.contents?.held ?? 0;
  };
  walk(entries, (place, kind) => {
    const extents = kind.file?.extents;
    for (const [, length] of extents ?? []) result.bytes += length;
    if (place.node !== undefined && stays(place.node, kind)) {
      if (extents) {
        result.emptied.push(place.node);
        result.bytes -= place.node.contents?.held ?? 0;
      }
      return place.node;
    }
    if (place.node !== undefined) {
      result.removed.push(place);
      subtract(place.node);
    }
    if (kind.directory || kind.symlink || extents) result.files++;
    return undefined;
  });
  return result;
};

/** @param {Place} place @param {Node} node */
const create = (place, node) => {
  add(place, node);
  return node;
};

/** @param {Node} node @param {number} mode */
const setMode = (node, mode) => {
  if ((node.mode & PERMISSIONS) === mode) return;
  node.mode = (node.mode & ~PERMISSIONS) | mode;
  touch(node);
};

/** @param {Node} node @param {FileEntry} file @param {string[]} packs */
const updateFile = (node, file, packs) => {
  if (file.extents !== null) {
    const extents = file.extents.map(([start, length, pack, offset]) => ({ start, end: start + length, pack: packs[/** @type {number} */ (pack)], offset }));
    share(node.contents, extents);
    resize(node.contents, file.size);
    touchContents(node);
    node.tag = file.tag;
  }
  setMode(node, file.mode);
  node.writtenMs = file.modified_ms;
  touch(node);
};

/**
 * Applies the changes. Returns false if some were skipped because their files no longer exist.
 * @param {import("./describe").Tree} changes
 * @throws {{ code: string, message: string }} if the workspace has no room for them, in which case it is unchanged
 */
exports.apply = ({ packs, entries }) => {
  const { removed, emptied, files, bytes } = plan(entries);
  if (files > FILES_MAX || bytes > allBytesMax()) {
    const limit = files > FILES_MAX ? `${FILES_MAX} files` : `${allBytesMax() / 2 ** 20} MiB (--workspace-mb)`;
    throw { code: "command_limit", message: `the command's files exceed the workspace limit of ${limit}` };
  }
  for (const place of removed) removeEntry(place);
  for (const node of emptied) resize(node.contents, 0);
  /** @type {Map<number, Node>} */
  const linkGroups = new Map();
  let isExact = true;
  /** The SQLite logs that the command has left behind. @type {[Place, Node][]} */
  const logs = [];
  walk(entries, (place, { directory, file, hard_link: hardLink, symlink }) => {
    if (directory !== undefined) {
      const node = place.node ?? create(place, makeDirectory(directory.mode));
      setMode(node, directory.mode);
      return node;
    }
    if (symlink !== undefined) {
      create(place, makeLink(symlink.target));
    } else if (file !== undefined && (file.extents !== null || place.node?.contents)) {
      const node = place.node ?? create(place, makeFile(file.mode));
      updateFile(node, file, packs);
      if (file.extents !== null && place.name.endsWith(LOG_SUFFIX)) logs.push([place, node]);
      if (file.link_group !== null) linkGroups.set(file.link_group, node);
    } else if (hardLink !== undefined && linkGroups.has(hardLink.group)) {
      touch(create(place, /** @type {Node} */ (linkGroups.get(hardLink.group))));
    } else if (file !== undefined || hardLink !== undefined) {
      isExact = false;
    }
    return undefined;
  });
  for (const [{ directory, name }, log] of logs) {
    const database = directory.entries?.get(name.slice(0, -LOG_SUFFIX.length));
    if (database?.contents?.size) attach(database, log);
  }
  return isExact;
};
