// What SQLite asks of the workspace. Paths and contents go through one array, so that no code sees SQLite's memory.

const { Buffer, isUtf8 } = require("buffer");
const { dirname, join } = require("path");
const { errorOf } = require("internal:fs/errors");
const openFiles = require("internal:sqlite/open_files");
const descriptors = require("internal:workspace/descriptors");
const { EILSEQ, EISDIR } = require("internal:workspace/failures");
const { FOLLOW, KEEP, find, realPath } = require("internal:workspace/paths");
require("internal:workspace");

const ROOM_BYTES = 64 * 1024;

const memory = new ArrayBuffer(ROOM_BYTES);
const room = Buffer.from(memory);
exports.room = room;

/** @param {number} length */
const bytes = (length) => new Uint8Array(memory, 0, length);
/** SQL and URIs can spell any bytes. @param {number} length */
const path = (length) => {
  if (!isUtf8(bytes(length))) throw EILSEQ;
  return room.toString("utf8", 0, length);
};

/** Links are followed, so that all names of a database lead to one journal. @param {string} given */
const fullPath = (given) => {
  const { name, node } = find(given, FOLLOW);
  if (node !== undefined && node.entries !== null) throw EISDIR;
  if (node !== undefined) return realPath(given);
  const target = find(given, KEEP).node?.target;
  if (target === undefined) return join(realPath(dirname(given)), name);
  return fullPath(target.startsWith("/") ? target : `${dirname(given)}/${target}`);
};

/**
 * In the order of `FileOperation` in `host/sqlite/callbacks.rs`; `length` is that of the bytes in the room.
 * @type {((length: number, a: number, b: number) => number | void)[]}
 */
const calls = Object.values({
  open: (length, flags, isLog) => openFiles.open(path(length), flags, isLog !== 0),
  close: (_, fd) => openFiles.close(fd),
  read: (length, fd, position) => openFiles.read(fd, bytes(length), position),
  write: (length, fd, position) => openFiles.write(fd, bytes(length), position),
  ftruncate: (_, fd, size) => openFiles.modify(fd, () => descriptors.truncate(fd, size)),
  size: (_, fd) => openFiles.size(fd),
  identity: (_, fd) => descriptors.nodeOf(fd).number,
  unlink: (length) => openFiles.unlink(path(length)),
  // An empty journal is none.
  access: (length) => {
    const { node } = find(path(length), FOLLOW);
    return node === undefined || node.contents?.size === 0 ? 0 : 1;
  },
  realpath: (length) => room.write(fullPath(path(length))),
  refresh: (_, fd) => Number(openFiles.refresh(fd)),
  lock: (_, fd, isFirst) => openFiles.lock(fd, isFirst !== 0),
  fsync: (_, fd) => openFiles.sync(fd),
});

/** @type {{ failure: import("../workspace/failures").Failure, name: string } | undefined} */
let last;

/** Gives the call's number, or an errno below zero. @param {number} which */
exports.onFile = (which, length, a, b) => {
  const call = calls[which];
  try {
    return call(length, a, b) ?? 0;
  } catch (failure) {
    if (!(failure?.errno < 0)) throw failure;
    last ??= { failure, name: call.name };
    return failure.errno;
  }
};

exports.forgetFailure = () => void (last = undefined);

/** Why the workspace has first refused since then. @returns {Error | undefined} */
exports.failure = () => last && errorOf(last.failure, last.name);
