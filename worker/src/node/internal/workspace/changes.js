// What is done to a workspace from outside. The node has the bytes already, and keeps nothing of a run whose changes fail.

const { ROOT } = require("internal:cwd");
const { resize, stored } = require("internal:workspace/contents");
const { LOG_SUFFIX, discardLog, isLog, tagOf } = require("internal:workspace/database_logs");
const { EACCES, EEXIST, EINVAL, EISDIR, ENOENT, ENOTDIR, because } = require("internal:workspace/failures");
const { makeFile, touchContents } = require("internal:workspace/nodes");
const { FOLLOW, MAKE, NAME, find, get } = require("internal:workspace/paths");
const tree = require("internal:workspace/tree");
const written = require("internal:workspace/written");
const { ObjectHasOwn, ObjectSetPrototypeOf, StringPrototypeIndexOf, StringPrototypeSlice } = internal.primordials;

// This module loads after user code, which may have put a read-only property with an export's name on `Object.prototype`.
ObjectSetPrototypeOf(exports, null);

const CHANGED = { code: "changed", text: "" };
const MOUNTED = because(EACCES, "a symbolic link points into a mounted directory");
const INTO_ITSELF = because(EINVAL, "a directory cannot be moved into itself");
const ONTO_TARGET = because(EINVAL, "a symbolic link cannot replace the file that it points to");
const ONTO_LOG = because(EINVAL, "a database cannot replace its own write-ahead log");
const LOG_EXISTS = because(EEXIST, "the database's write-ahead log would replace another file");

/** Where a path of the workspace leads. @param {string} path */
const placeOf = (path, last) => {
  const place = find(`${ROOT}/${path}`, last);
  if (place.directory.mounted !== null) throw MOUNTED;
  return place;
};

/** Makes the directories that lead to a path. @param {string} path */
const makeWay = (path) => {
  try {
    // Usually they exist, and one lookup is enough.
    const { node, hasSlash } = placeOf(path, NAME);
    if (!hasSlash || node?.entries) return;
  } catch {
    // The loop reports any failure other than a missing directory.
  }
  for (let end = StringPrototypeIndexOf(path, "/"); end !== -1; end = StringPrototypeIndexOf(path, "/", end + 1)) {
    const directory = StringPrototypeSlice(path, 0, end);
    const { node } = placeOf(directory, FOLLOW);
    if (node === undefined) tree.makeDirectory(`${ROOT}/${directory}`, 0o755);
    else if (node.entries === null) throw ENOTDIR;
  }
};

/** Makes room for a link. @param {string} path */
const clearFor = (path) => {
  makeWay(path);
  if (placeOf(path, NAME).node !== undefined) tree.removeFile(`${ROOT}/${path}`);
  return `${ROOT}/${path}`;
};

/** @param {string[]} tags @param {string} tag */
const hasTag = (tags, tag) => {
  for (let i = 0; i < tags.length; i++) if (tags[i] === tag) return true;
  return false;
};

const check = ({ if_match: wanted, if_none_match: unwanted } = {}, node) => {
  const is = (tags) => node !== undefined && (tags === "any" || hasTag(tags.one_of, tagOf(node)));
  if ((wanted && !is(wanted)) || (unwanted && is(unwanted))) throw CHANGED;
};

/** The entry that a move starts from. Its failures name that path instead of the destination. @param {string} path */
const sourceOf = (path) => {
  try {
    const place = placeOf(path, NAME);
    if (place.node === undefined) throw ENOENT;
    return place;
  } catch (/** @type {any} */ failure) {
    throw failure.text === undefined ? failure : { __proto__: null, code: failure.code, text: failure.text, source: path };
  }
};

/** Whether a symbolic link leads to a node. @param {string} path @param {unknown} node */
const leadsTo = (path, node) => {
  try {
    return get(`${ROOT}/${path}`, FOLLOW) === node;
  } catch {
    return false;
  }
};

/** Each tells whether it has made what was not there. */
const kinds = {
  file({ path, parts, tag, mode, modified_ms: modifiedMs }, conditions) {
    makeWay(path);
    const place = placeOf(path, MAKE);
    check(conditions, place.node);
    const node = place.node ?? makeFile(0o644);
    if (node.contents === null) throw EISDIR;
    if (place.node === undefined) tree.add(place, node);
    discardLog(node, `${ROOT}/${path}`);
    resize(node.contents, 0);
    node.contents = stored(parts);
    touchContents(node);
    node.tag = tag;
    if (mode !== undefined) node.mode = (node.mode & ~0o7777) | (mode & 0o777);
    node.writtenMs = modifiedMs ?? node.writtenMs;
    return place.node === undefined;
  },
  directory: ({ path }) => void makeWay(`${path}/`),
  link: ({ path, target }) => void tree.makeLink(target, clearFor(path)),
  hard_link: ({ path, target }) => void (path !== target && tree.link(`${ROOT}/${target}`, clearFor(path))),
  move({ path, source, overwrite }) {
    const { directory, name, node } = sourceOf(source);
    if (node.entries !== null && StringPrototypeIndexOf(path, `${source}/`) === 0) throw INTO_ITSELF;
    makeWay(path);
    const place = placeOf(path, NAME);
    const replaced = place.node;
    if (replaced !== undefined && !overwrite) throw EEXIST;
    if (replaced === node) return;
    if (replaced !== undefined && node.target !== null && leadsTo(source, replaced)) throw ONTO_TARGET;
    // SQLite finds a database's latest transactions by the name of its log.
    const log = directory.entries.get(name + LOG_SUFFIX);
    const hasLog = node.contents !== null && isLog(log);
    if (hasLog && replaced === log) throw ONTO_LOG;
    const replacedByLog = hasLog ? place.directory.entries.get(place.name + LOG_SUFFIX) : undefined;
    if (replacedByLog !== undefined && !(overwrite && (isLog(replacedByLog) || replacedByLog.contents?.size === 0))) throw LOG_EXISTS;
    if (replaced?.links === 1) discardLog(replaced, `${ROOT}/${path}`);
    tree.move(`${ROOT}/${source}`, `${ROOT}/${path}`);
    if (hasLog) tree.move(`${ROOT}/${source}${LOG_SUFFIX}`, `${ROOT}/${path}${LOG_SUFFIX}`);
  },
  remove({ path }, conditions) {
    const { node } = placeOf(path, NAME);
    if (node === undefined) throw ENOENT;
    check(conditions, node.target !== null && conditions?.if_match ? get(`${ROOT}/${path}`, FOLLOW) : node);
    if (node.links === 1) discardLog(node, `${ROOT}/${path}`);
    (node.entries === null ? tree.removeFile : tree.removeAll)(`${ROOT}/${path}`);
  },
};

/** What the node is told of a failure at a path. */
const refusal = (path, failure) => {
  if (failure.text === undefined) throw failure;
  return { __proto__: null, Err: { __proto__: null, path, code: failure.code, why: failure.text } };
};
exports.refusal = refusal;

/** @param {{ changes: { kind: string, path: string }[], conditions?: object }} order */
exports.change = ({ changes, conditions }) => {
  let created = false;
  for (let i = 0; i < changes.length; i++) {
    const change = ObjectSetPrototypeOf(changes[i], null);
    try {
      created = kinds[change.kind](change, conditions) === true;
    } catch (failure) {
      return refusal(ObjectHasOwn(failure, "source") ? failure.source : change.path, failure);
    }
  }
  written.skip();
  return { __proto__: null, Ok: { __proto__: null, created } };
};
