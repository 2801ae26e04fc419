// Files, directories and symbolic links as such, without the names by which they are found.

const { PrivateMap } = require("internal:workspace/builtins");
const { empty, resize } = require("internal:workspace/contents");
const { noSpace } = require("internal:workspace/failures");
const { FILES_MAX } = require("internal:workspace/limits");

const { untrackedDateMs: now } = host;

const DIRECTORY = 0o040000;
const FILE = 0o100000;
const LINK = 0o120000;

/** The user that `process` names. */
const USER = 1000;

/** The smallest step that a double can add to a date until the year 2109. */
const CHANGE_STEP_MS = 2 ** -11;

const full = noSpace(`the workspace is limited to ${FILES_MAX} files`);

let count = 0;
let lastNumber = 0;
let changes = 0;
let changesOfNames = 0;
let touches = 0;

/**
 * `entries`, `parent` and `name` are those of a directory, `target` is that of a symbolic link, `contents` those of a
 * file. `links` counts the names that lead here, with a directory's own `.` and the `..` of those in it, and `opened`
 * the descriptors. Without any the node is gone. `change` tells one state of its contents from all others.
 * `touched` is the value of `touches` when the node was created, or when its mode, times or names last changed.
 * `added` is the value of `changes` when it last got a name.
 * `tag` is the name of contents that came from outside, and `mounted` the path below /mnt of what is not ours.
 * `archive` is the package that it came with, which is told of each change.
 * @typedef {object} Node
 * @property {number} number
 * @property {number} mode
 * @property {number} change
 * @property {number} added
 * @property {number} touched
 * @property {number} links
 * @property {number} opened
 * @property {number} user
 * @property {number} group
 * @property {number} readMs
 * @property {number} writtenMs
 * @property {number} changedMs
 * @property {number} madeMs
 * @property {Map<string, Node> | null} entries
 * @property {Node | null} parent
 * @property {string} name
 * @property {string | null} target
 * @property {import("./contents").Contents | null} contents
 * @property {string | null} tag
 * @property {string | null} mounted
 * @property {{ isChanged?: boolean } | null} archive
 * @property {import("./wal").WriteAheadLog | null | undefined} log of a SQLite database; undefined until it is looked up
 * @property {import("./failures").Failure} [refusal] why a mounted link is not followed
 */

/** One that takes no room in the workspace. @returns {Node} */
const uncounted = (mode, entries, target, contents) => {
  const ms = now();
  return {
    number: ++lastNumber, mode, change: 0, added: 0, touched: ++touches, links: 0, opened: 0, user: USER, group: USER,
    readMs: ms, writtenMs: ms, changedMs: ms, madeMs: ms, entries, parent: null, name: "", target, contents,
    tag: null, mounted: null, archive: null, log: null,
  };
};
exports.uncounted = uncounted;

const make = (mode, entries, target, contents) => {
  if (count === FILES_MAX) throw full;
  count++;
  return uncounted(mode, entries, target, contents);
};

exports.makeDirectory = (mode) => make(DIRECTORY | mode, new PrivateMap(), null, null);
exports.makeFile = (mode) => make(FILE | mode, null, null, empty());
exports.makeLink = (target) => make(LINK | 0o777, null, target, null);

/**
 * Gives every change a new `ctime`, even within one millisecond. Python's imports and databases rely on it.
 * @param {Node} node @param {number} ms
 */
const advanceChangeTime = (node, ms) => {
  node.changedMs = ms > node.changedMs ? ms : node.changedMs + CHANGE_STEP_MS;
};

/** Its mode, owner or names have changed. @param {Node} node */
exports.touch = (node) => {
  node.touched = ++touches;
  advanceChangeTime(node, now());
};

/** What is in it has changed. @param {Node} node */
exports.touchContents = (node) => {
  node.change = ++changes;
  // The end of the run looks for written files only if this flag is set.
  host.shared[internal.UNTIDY] = 1;
  node.tag = null;
  if (node.archive !== null) node.archive.isChanged = true;
  if (node.entries !== null) changesOfNames++;
  node.writtenMs = now();
  advanceChangeTime(node, node.writtenMs);
};

/** A name for what is in a file, as HTTP's `ETag`; nothing is read for it. @param {Node} node */
exports.tagOf = ({ change, changedMs, number, tag }) => tag ?? `${number}-${change}-${changedMs - (changedMs % 1)}`;

/** How often something in a file or a directory has changed. */
exports.changes = () => changes;

/** How often a node was created or touched. */
exports.touches = () => touches;

/** The number of the newest node. */
exports.lastNumber = () => lastNumber;

/** How often a directory has got a name, or lost one. */
exports.changesOfNames = () => changesOfNames;

/** Frees what no name and no descriptor leads to any more. @param {Node} node */
exports.release = (node) => {
  if (node.links > 0 || node.opened > 0 || node.mounted !== null) return;
  count--;
  if (node.contents !== null) resize(node.contents, 0);
};

exports.count = () => count;
