// Keeps the SQLite databases that Python has open in WAL mode consistent with their other users.
//
// WebAssembly cannot share a mapped file, so Python's index of the write-ahead log (the `-shm` file) is private. Left
// alone, Python would overwrite the transactions of JavaScript and of commands, and a download would lack Python's.

import fs from "node:fs";
import { fileVersion, inodeOf } from "./files.js";

// SQLite rebuilds an index whose header is invalid.
const INDEX_HEADER_BYTES = 96;
const { closeSync, openSync } = fs;
const { O_CREAT, O_RDWR } = fs.constants;

/**
 * @typedef {object} Database
 * @property {string} path
 * @property {string} inode
 * @property {number} indexAddress
 * @property {string} version the state of the database and its log when Python last had control
 * @property {boolean} isBusy whether a connection had a transaction at that time
 */

/** @param {string} path */
const versionOf = (path) => `${fileVersion(path)} ${fileVersion(`${path}-wal`)}`;

/**
 * @param {Bridge.EmscriptenModule} module
 * @param {(path: string) => boolean} checkpoint empties the log, and returns false if a transaction prevents that
 */
export function trackDatabases(module, checkpoint) {
  /** By the stream of the index. @type {Map<Bridge.FileStream, Database>} */
  const databases = new Map();

  /** @param {Bridge.FileStream} log @param {boolean} canContinue */
  const reopenLog = ({ path, shared }, canContinue) => {
    // A program that closes the database deletes the log, because it cannot see Python's connections. A connection
    // whose transaction is outdated gets a directory instead, so that it fails with an I/O error and damages nothing.
    closeSync(shared.descriptor);
    shared.isOutdated ||= !canContinue;
    try {
      if (!shared.isOutdated) shared.descriptor = openSync(path, O_RDWR | O_CREAT);
    } catch {
      shared.isOutdated = true;
    }
    if (shared.isOutdated) shared.descriptor = openSync("/", "r");
  };

  /** @param {(database: Database, index: Bridge.FileStream) => void} action */
  const forEachOpen = (action) => {
    for (const [index, database] of [...databases]) {
      if (index.fd === null) databases.delete(index);
      else action(database, index);
    }
  };

  /** @param {Database} database @param {Bridge.FileStream} index */
  const publish = (database, index) => {
    if (inodeOf(database.path) !== database.inode) {
      databases.delete(index);
      return;
    }
    database.isBusy = !checkpoint(database.path);
    database.version = versionOf(database.path);
  };

  /** @param {Database} database @param {Bridge.FileStream} index */
  const refresh = (database, index) => {
    const { path, indexAddress, version } = database;
    if (version === versionOf(path)) return;
    const canContinue = !database.isBusy && inodeOf(path) === database.inode;
    for (const stream of module.FS.streams) {
      if (stream?.path === `${path}-wal`) reopenLog(stream, canContinue);
    }
    module.HEAPU8.fill(0, indexAddress, indexAddress + INDEX_HEADER_BYTES);
    // The checkpoint also gives the index a new salt, which makes every connection drop its page cache.
    if (canContinue) publish(database, index);
  };

  return {
    /** @param {Bridge.FileStream} stream @param {number} address where the start of the file is mapped */
    onMapped(stream, address) {
      if (!stream.path.endsWith("-shm")) return;
      const path = stream.path.slice(0, -"-shm".length);
      if (!module.FS.streams.some((log) => log?.path === `${path}-wal`)) return;
      databases.set(stream, { path, inode: inodeOf(path), indexAddress: address, version: "", isBusy: true });
    },
    /** Call this before anything else may use the files. */
    publish() {
      if (databases.size > 0) forEachOpen(publish);
    },
    /** Call this when Python has control again. */
    refresh() {
      if (databases.size > 0) forEachOpen(refresh);
    },
  };
}
