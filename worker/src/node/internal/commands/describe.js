// Describes the workspace to the node, which updates a checkout from the description. The format is `Tree` in
// `crates/commands/src/checkout/tree.rs`.

const { HOME_ROOT, homePlace } = require("internal:commands/home");
const { ROOT } = require("internal:cwd");
const { PIECE_BYTES, indexesOf } = require("internal:workspace/contents");
const moves = require("internal:workspace/moves");
const { changes, touches } = require("internal:workspace/nodes");
const { root } = require("internal:workspace/paths");

/** @typedef {import("../workspace/nodes").Node} Node */

/**
 * A state of the workspace, as the values of its two change counters.
 * @typedef {{ changes: number, touches: number }} Version
 */

/**
 * @typedef {object} FileEntry
 * @property {number} mode
 * @property {number} modified_ms
 * @property {number} size
 * @property {string | null} tag
 * @property {[start: number, length: number, pack: number | null, offset: number][] | null} extents
 * @property {number | null} link_group
 *
 * @typedef {object} EntryKinds exactly one property is present
 * @property {{ mode: number, is_complete: boolean }} [directory]
 * @property {FileEntry} [file]
 * @property {{ group: number }} [hard_link]
 * @property {{ target: string }} [symlink]
 * @property {{}} [unchanged]
 * @property {{}} [removed]
 *
 * @typedef {{ depth: number, name: string, kind: EntryKinds }} Entry
 * @typedef {{ packs: string[], entries: Entry[], moves?: import("../workspace/moves").Move[] }} Tree
 */

/** `DEPTH_MAX` in `tree.rs`. The node rejects a deeper entry, so the walk need not go further. */
const DEPTH_MAX = 128;
const TIME_MS_MAX = 8.64e15;
const PERMISSIONS = 0o777;
const UNCHANGED = { unchanged: {} };

/** @returns {Version} */
exports.currentVersion = () => ({ changes: changes(), touches: touches() });

/** @param {Version} version */
const isCurrent = (version) => version.changes === changes() && version.touches === touches();
exports.isCurrent = isCurrent;

/** Collects the entries that changed after one version, and their contents. */
class Description {
  /** @type {Entry[]} */
  entries = [];
  /** The index of each pack that the entries refer to. @type {Map<string, number>} */
  packs = new Map();
  /** The contents that exist only in this process. @type {Uint8Array[]} */
  body = [];
  #bodyBytes = 0;
  /** The files with several names that are already listed. @type {Set<Node>} */
  linked = new Set();
  #since;
  #relinked;

  /** @param {Version} since @param {Set<Node>} relinked the files to list under all their names */
  constructor(since, relinked) {
    this.#relinked = relinked;
    this.#since = since;
  }

  /**
   * Lists a node if it or anything below it has changed, and returns whether it did.
   * @param {string} name
   * @param {Node} node
   * @param {number} depth
   * @param {boolean} isInNewDirectory an ancestor was created or moved, so the checkout lacks everything below it
   * @returns {boolean}
   */
  visit(name, node, depth, isInNewDirectory) {
    const isNew = isInNewDirectory || node.touched > this.#since.touches;
    const isChanged = isNew || node.change > this.#since.changes || (node.links > 1 && this.#relinked.has(node));
    if (node.entries === null) {
      if (isChanged) this.#add(depth, name, this.#leafKind(node));
      return isChanged;
    }
    const count = this.#add(depth, name, { directory: { mode: node.mode & PERMISSIONS, is_complete: isChanged } });
    if (depth > DEPTH_MAX) return true;
    for (const [childName, child] of node.entries) {
      if (!this.visit(childName, child, depth + 1, isNew) && isChanged) this.#add(depth + 1, childName, UNCHANGED);
    }
    if (isChanged || this.entries.length > count) return true;
    this.entries.pop();
    return false;
  }

  /** @param {number} depth @param {string} name @param {EntryKinds} kind */
  #add(depth, name, kind) {
    return this.entries.push({ depth, name: name.toWellFormed(), kind });
  }

  /** @param {Node} node @returns {EntryKinds} */
  #leafKind(node) {
    if (node.target !== null) return { symlink: { target: node.target.toWellFormed() } };
    if (this.linked.has(node)) return { hard_link: { group: node.number } };
    if (node.links > 1) this.linked.add(node);
    const contents = /** @type {import("../workspace/contents").Contents} */ (node.contents);
    return {
      file: {
        mode: node.mode & PERMISSIONS,
        modified_ms: Math.max(-TIME_MS_MAX, Math.min(TIME_MS_MAX, Math.floor(node.writtenMs) || 0)),
        size: contents.size,
        tag: node.tag,
        extents: this.#extents(contents),
        link_group: node.links > 1 ? node.number : null,
      },
    };
  }

  /** @param {import("../workspace/contents").Contents} contents */
  #extents(contents) {
    /** @type {FileEntry["extents"]} */
    const extents = [];
    for (const { start, end, pack, offset } of contents.packed ?? []) {
      const packIndex = this.packs.get(pack) ?? this.packs.size;
      this.packs.set(pack, packIndex);
      extents.push([start, end - start, packIndex, offset]);
    }
    for (const index of indexesOf(contents)) {
      const piece = contents.pieces[index];
      extents.push([index * PIECE_BYTES, piece.length, null, this.#bodyBytes]);
      this.body.push(piece);
      this.#bodyBytes += piece.length;
    }
    return extents.sort((a, b) => a[0] - b[0]);
  }
}

/** Makes a path relative to a checkout. The node ignores one outside its roots. @param {string} path */
const inCheckout = (path) => {
  const relative = path.startsWith("/home/") ? path.replace(/^\/home\/user\//, `${HOME_ROOT}/`) : path.slice(1);
  return relative.toWellFormed();
};

/**
 * Describes what has changed after `since`, or the whole workspace if that is undefined.
 * @param {Version | undefined} since
 * @param {boolean} persistsTmp whether to include `/tmp` and the home directory
 * @returns {{ tree: Tree, body: Uint8Array[] }}
 */
exports.describe = (since, persistsTmp) => {
  const home = persistsTmp ? homePlace() : undefined;
  const name = ROOT.slice(1);
  const walk = (/** @type {Set<Node>} */ relinked) => {
    const description = new Description(since ?? { changes: -1, touches: -1 }, relinked);
    if (since !== undefined && isCurrent(since)) return description;
    description.visit(name, root.entries.get(name), 0, false);
    if (home !== undefined) {
      description.visit("tmp", root.entries.get("tmp"), 0, false);
      description.visit(HOME_ROOT, home.node, 0, home.directory.touched > (since?.touches ?? -1));
    }
    return description;
  };
  let description = walk(new Set());
  // The node recreates a listed file, so its names outside a moved directory must be linked again.
  if (since !== undefined && description.linked.size > 0) description = walk(description.linked);
  /** @type {import("../workspace/moves").Move[]} */
  const recorded = moves.after(since?.touches ?? Infinity);
  const renames = recorded.map(({ sequence, from, to }) => ({ sequence, from: inCheckout(from), to: inCheckout(to) }));
  return { tree: { packs: [...description.packs.keys()], entries: description.entries, moves: renames }, body: description.body };
};
