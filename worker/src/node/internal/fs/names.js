// Functions of `fs` that are about names and what is known of files, not about what is in them. Here and in its
// neighbours a function is the synchronous form; `forms` makes the others of it.

const {
  ID_MAX, checkLinkType, inEncoding, toAbsolute, toBits, toBoolean, toDescriptor, toId, toMode, toNewMode,
  toOptions, toPath, toTimeMs,
} = require("internal:fs/arguments");
const { onDescriptor, onPath, onPaths } = require("internal:fs/calls");
const { constants } = require("internal:fs/constants");
const { errorOf } = require("internal:fs/errors");
const { statFs, statsOf } = require("internal:fs/stats");
const { nodeOf } = require("internal:workspace/descriptors");
const { EACCES, EEXIST, ENOENT, ENOTDIR, EPERM } = require("internal:workspace/failures");
const mounts = require("internal:workspace/mounts");
const { touch, uncounted } = require("internal:workspace/nodes");
const { FOLLOW, KEEP, find, get, realPath } = require("internal:workspace/paths");
const tree = require("internal:workspace/tree");

/** @typedef {import("../workspace/nodes").Node} Node */

const PERMISSIONS = 0o7777;

const access = onPath("access", (path, mode) => {
  const node = get(path, FOLLOW);
  if (node.mounted !== null && (mode & constants.W_OK) !== 0) mounts.change(node, { do: "may_write", is_replacing: true });
  if (node.mounted !== null && (mode & constants.R_OK) !== 0) mounts.requireReadable(node);
  // All else may be read and written by the only user there is.
  const isProgram = node.entries !== null || (node.mode & 0o111) !== 0;
  if ((mode & constants.X_OK) !== 0 && !isProgram) throw EACCES;
});
exports.access = (path, mode) => access(toPath(path), toBits(mode));

exports.exists = (path) => {
  try {
    return find(toPath(path), FOLLOW).node !== undefined;
  } catch {
    return false;
  }
};

/** Gives the node, or undefined when nothing has this name and the caller asked for no error. */
const nodeAt = (last) => (path, isOptional) => {
  try {
    return get(path, last);
  } catch (failure) {
    if (isOptional && failure.code === ENOENT.code) return undefined;
    throw failure;
  }
};
const statNode = onPath("stat", nodeAt(FOLLOW));
const lstatNode = onPath("lstat", nodeAt(KEEP));
/** Descriptors 0 to 2 appear as a character device, as they do when they are redirected to /dev/null. */
const standardStreamNode = () => ({ ...uncounted(constants.S_IFCHR | 0o666, null, "", null), links: 1 });
const fstatNode = onDescriptor("fstat", (fd) => (fd <= 2 ? standardStreamNode() : nodeOf(fd)));

exports.stat = (path, options) => {
  const node = statNode(toPath(path), options?.throwIfNoEntry === false);
  return node && statsOf(node, options);
};
exports.lstat = (path, options) => {
  const node = lstatNode(toPath(path), options?.throwIfNoEntry === false);
  return node && statsOf(node, options);
};
exports.fstat = (fd, options) => statsOf(fstatNode(toDescriptor(fd)), options);

const statfsNode = onPath("statfs", nodeAt(FOLLOW));
exports.statfs = (path, options) => {
  statfsNode(toPath(path));
  return statFs(options);
};

const move = onPaths("rename", tree.move);
exports.rename = (from, to) => move(toPath(from, "oldPath"), toPath(to, "newPath"));

const link = onPaths("link", tree.link);
exports.link = (from, to) => link(toPath(from, "existingPath"), toPath(to, "newPath"));

const symlink = onPaths("symlink", tree.makeLink);
exports.symlink = (target, path, type) => {
  const paths = [toPath(target, "target"), toPath(path)];
  checkLinkType(type);
  symlink(paths[0], paths[1]);
};

const readlink = onPath("readlink", tree.readLink);
exports.readlink = (path, options) => {
  const { encoding } = toOptions(options);
  return inEncoding(readlink(toPath(path, "oldPath")), encoding);
};

/** The call of the system. */
const native = onPath("realpath", realPath);

/** Node's own looks at one part after the other, and its error names the first that is not there. */
exports.realpath = (path, options) => {
  const { encoding } = toOptions(options);
  const whole = toAbsolute(toPath(path));
  try {
    return inEncoding(realPath(whole), encoding);
  } catch (failure) {
    for (let end = whole.indexOf("/", 1); end !== -1; end = whole.indexOf("/", end + 1)) {
      lstatNode(whole.slice(0, end));
    }
    lstatNode(whole);
    throw errorOf(failure, "stat", whole);
  }
};

exports.realpath.native = (path, options) => {
  const { encoding } = toOptions(options);
  return inEncoding(native(toPath(path)), encoding);
};

const unlink = onPath("unlink", tree.removeFile);
exports.unlink = (path) => unlink(toPath(path));

const makeDirectory = onPath("mkdir", tree.makeDirectory);

/** Makes a directory, and gives the failure if there is one. */
const tryToMake = (path, mode) => {
  try {
    tree.makeDirectory(path, mode);
    return null;
  } catch (failure) {
    return failure;
  }
};

