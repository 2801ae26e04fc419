// Open files. Descriptors are numbers, the lowest that is free; they stay in a session, as the files do.

const { copy, read, resize, write } = require("internal:workspace/contents");
const { discardLog, logOf } = require("internal:workspace/database_logs");
const { EBADF, EEXIST, EINVAL, EISDIR, ELOOP, EMFILE, ENOENT, ENOTDIR } = require("internal:workspace/failures");
const { DESCRIPTORS_MAX } = require("internal:workspace/limits");
const mounts = require("internal:workspace/mounts");
const { makeFile, release, touchContents } = require("internal:workspace/nodes");
const { FOLLOW, KEEP, MAKE, NAME, find, get } = require("internal:workspace/paths");
const { add, removeFile } = require("internal:workspace/tree");

/** @typedef {import("./nodes").Node} Node */

const O_WRONLY = 0o1;
const O_RDWR = 0o2;
const O_CREAT = 0o100;
const O_EXCL = 0o200;
const O_TRUNC = 0o1000;
const O_APPEND = 0o2000;
const O_DIRECTORY = 0o200000;
const O_NOFOLLOW = 0o400000;
const ACCESS = O_WRONLY | O_RDWR;

/** The first three are those of a process's own input and output. */
const FIRST = 3;

/** @typedef {{ node: Node, flags: number, position: number }} Descriptor */

/** @type {(Descriptor | null)[]} */
const table = [];

const canRead = ({ flags }) => (flags & ACCESS) !== O_WRONLY;
const canWrite = ({ flags }) => (flags & ACCESS) !== 0;

/** @returns {Descriptor} */
const opened = (fd) => {
  const descriptor = table[fd - FIRST];
  if (descriptor === undefined || descriptor === null) throw EBADF;
  return descriptor;
};

/** The file that a path means, made when it may be. @param {string} path @returns {Node} */
const findToOpen = (path, flags, mode) => {
  const isFollowed = (flags & (O_EXCL | O_NOFOLLOW)) === 0;
  if ((flags & O_CREAT) === 0) return get(path, isFollowed ? FOLLOW : KEEP);
  const place = find(path, isFollowed ? MAKE : NAME);
  const { node } = place;
  if (place.isPlain && place.hasSlash) throw EISDIR;
  if (node === undefined) {
    if (place.directory.links === 0) throw ENOENT;
    if (place.directory.mounted !== null) {
      mounts.changeName(place, { do: "make_file", mode, is_new: (flags & O_EXCL) !== 0 });
      return get(path, FOLLOW);
    }
    const file = makeFile(mode);
    add(place, file);
    return file;
  }
  if ((flags & O_EXCL) !== 0) throw EEXIST;
  if (node.entries !== null) throw EISDIR;
  return node;
};

/** Opens a file and gives its descriptor. @param {string} path */
exports.open = (path, flags, mode, isReplacing = (flags & O_TRUNC) !== 0) => {
  let index = 0;
  while (index < table.length && table[index] !== null) index++;
  if (index === DESCRIPTORS_MAX) throw EMFILE;
  const node = findToOpen(path, flags, mode);
  if (node.target !== null) throw ELOOP;
  if (node.entries === null && (flags & O_DIRECTORY) !== 0) throw ENOTDIR;
  if (node.entries !== null && (flags & (ACCESS | O_TRUNC)) !== 0) throw EISDIR;
  if (node.mounted !== null && (flags & ACCESS) !== 0) mounts.change(node, { do: "may_write", is_replacing: isReplacing });
  if (node.mounted !== null) mounts.requireReadable(node);
  if ((flags & O_TRUNC) !== 0) {
    discardLog(node, path);
    resize(node.contents, 0);
    touchContents(node);
  }
  table[index] = { node, flags, position: 0 };
  node.opened++;
  return index + FIRST;
};

exports.close = (fd) => {
  const { node } = opened(fd);
  table[fd - FIRST] = null;
  node.opened--;
  release(node);
};

/** Makes a descriptor refer to another file. @param {number} fd @param {string} path @param {number} flags @param {number} mode */
exports.reopen = (fd, path, flags, mode) => {
  const previous = opened(fd);
  const spare = exports.open(path, flags, mode);
  table[fd - FIRST] = opened(spare);
  table[spare - FIRST] = previous;
  exports.close(spare);
};

/** What a descriptor was opened for. @returns {Node} */
exports.nodeOf = (fd) => {
  const { node } = opened(fd);
  return node.mounted ? mounts.refresh(node) : node;
};

/**
 * Reads from a position on, or from where the last call ended.
 * @param {Uint8Array} target
 * @param {number | null} position
 * @param {boolean} isRaw a SQLite database is read without its log
 */
exports.read = (fd, target, position, isRaw = false) => {
  const descriptor = opened(fd);
  if (!canRead(descriptor)) throw EBADF;
  const { contents } = descriptor.node;
  if (contents === null) throw EISDIR;
  const log = isRaw ? undefined : logOf(descriptor.node);
  const start = position ?? descriptor.position;
  const length = log === undefined ? read(contents, start, target) : log.read(start, target);
  if (position === null) descriptor.position += length;
  return length;
};

/**
 * Writes at a position, where the last call ended, or at the end.
 * @param {Uint8Array} source
 * @param {number | null} position
 */
exports.write = (fd, source, position) => {
  const descriptor = opened(fd);
  if (!canWrite(descriptor)) throw EBADF;
  if (source.length === 0) return 0;
  const { flags, node } = descriptor;
  const start = (flags & O_APPEND) !== 0 ? node.contents.size : (position ?? descriptor.position);
  // Only the node knows where a mounted file ends.
  write(node.contents, node.mounted !== null && (flags & O_APPEND) !== 0 ? null : start, source);
  touchContents(node);
  if (position === null) descriptor.position = start + source.length;
  return source.length;
};

exports.truncate = (fd, size) => {
  const descriptor = opened(fd);
  const { contents } = descriptor.node;
  if (contents === null || !canWrite(descriptor)) throw EINVAL;
  resize(contents, size);
  touchContents(descriptor.node);
};

/** Copies a file with its mode. @param {string} from @param {string} to */
exports.copyFile = (from, to, isNew) => {
  const source = get(from, FOLLOW);
  if (source.contents === null) {
    // What is wrong with the other path is told first; nothing is made there.
    if (find(to, FOLLOW).node !== undefined && isNew) throw EEXIST;
    throw EISDIR;
  }
  if (source.mounted !== null) mounts.requireReadable(source);
  const fd = exports.open(to, O_WRONLY | O_CREAT | (isNew ? O_EXCL : 0), source.mode & 0o7777, true);
  try {
    const { node } = opened(fd);
    if (node === source || (node.mounted && source.mounted && node.number === source.number)) return;
    discardLog(node, to);
    copy(source.contents, node.contents);
    logOf(source)?.applyTo(node.contents);
    node.mode = source.mode;
    touchContents(node);
  } catch (failure) {
    // Half a copy is none.
    removeFile(to);
    throw failure;
  } finally {
    exports.close(fd);
  }
};
