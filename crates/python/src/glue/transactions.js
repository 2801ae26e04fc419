// Fails a SQLite transaction of Python that another program has overtaken. databases.js does that job in WAL mode.
//
// JavaScript, commands and uploads cannot see Python's locks. After one of them has written to a locked database, both a
// commit and a rollback would write outdated pages.

import fs from "node:fs";
import { fileVersion, inodeOf } from "./files.js";

const F_SETLK = 13;
const F_RDLCK = 0;
const F_UNLCK = 2;
/** The offset of `l_start` in `struct flock`. */
const START_OFFSET = 8;
/** A process locks this byte when its first connection begins to read. It unlocks from 0 when the last one ends. */
const PENDING_BYTE = 0x40000000;
const JOURNAL_SUFFIX = "-journal";
const HEADER_BYTES = 100;
const { closeSync, fstatSync, openSync, readSync, truncateSync } = fs;

/**
 * @typedef {object} Lock
 * @property {string} inode
 * @property {Snapshot} [snapshot] the files' state when Python gave up control
 * @property {Set<Bridge.FileStream | null>} [outdatedStreams] the streams that were open when the database changed
 * @property {boolean} [isReported]
 *
 * @typedef {{ header: string, modifiedMs: number, changedMs: number, journal: string }} Snapshot
 */

/** @param {string} path @returns {Snapshot | undefined} */
function snapshotOf(path) {
  let descriptor;
  try {
    descriptor = openSync(path, "r");
    const { ctimeMs, mtimeMs, size } = fstatSync(descriptor);
    const header = new Uint8Array(HEADER_BYTES);
    readSync(descriptor, header, 0, HEADER_BYTES, 0);
    return { header: `${size} ${header}`, modifiedMs: mtimeMs, changedMs: ctimeMs, journal: fileVersion(path + JOURNAL_SUFFIX) };
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/**
 * Only `ctime` separates two writes in one millisecond. A later `ctime` alone is a change of the mode or the name.
 * @param {Snapshot} before @param {Snapshot} after
 */
const wasWritten = (before, after) =>
  before.modifiedMs !== after.modifiedMs || (before.changedMs !== after.changedMs && Math.floor(after.changedMs) === after.modifiedMs);

/**
 * @param {Bridge.EmscriptenModule} module @param {Bridge.Host} host
 * @param {(path: string, type: number, start: number) => void} onMountedLock takes over for the databases on mounts
 */
export function trackTransactions(module, host, onMountedLock) {
  /** By the database's path. @type {Map<string, Lock>} */
  const locks = new Map();
  const isOpen = (/** @type {string} */ path) => module.FS.streams.some((stream) => stream?.path === path);

  module.onFileControl = (fd, command, argumentsAddress) => {
    const path = module.FS.streams[fd]?.path;
    if (command !== F_SETLK || path === undefined) return;
    const request = module.HEAPU32[argumentsAddress >>> 2];
    const type = module.HEAPU8[request];
    const start = module.HEAPU32[(request + START_OFFSET) >>> 2];
    if (path.startsWith("/mnt/")) onMountedLock(path, type, start);
    else if (type === F_RDLCK && start === PENDING_BYTE) locks.set(path, { inode: inodeOf(path) });
    else if (type === F_UNLCK && start === 0) locks.delete(path);
  };

  /** @param {Lock} lock @param {string} path */
  const detectChanges = (lock, path) => {
    const before = lock.snapshot;
    const after = before && snapshotOf(path);
    lock.snapshot = undefined;
    lock.isReported = false;
    if (before === undefined || after === undefined) return;
    if (before.header === after.header && !wasWritten(before, after) && before.journal === after.journal) return;
    lock.outdatedStreams = new Set(module.FS.streams);
    // Another SQLite would have consumed the journal. So the database was replaced, and must not be rolled back.
    const journal = path + JOURNAL_SUFFIX;
    if (before.header !== after.header && after.journal && before.journal === after.journal && isOpen(journal)) truncateSync(journal, 0);
  };

  return {
    /** Whether a stream belongs to an overtaken transaction. @param {Bridge.FileStream} stream */
    isOutdated(stream) {
      if (locks.size === 0) return false;
      const isJournal = stream.path.endsWith(JOURNAL_SUFFIX);
      const path = isJournal ? stream.path.slice(0, -JOURNAL_SUFFIX.length) : stream.path;
      const lock = locks.get(path);
      if (!lock?.outdatedStreams || !(isJournal || lock.outdatedStreams.has(stream)) || lock.inode !== inodeOf(path)) return false;
      if (!lock.isReported) host.write(2, `Another program changed ${path} during a transaction. Close its cursors, roll back, and retry.\n`);
      lock.isReported = true;
      return true;
    },
    /** Call this before anything else may use the files. */
    publish() {
      if (locks.size === 0) return;
      for (const [path, lock] of locks) lock.snapshot = isOpen(`${path}-wal`) ? undefined : snapshotOf(path);
    },
    /** Call this when Python has control again. */
    refresh: () => locks.forEach(detectChanges),
  };
}
