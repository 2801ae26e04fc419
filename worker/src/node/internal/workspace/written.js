// Finds the files that a run's code or commands have created or changed, so that the reply can link to them.

const { ROOT } = require("internal:cwd");
const { sizeOf } = require("internal:workspace/database_logs");
const { changes } = require("internal:workspace/nodes");
const { FOLLOW, get } = require("internal:workspace/paths");
const { ArrayPrototypeSort, JSONStringify, MathMax, ObjectSetPrototypeOf, StringPrototypeSlice, list } = internal.primordials;

ObjectSetPrototypeOf(exports, null);

/** @typedef {import("./nodes").Node} Node */
/** @typedef {{ path: string, node: Node }} WrittenFile */

/** `NAMED_FILES_MAX` in the node's `delivery.rs`. */
const FILES_MAX = 20;
/** How many of those go to the latest files, by each of two measures. */
const LATEST_FILES = 5;
/** Directories that tools fill for themselves. @type {Record<string, boolean | null>} */
const IS_SKIPPED = {
  __proto__: null, node_modules: true, __pycache__: true, ".git": true, ".venv": true, ".cache": true, ".npm": true, ".pytest_cache": true,
};

/** The value of `changes()` up to which writes are reported, or were not the code's. */
let reported = 0;

const skip = () => {
  reported = changes();
};
exports.skip = skip;

// A durable program reports its files at its end, and other runs may use its heap meanwhile.
internal.pauseHooks[internal.pauseHooks.length] = () => {
  const reportedAtStart = reported;
  skip();
  return () => {
    reported = reportedAtStart;
    if (changes() > reported) host.shared[internal.UNTIDY] = 1;
  };
};

/** A download of a SQLite database includes its log. @param {Map<string, Node>} siblings @param {string} name */
const isDatabaseLog = (siblings, name) => {
  const suffix = StringPrototypeSlice(name, -4);
  return (suffix === "-wal" || suffix === "-shm") && siblings.has(StringPrototypeSlice(name, 0, -4));
};

/**
 * A run's output is usually its last write, or near the workspace's root. A command's files arrive in the order of their
 * names, so only their modification times tell which was last.
 * @param {WrittenFile[]} files those nearest to the root first
 * @returns {Record<string, number | null>}
 */
const selectSizes = (files) => {
  /** @type {Record<string, number | null>} */
  const sizes = { __proto__: null };
  let count = 0;
  /** @param {WrittenFile[]} candidates @param {number} countMax */
  const add = (candidates, countMax) => {
    for (let i = 0; i < candidates.length && count < countMax; i++) {
      const { path, node } = candidates[i];
      if (path in sizes) continue;
      sizes[path] = sizeOf(node);
      count++;
    }
  };
  /** @param {(node: Node) => number} timeOf */
  const latestFirst = (timeOf) => {
    /** @type {WrittenFile[]} */
    const copy = list();
    for (let i = 0; i < files.length; i++) copy[i] = files[i];
    ArrayPrototypeSort(copy, (/** @type {WrittenFile} */ left, /** @type {WrittenFile} */ right) => timeOf(right.node) - timeOf(left.node));
    return copy;
  };
  if (files.length > FILES_MAX) {
    add(latestFirst((node) => MathMax(node.change, node.added, node.log?.file.change ?? 0)), LATEST_FILES);
    add(latestFirst((node) => node.writtenMs), 2 * LATEST_FILES);
  }
  add(files, FILES_MAX);
  return sizes;
};

/** Returns the unreported files as JSON, or "" if there are none. */
exports.take = () => {
  const since = reported;
  skip();
  if (since === reported) return "";
  /** @type {WrittenFile[]} */
  const files = list();
  /** @param {string} top @param {string} topPrefix */
  const search = (top, topPrefix) => {
    /** @type {{ entries: Map<string, Node>, prefix: string, isNew: boolean }[]} */
    const queue = list();
    queue[0] = { entries: get(top, FOLLOW).entries, prefix: topPrefix, isNew: false };
    for (let i = 0; i < queue.length; i++) {
      const { entries, prefix, isNew } = queue[i];
      entries.forEach((node, name) => {
        const hasNewPath = isNew || node.added > since;
        if (node.entries !== null) {
          // A package's directory is not a map, and loads its entries on demand.
          if (!IS_SKIPPED[name] && node.archive === null) queue[queue.length] = { entries: node.entries, prefix: `${prefix}${name}/`, isNew: hasNewPath };
        } else if (node.contents !== null && (hasNewPath || node.change > since || (node.log?.file.change ?? 0) > since)) {
          if (!isDatabaseLog(entries, name)) files[files.length] = { path: prefix + name, node };
        }
      });
    }
  };
  search(ROOT, "");
  search("/tmp", "/tmp/");
  if (files.length === 0) return "";
  return JSONStringify({ __proto__: null, sizes: selectSizes(files), omitted: MathMax(files.length - FILES_MAX, 0) });
};
