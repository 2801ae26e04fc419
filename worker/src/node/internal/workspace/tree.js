// Names in directories: made, moved and removed. What fails does so in the order in which Linux checks.

const { byteLength } = require("internal:workspace/builtins");
const { EBUSY, EEXIST, EINVAL, EISDIR, ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, EPERM, because } =
  require("internal:workspace/failures");
const { PATH_BYTES_MAX } = require("internal:workspace/limits");
const mounts = require("internal:workspace/mounts");
const { makeDirectory, makeLink, release, touch, touchContents, uncounted } = require("internal:workspace/nodes");
const { FOLLOW, KEEP, NAME, find, get, root } = require("internal:workspace/paths");
const { MathMin, StringPrototypeCharCodeAt, uncurryThis } = internal.primordials;

const setHas = uncurryThis(Set.prototype.has);

/**
 * @typedef {import("./nodes").Node} Node
 * @typedef {import("./paths").Place} Place
 */

/** Directories that stay, as if something were mounted there. @type {Set<Node>} */
const fixed = new Set();

let removals = 0;

// Programs of the node's machine would follow it.
const NO_LINKS = because(EPERM, "links cannot be created in a mounted directory");

/** @param {Place} place */
const isMounted = ({ directory }) => directory.mounted !== null;

/** Gives a node a name. @param {Place} place @param {Node} node */
const add = ({ directory, name }, node) => {
  directory.entries.set(name, node);
  touchContents(directory);
  node.added = directory.change;
  node.links++;
  if (node.entries === null) return;
  node.links++;
  node.parent = directory;
  node.name = name;
  directory.links++;
};
exports.add = add;

/** Takes a node's name away. @param {Place} place */
const remove = ({ directory, name, node }) => {
  if (directory.mounted !== null) {
    mounts.changeName({ directory, name }, { do: "remove", is_directory: node.entries !== null });
    return;
  }
  directory.entries.delete(name);
  touchContents(directory);
  node.links--;
  touch(node);
  if (node.entries === null) return;
  node.links--;
  directory.links--;
  removals++;
};

/** How often a directory was removed or moved. */
exports.removals = () => removals;

/** Where a path makes a name that is not there yet. @param {string} path @param {boolean} isDirectory */
const freePlace = (path, isDirectory) => {
  const place = find(path, NAME);
  if (place.node !== undefined) throw EEXIST;
  if (place.directory.links === 0 || (place.hasSlash && !isDirectory)) throw ENOENT;
  return place;
};

/** @param {string} path */
exports.makeDirectory = (path, mode) => {
  const place = freePlace(path, true);
  if (isMounted(place)) mounts.changeName(place, { do: "make_directory", mode });
  else add(place, makeDirectory(mode));
};

/** @param {string} target @param {string} path */
exports.makeLink = (target, path) => {
  if (target === "") throw ENOENT;
  if (byteLength(target) >= PATH_BYTES_MAX) throw ENAMETOOLONG;
  const place = freePlace(path, false);
  if (isMounted(place)) throw NO_LINKS;
  add(place, makeLink(target));
};

/** A second name for the same file. @param {string} from @param {string} to */
exports.link = (from, to) => {
  const node = get(from, KEEP);
  const place = freePlace(to, false);
  if (node.entries !== null) throw EPERM;
  if (isMounted(place) || node.mounted !== null) throw NO_LINKS;
  add(place, node);
  touch(node);
};

/** @param {string} path */
exports.removeFile = (path) => {
  const place = find(path, NAME);
  const { hasSlash, isPlain, node } = place;
  if (node === undefined) throw ENOENT;
  if (!isPlain || node.entries !== null) throw EISDIR;
  if (hasSlash) throw ENOTDIR;
  remove(place);
  release(node);
};

/** @param {string} path */
exports.removeDirectory = (path) => {
  const place = find(path, NAME);
  const { isPlain, name, node } = place;
  if (node === undefined) throw ENOENT;
  if (!isPlain) throw name === "/" ? EBUSY : name === "." ? EINVAL : ENOTEMPTY;
  if (node.entries === null) throw ENOTDIR;
  if (setHas(fixed, node)) throw EBUSY;
  if (node.entries.size > 0) throw ENOTEMPTY;
  remove(place);
  release(node);
};

