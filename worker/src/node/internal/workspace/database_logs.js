// A SQLite database in WAL mode keeps its latest transactions in a second file, its log. Everything except SQLite and
// commands reads the database with those transactions applied, so a copy of the one file is complete. A real checkpoint
// cannot do that job: an open reader blocks it, and a download must not change the session.

const { PrivateMap } = require("internal:workspace/builtins");
const { read, resize } = require("internal:workspace/contents");
const nodes = require("internal:workspace/nodes");
const { FOLLOW, find } = require("internal:workspace/paths");

/** @typedef {import("./nodes").Node} Node @typedef {import("./wal").WriteAheadLog} WriteAheadLog */

const LOG_SUFFIX = "-wal";
exports.LOG_SUFFIX = LOG_SUFFIX;
const PAGE_BYTES_MIN = 512;
/** The first three bytes of a write-ahead log and of a rollback journal. */
const LOG_MAGIC = 0x377f06;
const JOURNAL_MAGIC = 0xd9d505;

/** The logs that have changed in this run, by database. @type {Map<Node, WriteAheadLog>} */
const changed = new PrivateMap();

/** @param {WriteAheadLog} log */
const markChanged = (log) => {
  changed.set(log.database, log);
  host.shared[internal.UNTIDY] = 1;
};
exports.markChanged = markChanged;

/** Records that a file is the log of a database. @param {Node} database @param {Node} file @returns {WriteAheadLog} */
const attach = (database, file) => {
  if (database.log?.file === file && database.log.isCurrent()) return database.log;
  const log = new (require("internal:workspace/wal").WriteAheadLog)(database, file);
  if (database.mounted === null) markChanged(log);
  database.log = log;
  return log;
};
exports.attach = attach;

/** A mounted file has no history, so its log is found by name. An older log may belong to a replaced database. @param {Node} node */
const attachMounted = (node) => {
  node.log = null;
  if (!node.contents?.size || node.contents.size % PAGE_BYTES_MIN !== 0) return;
  try {
    const file = node.parent?.entries?.get(node.name + LOG_SUFFIX);
    if (file?.contents && file.writtenMs >= node.writtenMs) attach(node, file).update();
  } catch (/** @type {any} */ failure) {
    if (failure?.errno === undefined) throw failure;
    // The file stays readable if its neighbour is not.
    node.log = null;
  }
};

/** The log to apply when a file is read, if it has committed transactions. @param {Node} node @returns {WriteAheadLog | undefined} */
const logOf = (node) => {
  if (node.log === undefined) attachMounted(node);
  const { log } = node;
  if (!log?.isCurrent()) return undefined;
  log.update();
  return log.size > 0 ? log : undefined;
};
exports.logOf = logOf;

/** A file's size with its log applied. @param {Node} node */
exports.sizeOf = (node) => logOf(node)?.size ?? node.contents?.size ?? 0;

/** A file's ETag, which also changes with each transaction in its log. @param {Node} node */
exports.tagOf = (node) => {
  const log = logOf(node);
  return log === undefined ? nodes.tagOf(node) : `${nodes.tagOf(node)}-${log.checksum[0]}-${log.checksum[1]}`;
};

/** @param {NonNullable<Node["contents"]>} contents @param {number} magic */
const hasMagic = (contents, magic) => {
  const start = new Uint8Array(3);
  read(contents, 0, start);
  return ((start[0] << 16) | (start[1] << 8) | start[2]) === magic;
};

/** Whether a file is a write-ahead log. @param {Node | undefined} file */
exports.isLog = (file) => !!file?.contents && hasMagic(file.contents, LOG_MAGIC);

/** Empties a file that an open connection has written. @param {Node | undefined} file @param {number} magic */
const discardIfOpen = (file, magic) => {
  if (!file?.contents || file.opened === 0 || file.tag !== null || !hasMagic(file.contents, magic)) return;
  resize(file.contents, 0);
  nodes.touchContents(file);
};

/**
 * Empties the log of a database that is being replaced, because SQLite would apply it to the new one.
 * @param {Node} node @param {string} path
 */
exports.discardLog = (node, path) => {
  if (node.mounted !== null) return;
  // Rollback journals and Python's logs are not attached.
  if (node.opened > 0) {
    const { directory, name } = find(path, FOLLOW);
    discardIfOpen(directory.entries?.get(`${name}-journal`), JOURNAL_MAGIC);
    if (!node.log?.isCurrent()) discardIfOpen(directory.entries?.get(name + LOG_SUFFIX), LOG_MAGIC);
  }
  if (!node.log?.isCurrent()) return;
  resize(node.log.file.contents, 0);
  nodes.touchContents(node.log.file);
  node.log = null;
};

/** Indexes the changed logs at the end of a run. The inspection behind a download cannot read packs. */
exports.indexChangedLogs = () => {
  for (const { 1: log } of changed) {
    if (log.isCurrent()) log.update();
    changed.delete(log.database);
  }
};
