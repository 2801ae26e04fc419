// The files that SQLite has open. Uploads, Python, commands and programs on the host share neither its locks nor its
// index of a write-ahead log, so this module notices when they change a database that is locked or open in WAL mode.

const mounted = require("internal:sqlite/mounted");
const { JournalWriter, isHot } = require("internal:sqlite/rollback_journal");
const { LOG_SUFFIX, attach, markChanged } = require("internal:workspace/database_logs");
const descriptors = require("internal:workspace/descriptors");
const { EBADF, EBUSY, EROFS, because } = require("internal:workspace/failures");
const mounts = require("internal:workspace/mounts");
const { touch } = require("internal:workspace/nodes");
const { FOLLOW, find, get } = require("internal:workspace/paths");
const { add, removeFile } = require("internal:workspace/tree");

/**
 * @typedef {import("../workspace/nodes").Node} Node
 *
 * @typedef {object} OpenLog the log of a workspace database, which all its connections share
 * @property {import("../workspace/wal").WriteAheadLog} log
 * @property {string} path the database's path
 * @property {Set<number>} fds
 *
 * @typedef {object} OpenFile
 * @property {string} path
 * @property {Node} node the file itself or, for the log of a workspace database, that database
 * @property {boolean} isReadOnly
 * @property {{ file: Node | undefined }} [mountedLog] set for a log on a read-only mount, which may come and go
 * @property {import("./mounted").Reader} [reader] set for a database on a mount, once it has been locked
 * @property {Node} [lockedDatabase] the workspace database whose lock should protect this file: itself, or a journal's
 * @property {unknown} [version] the state of the files when the connection last checked
 * @property {number} [checkedOperation]
 * @property {boolean} [isWriting] whether the current transaction has written to this database
 * @property {number} [syncedOperation] the operation in which its last transaction under the current lock was written
 * @property {{ fd: number, writer: InstanceType<typeof JournalWriter> }} [fallbackJournal] replaces a journal that SQLite omits
 */

const O_RDONLY = 0;
const O_RDWR = 0o2;
const O_CREAT = 0o100;
const O_TRUNC = 0o1000;
const MODE = 0o644;
const JOURNAL_SUFFIX = "-journal";
const CHANGED = because(EBUSY, "another program changed the database while it was locked; end all transactions and retry, or reopen it");
const UNFINISHED = because(EBUSY, "the database has an unfinished transaction that this connection cannot roll back; reopen it");
const MOUNTED = because(EROFS, "SQLite cannot lock a file on a mount; change a copy in /workspace and copy it back, or use a shell command");

/** By descriptor. @type {Map<number, OpenFile>} */
const files = new Map();
/** By database. @type {Map<Node, OpenLog>} */
const openLogs = new Map();
/** The `change` of each database and rollback journal, as long as only SQLite writes it. @type {WeakMap<Node, number>} */
const expectedChanges = new WeakMap();
let operation = 0;
/** A log that SQLite is about to delete, although another program has written it. @type {string | undefined} */
let foreignLogPath;

/** Called before each call into SQLite. */
exports.beginOperation = () => {
  operation++;
  foreignLogPath = undefined;
};

/** @param {number} fd */
const fileOf = (fd) => {
  const file = files.get(fd);
  if (file === undefined) throw EBADF;
  return file;
};

/** The place of the log, unless its database has been moved or deleted. @param {OpenLog} openLog */
const placeOf = ({ log, path }) => {
  try {
    return find(path, FOLLOW).node === log.database ? find(path + LOG_SUFFIX, FOLLOW) : undefined;
  } catch {
    return undefined;
  }
};

/** A command that closes the database deletes the log, because it cannot see our connections. @param {OpenLog} openLog */
const relink = (openLog) => {
  const { log } = openLog;
  const place = log.file.links === 0 && log.isCurrent() ? placeOf(openLog) : undefined;
  if (place === undefined || place.node !== undefined) return;
  add(place, log.file);
  touch(log.file);
};

/** @param {OpenLog} openLog */
const isOutdated = ({ log }) => !log.isCurrent() || log.database.log !== log;

/** @param {Node} node */
const acceptChanges = (node) => void expectedChanges.set(node, node.change);
/** @param {Node} node */
const isUnchanged = (node) => expectedChanges.get(node) === node.change;

/**
 * Fails a transaction that another program has overtaken, unless it is in WAL mode. Its commit, and also its rollback,
 * would write outdated pages.
 * @param {OpenFile} file
 */
const requireUnchanged = ({ lockedDatabase: database, node }) => {
  if (database === undefined || openLogs.has(database)) return;
  if (isUnchanged(database) && isUnchanged(node)) return;
  // Another SQLite would have consumed the journal. So the database was replaced, and must not be rolled back.
  for (const [fd, file] of files) {
    const isJournal = file.lockedDatabase === database && file.node !== database;
    if (isJournal && !file.isReadOnly && isUnchanged(file.node)) descriptors.truncate(fd, 0);
  }
  throw CHANGED;
};