/** Empties a directory. @param {Node} directory */
const clear = (directory) => {
  for (const { 0: name, 1: node } of directory.entries) {
    // Who empties the root does not mean the files of the machine.
    if (node.mounted === "") throw EBUSY;
    if (node.entries !== null) clear(node);
    if (setHas(fixed, node)) throw EBUSY;
    remove({ directory, name, node });
    release(node);
  }
};

/** Removes a name, with everything below it. @param {Place} place */
exports.removeEntry = (place) => {
  if (place.node.entries !== null) clear(place.node);
  remove(place);
  release(place.node);
};

/** Removes a directory with all that is in it. @param {string} path */
exports.removeAll = (path) => {
  const { node } = find(path, NAME);
  if (node === undefined) throw ENOENT;
  if (node.entries === null) throw ENOTDIR;
  if (node.mounted === "") throw EBUSY;
  clear(node);
  exports.removeDirectory(path);
};

/** Whether a directory is another one, or lies somewhere in it. @param {Node} inner @param {Node} outer */
const isWithin = (inner, outer) => {
  let node = inner;
  while (node !== outer && node !== root) node = node.parent;
  return node === outer;
};

/** @param {Place} source @param {Place} target */
const checkMove = (source, target) => {
  const { node } = source;
  const other = target.node;
  if (!source.isPlain || !target.isPlain) throw EBUSY;
  if (node === undefined) throw ENOENT;
  const isDirectory = node.entries !== null;
  if (!isDirectory && (source.hasSlash || target.hasSlash)) throw ENOTDIR;
  if (isDirectory && isWithin(target.directory, node)) throw EINVAL;
  if (other !== undefined && other.entries !== null && isWithin(source.directory, other)) throw ENOTEMPTY;
  if (other === node) return;
  if (target.directory.links === 0) throw ENOENT;
  if (other !== undefined && isDirectory && other.entries === null) throw ENOTDIR;
  if (other !== undefined && !isDirectory && other.entries !== null) throw EISDIR;
  if (setHas(fixed, node) || setHas(fixed, other)) throw EBUSY;
  if (isDirectory && other !== undefined && other.entries.size > 0) throw ENOTEMPTY;
};

/** Moves a name, over what has the other one. @param {string} from @param {string} to */
exports.move = (from, to) => {
  const source = find(from, NAME);
  const target = find(to, NAME);
  checkMove(source, target);
  if (isMounted(source) || isMounted(target)) return mounts.move(source, target);
  const { node } = source;
  const other = target.node;
  // Two names of one file both stay.
  if (other === node) return;
  if (other !== undefined) remove(target);
  remove(source);
  add(target, node);
  if (host.shared[internal.KEPT_PROCESSES] !== 0) require("internal:workspace/moves").record(source, target, node);
  if (other !== undefined) release(other);
};

/** Where a unit of UTF-16 stands in the order of UTF-8: characters of two units come last. @param {number} unit */
const rankOf = (unit) => (unit < 0xd800 ? unit : unit < 0xe000 ? unit + 0x10000 : unit);

/** Compares names by their bytes. @param {string} a @param {string} b */
const compareNames = (a, b) => {
  const length = MathMin(a.length, b.length);
  let i = 0;
  while (i < length && StringPrototypeCharCodeAt(a, i) === StringPrototypeCharCodeAt(b, i)) i++;
  return i === length ? a.length - b.length : rankOf(StringPrototypeCharCodeAt(a, i)) - rankOf(StringPrototypeCharCodeAt(b, i));
};
exports.compareNames = compareNames;

/** What is in a directory, by name. @param {string} path @returns {[string, Node][]} */
exports.list = (path) => {
  const { entries } = get(path, FOLLOW);
  if (entries === null) throw ENOTDIR;
  return [...entries].sort(([a], [b]) => compareNames(a, b));
};

/** @param {string} path */
exports.readLink = (path) => {
  const { target } = get(path, KEEP);
  if (target === null) throw EINVAL;
  return target;
};

/** Makes a directory in the root that stays there. @param {string} name */
exports.makeFixed = (name, mode) => {
  const directory = makeDirectory(mode);
  add({ directory: root, name }, directory);
  fixed.add(directory);
  return directory;
};

/** Makes the directory in the root that has those of the node. @param {string} name */
exports.makeMounts = (name) => {
  const directory = uncounted(root.mode, null, null, null);
  directory.mounted = "";
  directory.entries = mounts.entriesOf(directory);
  add({ directory: root, name }, directory);
  fixed.add(directory);
};
