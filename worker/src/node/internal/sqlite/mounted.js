// Gives a transaction one state of a database on a mount, where the host's programs do not see its locks.
//
// The transaction notes the file's version when it begins, and checks it after each read. In WAL mode, the host's
// commits only extend the log, so they disturb a transaction only with a checkpoint or a restart of the log.
// `mounted_databases.js` in Python's glue does the same.

const contents = require("internal:workspace/contents");
const descriptors = require("internal:workspace/descriptors");
const { EBUSY, because } = require("internal:workspace/failures");

/**
 * @typedef {object} Reader the state of one descriptor
 * @property {string} [version] that of the database when the connection's transaction began
 * @property {boolean} [isCacheOutdated]
 *
 * @typedef {object} Index what the shared index of a log was built from
 * @property {string} [version] that of the database
 * @property {string} [header] that of the log
 * @property {number} users
 */

/** The node answers this read only when no program is changing the database. */
const COUNTER_POSITION = 24;
const COUNTER_BYTES = 16;
const LOG_HEADER_BYTES = 32;
const ATTEMPTS_MAX = 8;
const CHANGED = because(EBUSY, "another program changed the database during the transaction; retry, or use a shell command, which can lock it");

/** By the database's path. @type {Map<string, Index>} */
const indexes = new Map();

/** @param {number} fd */
const versionOf = (fd) => {
  const node = descriptors.nodeOf(fd);
  return `${node.number} ${node.contents?.size} ${node.changedMs}`;
};

/** @param {string} path the database's */
exports.openLog = (path) => {
  const index = indexes.get(path) ?? { users: 0 };
  index.users++;
  indexes.set(path, index);
};

/** @param {string} path the database's */
exports.closeLog = (path) => {
  const index = indexes.get(path);
  if (index !== undefined && --index.users === 0) indexes.delete(path);
};

/** Begins a transaction. @param {number} fd @param {Reader} reader */
exports.begin = (fd, reader) => {
  let version = versionOf(fd);
  if (version === reader.version) return;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    descriptors.read(fd, new Uint8Array(COUNTER_BYTES), COUNTER_POSITION, true);
    const previous = version;
    version = versionOf(fd);
    if (version !== previous) continue;
    reader.version = version;
    reader.isCacheOutdated = true;
    return;
  }
  throw CHANGED;
};

/** Notes that the index of the log matches the database as `reader` has just found it. @param {string} path @param {Reader} reader */
exports.acceptIndex = (path, reader) => {
  const index = indexes.get(path);
  if (index !== undefined) index.version = reader.version;
};

/** @param {number} fd @param {string} path @param {Reader} reader @param {Uint8Array} target @param {number} position */
exports.read = (fd, path, reader, target, position) => {
  const isCounter = position === COUNTER_POSITION && target.length === COUNTER_BYTES;
  if (isCounter && reader.isCacheOutdated) {
    // A file that has replaced the database can have the same counter, so SQLite gets one that drops its cache.
    reader.isCacheOutdated = false;
    return target.fill(0xff).length;
  }
  const length = descriptors.read(fd, target, position, true);
  // A new connection reads the first page before it joins the index.
  const indexed = position === 0 ? undefined : indexes.get(path)?.version;
  if (versionOf(fd) !== reader.version || (indexed !== undefined && indexed !== reader.version)) throw CHANGED;
  return length;
};

/** @param {string} path the database's @param {import("../workspace/nodes").Node} log @param {Uint8Array} target @param {number} position */
exports.readLog = (path, log, target, position) => {
  const length = contents.read(log.contents, position, target);
  const index = /** @type {Index} */ (indexes.get(path));
  // SQLite reads the header only to rebuild the index.
  if (position === 0) {
    index.header = target.subarray(0, Math.min(length, LOG_HEADER_BYTES)).join();
    return length;
  }
  const header = new Uint8Array(LOG_HEADER_BYTES);
  contents.read(log.contents, 0, header);
  if (header.join() !== index.header) throw CHANGED;
  return length;
};