/** @param {OpenFile} journal */
const protectJournal = (journal) => {
  const path = journal.path.slice(0, -JOURNAL_SUFFIX.length);
  const database = find(path, FOLLOW).node;
  if (database?.mounted !== null || !expectedChanges.has(database)) return;
  journal.lockedDatabase = database;
  // Otherwise the journal may be the other program's.
  if (isUnchanged(database)) acceptChanges(journal.node);
};

/** @param {string} path */
const nodeAt = (path) => {
  try {
    return find(path, FOLLOW).node;
  } catch {
    return undefined;
  }
};

/** @param {number} fd */
const deleteJournal = (fd) => {
  const { node, path } = fileOf(fd);
  // The journal must not stay hot if it has been moved.
  descriptors.truncate(fd, 0);
  if (nodeAt(path) === node) removeFile(path);
};

/** Makes sure that a transaction has a journal file if it needs one. @param {OpenFile} file @param {number} pageBytes @param {number} position */
const beginWriting = (file, pageBytes, position) => {
  const path = file.path + JOURNAL_SUFFIX;
  if ([...files.values()].some((other) => other.path === path) || nodeAt(file.path) !== file.node) return;
  // With `journal_mode` off, SQLite ignores a hot journal.
  if (isHot(nodeAt(path))) throw UNFINISHED;
  // Only a commit starts at the first page, and no other program runs before it ends.
  if (position === 0) return;
  const fd = exports.open(path, O_RDWR | O_CREAT | O_TRUNC, false);
  /** @param {Uint8Array} bytes @param {number} start */
  const write = (bytes, start) => exports.write(fd, bytes, start);
  try {
    file.fallbackJournal = { fd, writer: new JournalWriter(file.node, pageBytes, write) };
  } catch (failure) {
    deleteJournal(fd);
    exports.close(fd);
    throw failure;
  }
};

/** If the transaction has failed, its journal stays for the next reader. @param {OpenFile} file */
const endWriting = (file) => {
  if (file.fallbackJournal !== undefined) exports.close(file.fallbackJournal.fd);
  file.fallbackJournal = undefined;
  file.isWriting = false;
  file.syncedOperation = undefined;
};

/** Called when a commit or a rollback has written all its pages. @param {number} fd */
exports.sync = (fd) => {
  const file = fileOf(fd);
  if (file.fallbackJournal !== undefined) {
    requireUnchanged(file);
    deleteJournal(file.fallbackJournal.fd);
  }
  endWriting(file);
  file.syncedOperation = operation;
};

/** @param {number} fd a locked database @param {Uint8Array} source @param {number} position */
const prepareWrite = (fd, source, position) => {
  const file = fileOf(fd);
  try {
    if (!file.isWriting) beginWriting(file, source.length, position);
    file.isWriting = true;
    file.fallbackJournal?.writer.savePage(source, position);
  } catch (failure) {
    // SQLite undoes a commit that then fails for an attached database. That must work without space for a journal.
    if (failure === UNFINISHED || file.syncedOperation !== operation) throw failure;
    exports.sync(fd);
    file.isWriting = true;
  }
};

/** @param {number} fd @param {OpenFile} file */
const beginMounted = (fd, file) => {
  file.reader ??= {};
  mounted.begin(fd, file.reader);
  return file.reader;
};

/** Called when a connection begins to use a database. @param {number} fd @param {boolean} isFirst whether no other has a lock */
exports.lock = (fd, isFirst) => {
  const file = fileOf(fd);
  if (file.node.mounted !== null) return void beginMounted(fd, file);
  file.lockedDatabase = file.node;
  if (!isFirst) return;
  acceptChanges(file.node);
  for (const other of files.values()) if (other.node === file.node) endWriting(other);
};

/** SQLite then opens the file read-only. @param {string} path */
const refuseMounted = (path) => {
  const { directory, node } = find(path, FOLLOW);
  if (directory.mounted === null) return;
  // SQLite drops this error, but the node's own refusal becomes a warning with the remedy.
  if (node !== undefined) mounts.change(node, { do: "may_write" });
  throw MOUNTED;
};

/** @param {string} path @param {number} flags @param {boolean} isLog */
exports.open = (path, flags, isLog) => {
  const isReadOnly = (flags & O_RDWR) === 0;
  if (!isReadOnly) refuseMounted(path);
  const databasePath = path.slice(0, -LOG_SUFFIX.length);
  const database = isLog ? find(databasePath, FOLLOW).node : undefined;
  if (database?.mounted && isReadOnly) {
    // The descriptor only reserves a number.
    const fd = descriptors.open(databasePath, O_RDONLY, MODE);
    mounted.openLog(databasePath);
    files.set(fd, { path, node: database, isReadOnly, mountedLog: { file: undefined } });
    return fd;
  }
  const known = openLogs.get(database);
  if (known !== undefined) relink(known);
  const fd = descriptors.open(path, flags, MODE);
  const node = descriptors.nodeOf(fd);
  const isWorkspaceLog = database?.contents && database.mounted === null;
  files.set(fd, { path, node: isWorkspaceLog ? database : node, isReadOnly });
  if (path.endsWith(JOURNAL_SUFFIX)) protectJournal(fileOf(fd));
  if (known !== undefined) known.fds.add(fd);
  else if (isWorkspaceLog) openLogs.set(database, { log: attach(database, node), path: databasePath, fds: new Set([fd]) });
  return fd;
};

