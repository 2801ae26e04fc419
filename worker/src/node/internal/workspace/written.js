// Finds the files that a run's code or commands have created or changed, so that the reply can link to them.

const { ROOT } = require("internal:cwd");
const { sizeOf } = require("internal:workspace/database_logs");
const { changes } = require("internal:workspace/nodes");
const { FOLLOW, get } = require("internal:workspace/paths");
const { JSONStringify, ObjectSetPrototypeOf, StringPrototypeSlice, list } = internal.primordials;

ObjectSetPrototypeOf(exports, null);

/** @typedef {import("./nodes").Node} Node */

/** `NAMED_FILES_MAX` in the node's `delivery.rs`. */
const FILES_MAX = 20;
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

/** Returns the unreported files as JSON, or "" if there are none. Those nearest to the workspace's root come first. */
exports.take = () => {
  const since = reported;
  skip();
  if (since === reported) return "";
  /** @type {Record<string, number | null>} */
  const sizes = { __proto__: null };
  let count = 0;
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
          if (!isDatabaseLog(entries, name) && count++ < FILES_MAX) sizes[prefix + name] = sizeOf(node);
        }
      });
    }
  };
  search(ROOT, "");
  search("/tmp", "/tmp/");
  return count === 0 ? "" : JSONStringify({ __proto__: null, sizes, omitted: count > FILES_MAX ? count - FILES_MAX : 0 });
};
