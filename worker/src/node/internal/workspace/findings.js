// What is told of a workspace to who is outside. Of bytes that lie in packs only the place is told: the node has them.

const { ROOT } = require("internal:cwd");
const { refusal } = require("internal:workspace/changes");
const { PIECE_BYTES, indexesOf } = require("internal:workspace/contents");
const { ENOENT } = require("internal:workspace/failures");
const { tagOf } = require("internal:workspace/nodes");
const { FOLLOW, get } = require("internal:workspace/paths");
const { list } = require("internal:workspace/tree");

/** @typedef {import("./nodes").Node} Node */

/** @param {string} path @returns {Node} */
const nodeAt = (path) => {
  const node = get(path, FOLLOW);
  if (node.mounted !== null) throw ENOENT;
  return node;
};

/** The file that a link leads to, else the link. @param {Node} link */
const followed = (link, path) => {
  try {
    const node = nodeAt(path);
    return node.contents === null ? link : node;
  } catch {
    return link;
  }
};

/** @param {Node} itself @param {string} path @param {string} name */
const entryOf = (itself, path, name, withContents) => {
  const node = itself.target === null ? itself : followed(itself, path);
  const { contents, entries, mode, writtenMs } = node;
  const kind = contents !== null ? "file" : entries !== null ? "directory" : "link";
  const entry = { name, kind, mode, target: itself.target, bytes: contents?.size ?? 0, modified_ms: writtenMs };
  if (contents === null || !withContents) return entry;
  const pieces = indexesOf(contents).map((index) => [index * PIECE_BYTES, contents.pieces[index].toBase64()]);
  return { ...entry, tag: tagOf(node), packed: contents.packed ?? [], pieces };
};

/**
 * For each path what stands there, and what is in it or, with `deep`, below it.
 * @param {{ paths: string[], deep: boolean, all_contents: boolean }} wanted
 */
exports.find = ({ paths, deep, all_contents: allContents }) => paths.map((path) => {
  const top = `${ROOT}/${path}`;
  const below = [];
  const walk = (before) => {
    for (const [name, node] of list(`${top}/${before}`)) {
      below.push(entryOf(node, `${top}/${before}${name}`, before + name, allContents));
      if (deep && node.entries !== null) walk(`${before}${name}/`);
    }
  };
  try {
    const node = nodeAt(top);
    if (node.entries !== null) walk("");
    return { Ok: { itself: entryOf(node, top, path, true), below } };
  } catch (failure) {
    return refusal(path, failure);
  }
});