/** @param {number} fd */
exports.close = (fd) => {
  const file = fileOf(fd);
  const { node, path } = file;
  endWriting(file);
  files.delete(fd);
  if (file.mountedLog !== undefined) mounted.closeLog(path.slice(0, -LOG_SUFFIX.length));
  const openLog = openLogs.get(node);
  if (openLog?.fds.delete(fd) && openLog.fds.size === 0) {
    openLogs.delete(node);
    if (isOutdated(openLog)) foreignLogPath = path;
    // A connection that leaves WAL mode keeps its lock.
    else acceptChanges(node);
  }
  descriptors.close(fd);
};

/** @param {string} path */
exports.unlink = (path) => {
  if (path !== foreignLogPath) removeFile(path);
};

/** @param {number} fd */
exports.size = (fd) => {
  const file = fileOf(fd);
  requireUnchanged(file);
  const { mountedLog, path } = file;
  if (mountedLog === undefined) return descriptors.nodeOf(fd).contents?.size;
  mountedLog.file = find(path, FOLLOW).node;
  return mountedLog.file?.contents?.size;
};

/** @param {number} fd @param {Uint8Array} target @param {number} position */
exports.read = (fd, target, position) => {
  const file = fileOf(fd);
  requireUnchanged(file);
  const { mountedLog, node, path, reader, version } = file;
  if (mountedLog !== undefined) return mounted.readLog(path.slice(0, -LOG_SUFFIX.length), mountedLog.file ?? get(path, FOLLOW), target, position);
  if (reader !== undefined) return mounted.read(fd, path, reader, target, position);
  const openLog = openLogs.get(node);
  // A new connection reads the database's header before it uses the log.
  if (openLog !== undefined && isOutdated(openLog) && (version !== undefined || openLog.fds.has(fd))) throw CHANGED;
  return descriptors.read(fd, target, position, true);
};

/** Writes to a file or truncates it. @param {number} fd @param {() => number | void} action */
exports.modify = (fd, action) => {
  const file = fileOf(fd);
  const openLog = openLogs.get(file.node);
  if (openLog === undefined) {
    requireUnchanged(file);
    try {
      return action();
    } finally {
      // A failed write must not prevent the rollback.
      acceptChanges(file.node);
    }
  }
  if (isOutdated(openLog)) throw CHANGED;
  relink(openLog);
  const result = action();
  openLog.log.acceptChanges();
  markChanged(openLog.log);
  return result;
};

/** @param {number} fd @param {Uint8Array} source @param {number} position */
exports.write = (fd, source, position) =>
  exports.modify(fd, () => {
    const file = fileOf(fd);
    if (file.lockedDatabase === file.node && !openLogs.has(file.node)) prepareWrite(fd, source, position);
    return descriptors.write(fd, source, position);
  });

/** The times of the host's files may advance in the kernel's ticks. This is twice the longest. */
const HOST_TICK_MS = 20;

/** @param {number} fd @param {OpenFile} file */
const refreshMounted = (fd, file) => {
  // SQLite retries after each change, so a busy writer could keep it from ever starting.
  if (!file.isReadOnly || file.checkedOperation === operation) return false;
  file.checkedOperation = operation;
  mounted.acceptIndex(file.path, beginMounted(fd, file));
  const checkedMs = host.untrackedDateMs();
  const nodes = [file.path, file.path + LOG_SUFFIX].map((path) => find(path, FOLLOW).node);
  const previous = file.version;
  file.version = nodes.map((node) => [node?.number, node?.contents?.size, node?.changedMs]).join();
  const hasChanged = file.version !== previous;
  // A further write in the same tick would leave the version as it is.
  if (nodes.some((node) => node !== undefined && Math.abs(checkedMs - node.changedMs) < HOST_TICK_MS)) file.version = "";
  return hasChanged;
};

/**
 * Follows other programs' changes to a database on which no connection has a transaction. Returns whether SQLite must
 * rebuild its index of the log, which also empties the connection's page cache.
 * @param {number} fd
 */
exports.refresh = (fd) => {
  const file = fileOf(fd);
  if (file.node.mounted !== null) return refreshMounted(fd, file);
  const openLog = openLogs.get(file.node);
  if (openLog === undefined) return false;
  const previous = file.version ?? openLog.log;
  if (isOutdated(openLog) && placeOf(openLog) !== undefined) {
    const path = openLog.path + LOG_SUFFIX;
    for (const logFd of openLog.fds) descriptors.reopen(logFd, path, O_RDWR | O_CREAT, MODE);
    openLog.log = attach(file.node, get(path, FOLLOW));
  }
  file.version = openLog.log;
  return file.version !== previous;
};