/** Makes all directories of a path that are not there; gives the path of the first. */
const makeDirectories = onPath("mkdir", (path, mode) => {
  const paths = [path];
  let failure = tryToMake(path, mode);
  // Up to the first that is there or can be made, and down again.
  while (failure === ENOENT && paths.at(-1).lastIndexOf("/") > 0) {
    const child = paths.at(-1);
    paths.push(child.slice(0, child.lastIndexOf("/")));
    failure = tryToMake(paths.at(-1), mode);
  }
  let first;
  for (;;) {
    const made = paths.pop();
    if (failure === null) first ??= made;
    else if (failure !== EEXIST) throw failure;
    else if (get(made, FOLLOW).entries === null) throw paths.length > 0 ? ENOTDIR : EEXIST;
    if (paths.length === 0) return first;
    failure = tryToMake(paths.at(-1), mode);
  }
});

exports.mkdir = (path, options) => {
  const given = typeof options === "number" || typeof options === "string" ? { mode: options } : options;
  const { mode = 0o777, recursive = false } = given ?? {};
  const checked = toPath(path);
  toBoolean(recursive, "options.recursive");
  const bits = toNewMode(mode);
  return recursive ? makeDirectories(checked, bits) : makeDirectory(checked, bits);
};

const RANDOM_CHARS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const RANDOM_LENGTH = 6;

const mkdtemp = onPath("mkdtemp", (template) => {
  const prefix = template.slice(0, -RANDOM_LENGTH);
  for (;;) {
    let path = prefix;
    for (let i = 0; i < RANDOM_LENGTH; i++) path += RANDOM_CHARS[Math.floor(Math.random() * RANDOM_CHARS.length)];
    try {
      tree.makeDirectory(path, 0o700);
      return path;
    } catch (failure) {
      if (failure !== EEXIST) throw failure;
    }
  }
});
let hasWarnedOfTemplate = false;
exports.mkdtemp = (prefix, options) => {
  const { encoding } = toOptions(options);
  const start = toPath(prefix, "prefix");
  if (start.endsWith("X") && !hasWarnedOfTemplate) {
    hasWarnedOfTemplate = true;
    require("process").emitWarning("mkdtemp() templates ending with X are not portable. For details see: https://nodejs.org/api/fs.html");
  }
  return inEncoding(mkdtemp(`${start}XXXXXX`), encoding);
};

/** @param {Node} node */
const setMode = (node, mode) => {
  if (node.mounted !== null) mounts.change(node, { do: "set_mode", mode });
  node.mode = (node.mode & ~PERMISSIONS) | (mode & PERMISSIONS);
  touch(node);
};
const chmod = onPath("chmod", (path, mode) => setMode(get(path, FOLLOW), mode));
const fchmod = onDescriptor("fchmod", (fd, mode) => setMode(nodeOf(fd), mode));
exports.chmod = (path, mode) => chmod(toPath(path), toMode(mode));
exports.fchmod = (fd, mode) => fchmod(toDescriptor(fd), toMode(mode));

/** @param {Node} node */
const setOwner = (node, user, group) => {
  if (node.mounted !== null) throw EPERM;
  if (user !== -1 && user !== ID_MAX) node.user = user;
  if (group !== -1 && group !== ID_MAX) node.group = group;
  touch(node);
};
const chown = onPath("chown", (path, user, group) => setOwner(get(path, FOLLOW), user, group));
const lchown = onPath("lchown", (path, user, group) => setOwner(get(path, KEEP), user, group));
const fchown = onDescriptor("fchown", (fd, user, group) => setOwner(nodeOf(fd), user, group));
exports.chown = (path, user, group) => chown(toPath(path), toId(user, "uid"), toId(group, "gid"));
exports.lchown = (path, user, group) => lchown(toPath(path), toId(user, "uid"), toId(group, "gid"));
exports.fchown = (fd, user, group) => fchown(toDescriptor(fd), toId(user, "uid"), toId(group, "gid"));

/** @param {Node} node */
const setTimes = (node, readMs, writtenMs) => {
  if (node.mounted !== null) mounts.change(node, { do: "set_times", read_ms: readMs, written_ms: writtenMs });
  node.readMs = readMs;
  node.writtenMs = writtenMs;
  touch(node);
};
const utimes = onPath("utime", (path, readMs, writtenMs) => setTimes(get(path, FOLLOW), readMs, writtenMs));
const lutimes = onPath("lutime", (path, readMs, writtenMs) => setTimes(get(path, KEEP), readMs, writtenMs));
const futimes = onDescriptor("futime", (fd, readMs, writtenMs) => setTimes(nodeOf(fd), readMs, writtenMs));
exports.utimes = (path, atime, mtime) => utimes(toPath(path), toTimeMs(atime), toTimeMs(mtime));
exports.lutimes = (path, atime, mtime) => lutimes(toPath(path), toTimeMs(atime), toTimeMs(mtime));
exports.futimes = (fd, atime, mtime) =>
  futimes(toDescriptor(fd), toTimeMs(atime, "atime"), toTimeMs(mtime, "mtime"));
