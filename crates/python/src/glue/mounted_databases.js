// Gives a SQLite transaction of Python one state of a database on a mount, where the host's programs do not see its locks.
//
// The transaction notes the file's version when it begins, and checks it after each read. In WAL mode, the host's
// commits only extend the log, so they disturb a transaction only with a checkpoint or a restart of the log.
// `sqlite/mounted.js` in the worker does the same for `node:sqlite`.

import fs from "node:fs";

const MOUNTED_LOG = /^(\/mnt\/.+)-(wal|shm)$/s;
/** Emscripten's values, which are those of x86. */
const O_CREAT_EXCL = 0o300;
const F_RDLCK = 0;
const F_UNLCK = 2;
/** A process locks this byte of the database when its first connection begins to read. It unlocks from 0. */
const PENDING_BYTE = 0x40000000;
/** In WAL mode, it locks this byte of the index for each transaction. */
const READER_BYTE = 123;
/** The node answers this read only when no program is changing the database. */
const COUNTER_POSITION = 24;
const COUNTER_BYTES = 16;
const LOG_HEADER_BYTES = 32;
const ATTEMPTS_MAX = 8;
const { closeSync, fstatSync, openSync, readSync, statSync } = fs;
const { O_CREAT, O_RDWR, O_TRUNC } = fs.constants;

/** @param {number} descriptor */
function versionOf(descriptor) {
  const { ino, size, ctimeMs } = fstatSync(descriptor);
  return `${ino} ${size} ${ctimeMs}`;
}

/**
 * The version of a database that no program is changing. It is empty, and so matches no file, if there is none.
 * @param {number} descriptor @param {string | undefined} known an earlier result
 */
function quietVersionOf(descriptor, known) {
  try {
    let version = versionOf(descriptor);
    if (version === known) return version;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      readSync(descriptor, new Uint8Array(COUNTER_BYTES), 0, COUNTER_BYTES, COUNTER_POSITION);
      const previous = version;
      version = versionOf(descriptor);
      if (version === previous) return version;
    }
  } catch {
    // A lock cannot fail, so the transaction's first read does.
  }
  return "";
}

/** Call this after `mountSessionFiles`. @param {Bridge.EmscriptenModule} module @param {Bridge.Host} host */
export function trackMountedDatabases(module, host) {
  const { ERRNO_CODES, FS } = module;
  /** The version at the start of the current transactions, by the database's path. @type {Map<string, string>} */
  const versions = new Map();

  /** @param {string} path the database's */
  const changed = (path) => {
    host.write(2, `Another program changed ${path} during a transaction. Retry, or use a shell command, which can lock it.\n`);
    return new FS.ErrnoError(ERRNO_CODES.ESTALE);
  };

  /** Any other exception in a system call is fatal to the interpreter. @param {() => boolean} check */
  const holds = (check) => {
    try {
      return check();
    } catch {
      return false;
    }
  };

  /** Any file of a mount may turn out to be a database. @param {Bridge.FileStream} stream */
  const watchDatabase = (stream) => {
    const { path, shared, stream_ops: operations } = stream;
    if (!path.startsWith("/mnt/")) return stream;
    /** @type {string | undefined} */
    let cachedVersion;
    /** @type {Bridge.StreamOperations["read"]} */
    const read = (_, view, offset, length, position) => {
      const version = versions.get(path);
      if (version === undefined) return operations.read(stream, view, offset, length, position);
      if (version === "") throw changed(path);
      if (position === COUNTER_POSITION && length === COUNTER_BYTES && version !== cachedVersion) {
        // A file that has replaced the database can have the same counter, so SQLite gets one that drops its cache.
        cachedVersion = version;
        return new Uint8Array(view.buffer, view.byteOffset + offset, length).fill(0xff).length;
      }
      const count = operations.read(stream, view, offset, length, position);
      if (!holds(() => versionOf(shared.descriptor) === version)) throw changed(path);
      return count;
    };
    return Object.assign(stream, { stream_ops: { ...operations, read } });
  };

  /** Lets a stream follow the log at its path, which the host's programs create and delete. @param {Bridge.FileStream} stream */
  const watchLog = (stream) => {
    const { path, stream_ops: operations } = stream;
    /** @type {number | undefined} */
    let descriptor;
    let indexedHeader = "";
    /** @param {Uint8Array} target @param {number} position */
    const readLog = (target, position) => {
      descriptor ??= openSync(path, "r");
      return readSync(descriptor, target, 0, target.length, position);
    };
    /** @type {Bridge.StreamOperations["read"]} */
    const read = (_, view, offset, length, position) => {
      const target = new Uint8Array(view.buffer, view.byteOffset + offset, length);
      let count = 0;
      const isIntact = holds(() => {
        count = readLog(target, position);
        const header = position === 0 ? target.subarray(0, LOG_HEADER_BYTES) : new Uint8Array(LOG_HEADER_BYTES);
        // SQLite reads the header when it builds its index, and compares it with that index before each transaction.
        if (position === 0) indexedHeader = header.join();
        else readLog(header, 0);
        return header.join() === indexedHeader;
      });
      if (!isIntact) throw changed(path.slice(0, -"-wal".length));
      return count;
    };
    const getattr = () => {
      try {
        return statSync(path);
      } catch {
        return stream.node.node_ops.getattr(stream.node);
      }
    };
    const close = () => {
      if (descriptor !== undefined) closeSync(descriptor);
    };
    // SQLite only seeks from the start.
    stream.stream_ops = { ...operations, read, getattr, close, llseek: (_, offset) => offset };
  };

  /** The index that SQLite has just failed to open for writing, and opens read-only next. @type {string | undefined} */
  let refusedIndex;
  const { open } = FS;
  // SQLite cannot query a database in WAL mode without a log and an index, and a mount refuses to create them. It gets
  // an empty index, which makes it build its own from the log.
  FS.open = (path, flags, mode) => {
    const isRetry = path === refusedIndex;
    refusedIndex = undefined;
    try {
      if (!isRetry) return watchDatabase(open(path, flags, mode));
    } catch (error) {
      const [, database, suffix] = MOUNTED_LOG.exec(String(path)) ?? [];
      const isCreation = (flags & (O_RDWR | O_CREAT_EXCL | O_TRUNC)) === (O_RDWR | O_CREAT);
      if (database === undefined || !isCreation || !FS.streams.some((stream) => stream?.path === database)) throw error;
      if (suffix === "shm") {
        refusedIndex = path;
        throw error;
      }
    }
    const stream = Object.assign(open("/dev/null", 0, mode), { path });
    if (!isRetry) watchLog(stream);
    return stream;
  };

  /** The version of each stream of a database when it was last found quiet. @type {WeakMap<Bridge.FileStream, string>} */
  const quietVersions = new WeakMap();

  /** @param {string} path the database's */
  const begin = (path) => {
    const stream = FS.streams.find((other) => other?.path === path);
    if (!stream) return;
    const version = quietVersionOf(stream.shared.descriptor, quietVersions.get(stream));
    versions.set(path, version);
    quietVersions.set(stream, version);
  };

  /** Follows SQLite's locks on a file of a mount. @param {string} path @param {number} type @param {number} start */
  return (path, type, start) => {
    const isIndex = start === READER_BYTE && path.endsWith("-shm");
    const database = isIndex ? path.slice(0, -"-shm".length) : path;
    if (type === F_RDLCK && (isIndex || start === PENDING_BYTE)) begin(database);
    else if (type === F_UNLCK && (isIndex || start === 0)) versions.delete(database);
  };
}
