// What `fs` tells of files: Stats, Dirent, StatFs.

const { Buffer } = require("buffer");
const { constants } = require("internal:fs/constants");
const { held } = require("internal:workspace/contents");
const { FILES_MAX, allBytesMax } = require("internal:workspace/limits");
const { count } = require("internal:workspace/nodes");

const { S_IFBLK, S_IFCHR, S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG, S_IFSOCK } = constants;

/** @typedef {import("../workspace/nodes").Node} Node */

/** The workspace as a device. */
const DEVICE = 1;
/** What `statfs` says for tmpfs. */
const TMPFS = 0x01021994;
const PAGE_BYTES = 4096;
const BLOCK_BYTES = 512;
const NS_PER_MS = 1_000_000;

const dateOf = (ms) => new Date(Math.round(Number(ms)));

// Functions and no classes: old libraries call them without `new`.
function StatsBase(dev, mode, nlink, uid, gid, rdev, blksize, ino, size, blocks) {
  Object.assign(this, { dev, mode, nlink, uid, gid, rdev, blksize, ino, size, blocks });
}

const typeTests = {
  isDirectory: S_IFDIR, isFile: S_IFREG, isBlockDevice: S_IFBLK, isCharacterDevice: S_IFCHR,
  isSymbolicLink: S_IFLNK, isFIFO: S_IFIFO, isSocket: S_IFSOCK,
};
for (const [name, type] of Object.entries(typeTests)) {
  const { [name]: method } = {
    [name]() {
      return (Number(this.mode) & S_IFMT) === type;
    },
  };
  StatsBase.prototype[name] = method;
}

function Stats(dev, mode, nlink, uid, gid, rdev, blksize, ino, size, blocks, atimeMs, mtimeMs, ctimeMs, birthtimeMs) {
  StatsBase.call(this, dev, mode, nlink, uid, gid, rdev, blksize, ino, size, blocks);
  this.atimeMs = atimeMs;
  this.mtimeMs = mtimeMs;
  this.ctimeMs = ctimeMs;
  this.birthtimeMs = birthtimeMs;
  this.atime = dateOf(atimeMs);
  this.mtime = dateOf(mtimeMs);
  this.ctime = dateOf(ctimeMs);
  this.birthtime = dateOf(birthtimeMs);
}
Object.setPrototypeOf(Stats.prototype, StatsBase.prototype);
Object.setPrototypeOf(Stats, StatsBase);

/** Nanoseconds of a time in milliseconds with a fraction. */
const toNs = (ms) => {
  const whole = Math.floor(ms);
  return BigInt(whole) * BigInt(NS_PER_MS) + BigInt(Math.round((ms - whole) * NS_PER_MS));
};

function BigIntStats(numbers, timesMs) {
  StatsBase.apply(this, numbers.map(BigInt));
  const names = ["atime", "mtime", "ctime", "birthtime"];
  const times = timesMs.map(toNs);
  names.forEach((name, i) => void (this[`${name}Ms`] = times[i] / BigInt(NS_PER_MS)));
  names.forEach((name, i) => void (this[`${name}Ns`] = times[i]));
  names.forEach((name) => void (this[name] = dateOf(this[`${name}Ms`])));
}
Object.setPrototypeOf(BigIntStats.prototype, StatsBase.prototype);
Object.setPrototypeOf(BigIntStats, StatsBase);

/** @param {Node} node */
const sizeOf = (node) => {
  if (node.contents !== null) return node.contents.size;
  return node.target === null ? PAGE_BYTES : Buffer.byteLength(node.target);
};

/** @param {Node} node @param {{ bigint?: boolean }} [options] */
exports.statsOf = (node, options) => {
  const { changedMs, contents, group, links, madeMs, mode, number, readMs, user, writtenMs } = node;
  const pages = contents === null ? 0 : Math.ceil(contents.held / PAGE_BYTES);
  const blocks = (pages * PAGE_BYTES) / BLOCK_BYTES;
  const size = sizeOf(node);
  const device = node.mounted === null ? DEVICE : DEVICE + 1;
  if (options?.bigint) {
    const numbers = [device, mode, links, user, group, 0, PAGE_BYTES, number, size, blocks];
    return new BigIntStats(numbers, [readMs, writtenMs, changedMs, madeMs]);
  }
  return new Stats(
    device, mode, links, user, group, 0, PAGE_BYTES, number, size, blocks, readMs, writtenMs, changedMs, madeMs,
  );
};

class StatFs {
  constructor(type, bsize, blocks, bfree, bavail, files, ffree) {
    Object.assign(this, { type, bsize, blocks, bfree, bavail, files, ffree });
  }
}

/** @param {{ bigint?: boolean }} [options] */
exports.statFs = (options) => {
  const free = Math.floor(Math.max(0, allBytesMax() - held()) / PAGE_BYTES);
  const numbers = [TMPFS, PAGE_BYTES, allBytesMax() / PAGE_BYTES, free, free, FILES_MAX, FILES_MAX - count()];
  return new StatFs(...(options?.bigint ? numbers.map(BigInt) : numbers));
};

const TYPE = Symbol("type");

class Dirent {
  constructor(name, type, path) {
    this.name = name;
    this.parentPath = path;
    this.path = path;
    this[TYPE] = type;
  }
  isDirectory() {
    return this[TYPE] === constants.UV_DIRENT_DIR;
  }
  isFile() {
    return this[TYPE] === constants.UV_DIRENT_FILE;
  }
  isBlockDevice() {
    return this[TYPE] === constants.UV_DIRENT_BLOCK;
  }
  isCharacterDevice() {
    return this[TYPE] === constants.UV_DIRENT_CHAR;
  }
  isSymbolicLink() {
    return this[TYPE] === constants.UV_DIRENT_LINK;
  }
  isFIFO() {
    return this[TYPE] === constants.UV_DIRENT_FIFO;
  }
  isSocket() {
    return this[TYPE] === constants.UV_DIRENT_SOCKET;
  }
}

/** @param {string | Buffer} name @param {Node} node @param {string} path the directory's, as the caller gave it */
exports.direntOf = (name, node, path) => {
  const { UV_DIRENT_DIR, UV_DIRENT_FILE, UV_DIRENT_LINK } = constants;
  if (node.entries !== null) return new Dirent(name, UV_DIRENT_DIR, path);
  return new Dirent(name, node.target === null ? UV_DIRENT_FILE : UV_DIRENT_LINK, path);
};

exports.Dirent = Dirent;
exports.Stats = Stats;
