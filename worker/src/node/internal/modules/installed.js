// The packages that a session has from a registry. This table is its lock, and goes wherever its memory goes. The files
// of each are in `/packages/NAME@VERSION` from its first use on; their contents stay with the node.

require("internal:workspace");
const { onPath } = require("internal:fs/calls");
const { read, resize, stored } = require("internal:workspace/contents");
const { makeDirectory, makeFile } = require("internal:workspace/nodes");
const { readAhead } = require("internal:workspace/packs");
const { root } = require("internal:workspace/paths");
const { add, removals } = require("internal:workspace/tree");
const { PACKAGES } = internal.modules;

/**
 * `id` is `name@version`, followed by `_1`, `_2` and so on for further copies with other dependencies. `dependencies` has
 * ids by the names that it imports, and `ranges` what it declares for them. `peers` are some of those names,
 * `native` others that were left out. `packs` are pieces of one row of bytes, each with its length: up to `index_end`
 * an `Index`, up to `code_end` the files that may be modules, then the rest. `asked` is `prepared.js`'s.
 * @typedef {object} Installed
 * @property {string} id
 * @property {string} integrity
 * @property {{ [name: string]: string }} dependencies
 * @property {{ [name: string]: string }} [ranges]
 * @property {string} [importer] the file whose import has installed it
 * @property {string[]} peers
 * @property {string[]} native
 * @property {[string, number][]} packs
 * @property {number} index_end
 * @property {number} code_end
 * @property {import("../workspace/nodes").Node} [directory]
 * @property {number} [seenAt] the `removals` when that was last seen in its place
 * @property {boolean} [isChanged] code has changed something in there
 * @property {Map<string, string | undefined>} [asked]
 */

/** By their ids. @type {Map<string, Installed>} */
const installed = new Map();
exports.installed = installed;

/** The ids that code has got, by what it has asked for: `name` or `name@range`. @type {Map<string, string>} */
const asked = new Map();
exports.asked = asked;

/** @param {string} id */
const nameOf = (id) => id.slice(0, id.lastIndexOf("@"));
exports.nameOf = nameOf;

/** The contents that are a part of a package's bytes. @param {Installed} from */
const contentsAt = ({ packs }, start, length) => {
  const parts = [];
  const each = packs[0][1];
  for (let at = start, end = start + length; at < end; ) {
    const offset = at % each;
    const count = Math.min(end - at, each - offset);
    parts.push([packs[(at - offset) / each][0], offset, count]);
    at += count;
  }
  return stored(parts);
};

/** The directory at a path below another one, made if need be. @param {string} path */
const directoryAt = (from, path) => {
  let directory = from;
  for (const name of path.split("/")) {
    if (name === "") continue;
    if (!directory.entries.has(name)) add({ directory, name }, makeDirectory(0o755));
    directory = directory.entries.get(name);
    if (directory.entries === null) throw require("internal:workspace/failures").ENOTDIR;
  }
  return directory;
};

/**
 * A directory: for each file where it begins behind the index, and its length.
 * @typedef {{ [name: string]: Index | number[] }} Index
 */

/** That of a package's top. Its modules come along: who looks for one is about to read many. @returns {Index} */
const indexOf = (it) => {
  const [first, firstLength] = it.packs[0];
  readAhead(first, Math.min(it.code_end, firstLength));
  const bytes = new Uint8Array(it.index_end);
  const contents = contentsAt(it, 0, bytes.length);
  try {
    read(contents, 0, bytes);
  } finally {
    resize(contents, 0);
  }
  return JSON.parse(new TextDecoder().decode(bytes));
};

/** What is in a directory of a package. Each is made when it is first looked for: an import touches few of them. */
class Entries extends Map {
  #from;
  #directory;
  /** Those that are not made yet; nothing before the first look into the top. @type {Index | undefined} */
  #left;

  constructor(from, directory, index) {
    super();
    this.#from = from;
    this.#directory = directory;
    this.#left = index;
  }

  #make(name) {
    this.#left ??= indexOf(this.#from);
    if (!Object.hasOwn(this.#left, name) || this.#left[name] === undefined) return undefined;
    const told = this.#left[name];
    let node;
    if (Array.isArray(told)) {
      const contents = contentsAt(this.#from, this.#from.index_end + told[0], told[1]);
      node = Object.assign(makeFile(0o644), { contents, links: 1 });
    } else {
      node = Object.assign(makeDirectory(0o755), { name, parent: this.#directory, links: 2 });
      node.entries = new Entries(this.#from, node, told);
      this.#directory.links++;
    }
    node.archive = this.#from;
    this.#left[name] = undefined;
    this.set(name, node);
    return node;
  }

  #makeAll() {
    this.#left ??= indexOf(this.#from);
    for (const name of Object.keys(this.#left)) this.#make(name);
  }

  get(name) {
    return super.get(name) ?? this.#make(name);
  }

  has(name) {
    return this.get(name) !== undefined;
  }

  get size() {
    this.#makeAll();
    return super.size;
  }

  [Symbol.iterator]() {
    this.#makeAll();
    return super.entries();
  }
}

/** Makes the directory of a package. What code has put into its place stays. */
const unfold = onPath("mkdir", (place) => {
  const it = installed.get(place.slice(PACKAGES.length));
  const top = directoryAt(root, place);
  if (top.entries.size === 0) top.entries = new Entries(it, top, undefined);
  else it.isChanged = true;
  top.archive = it;
  it.directory = top;
});

/** Where the files of a package are; made again if code has removed them. @param {string} id */
const directoryOf = (id) => {
  if (!(installed.get(id).directory?.links > 0)) unfold(PACKAGES + id);
  return PACKAGES + id;
};
exports.directoryOf = directoryOf;

/** @param {import("../workspace/nodes").Node} directory @returns {string} */
const pathOf = (directory) => (directory === root ? "" : `${pathOf(directory.parent)}/${directory.name}`);

/** Whether a package's files are in their place, and as in its archive. @param {Installed} it */
exports.isUntouched = (it) => {
  if (!it.isChanged && it.seenAt !== removals()) {
    if (directoryOf(it.id) !== pathOf(it.directory)) return false;
    it.seenAt = removals();
  }
  return !it.isChanged;
};

/** The package that a file is a part of. @param {string} path @returns {Installed | undefined} */
exports.ownerOf = (path) => {
  if (!path.startsWith(PACKAGES)) return undefined;
  return installed.get(path.slice(PACKAGES.length, path.indexOf("/", path.indexOf("@", PACKAGES.length + 1))));
};

/** The lock, as `GET /api/sessions/{name}/packages` tells it. */
exports.list = () => [...installed.keys()].sort().map((id) => {
  const { integrity, dependencies, packs } = installed.get(id);
  return {
    name: nameOf(id),
    version: id.slice(id.lastIndexOf("@") + 1).split("_")[0],
    integrity,
    bytes: packs.reduce((sum, [, length]) => sum + length, 0),
    imported_as: [...asked.keys()].filter((key) => asked.get(key) === id),
    dependencies: { ...dependencies },
  };
});
