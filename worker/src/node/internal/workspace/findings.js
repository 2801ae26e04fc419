// What is told of a workspace to who is outside. Of bytes that lie in packs only the place is told: the node has them.

const { ROOT } = require("internal:cwd");
const { join, toBase64 } = require("internal:workspace/builtins");
const { refusal } = require("internal:workspace/changes");
const { PIECE_BYTES, indexesOf } = require("internal:workspace/contents");
const { logOf, sizeOf, tagOf } = require("internal:workspace/database_logs");
const { EIO, ENOENT } = require("internal:workspace/failures");
const { FOLLOW, get } = require("internal:workspace/paths");
const { compareNames } = require("internal:workspace/tree");
const { ArrayPrototypeSort, JSONStringify, ObjectHasOwn, ObjectSetPrototypeOf, list } = internal.primordials;

// This module loads after user code, which may have put a read-only property with an export's name on `Object.prototype`.
ObjectSetPrototypeOf(exports, null);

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

// The JSON is written as text, because `JSON.stringify` would call a `toJSON` that user code has put on a prototype.

/** @template T @param {T[]} items @param {(item: T) => string} toJson */
const arrayJson = (items, toJson) => {
  let json = "";
  for (let i = 0; i < items.length; i++) json += i === 0 ? toJson(items[i]) : `,${toJson(items[i])}`;
  return `[${json}]`;
};

/** @param {import("./extents").Extent} extent */
const extentJson = ({ start, end, pack, offset }) => `{"start":${start},"end":${end},"pack":"${pack}","offset":${offset}}`;

/** @param {{ start: number, bytes: Uint8Array }} piece */
const pieceJson = ({ start, bytes }) => `[${start},"${toBase64(bytes)}"]`;

/** @param {Node} file */
const contentsJson = (file) => {
  const { contents } = file;
  const merged = logOf(file)?.locate();
  const pieces = merged === undefined
    ? arrayJson(indexesOf(contents), (index) => pieceJson({ start: index * PIECE_BYTES, bytes: contents.pieces[index] }))
    : arrayJson(merged.pieces, pieceJson);
  return `"tag":${JSONStringify(tagOf(file))},"packed":${arrayJson((merged ?? contents).packed ?? [], extentJson)},"pieces":${pieces}`;
};

/** @param {Node} itself @param {string} path @param {string} name @param {boolean} withContents */
const entryOf = (itself, path, name, withContents) => {
  const node = itself.target === null ? itself : followed(itself, path);
  const { contents, entries, mode } = node;
  const logWrittenMs = logOf(node)?.file.writtenMs;
  const writtenMs = logWrittenMs > node.writtenMs ? logWrittenMs : node.writtenMs;
  const kind = contents !== null ? "file" : entries !== null ? "directory" : "link";
  const fields = [
    `{"name":${JSONStringify(name)},"kind":"${kind}","mode":${mode},"target":${JSONStringify(itself.target)},`,
    `"bytes":${sizeOf(node)},"modified_ms":${JSONStringify(writtenMs)}`,
    contents !== null && withContents ? `,${contentsJson(node)}}` : "}",
  ];
  // Unlike `+`, `join` returns a flat string, which needs a fraction of the memory.
  return join(fields, "");
};

/**
 * Returns, as JSON, the entry at each path and its children or, with `deep`, its descendants. Directories with a name
 * in `skip` are listed but not entered. There, a leading slash marks a path below the listed directory.
 * @param {{ paths: string[], deep: boolean, all_contents: boolean, skip?: string[] }} query
 */
exports.find = (query) => {
  const { paths, deep, all_contents: allContents, skip = [] } = ObjectSetPrototypeOf(query, null);
  const isSkipped = { __proto__: null };
  for (let i = 0; i < skip.length; i++) isSkipped[skip[i]] = true;
  return arrayJson(paths, (path) => {
    const top = `${ROOT}/${path}`;
    const below = list();
    const walk = (before) => {
      const children = list();
      for (const child of get(`${top}/${before}`, FOLLOW).entries) children[children.length] = child;
      ArrayPrototypeSort(children, (a, b) => compareNames(a[0], b[0]));
      for (let i = 0; i < children.length; i++) {
        const { 0: name, 1: node } = children[i];
        below[below.length] = entryOf(node, `${top}/${before}${name}`, before + name, allContents);
        if (deep && node.entries !== null && !isSkipped[name] && !isSkipped[`/${before}${name}`]) walk(`${before}${name}/`);
      }
    };
    try {
      const node = nodeAt(top);
      if (node.entries !== null) walk("");
      return `{"Ok":{"itself":${entryOf(node, top, path, true)},"below":[${join(below, ",")}]}}`;
    } catch (failure) {
      // Mounts and packages use built-ins that may have been replaced. That must not affect the other paths.
      return JSONStringify(refusal(path, failure && ObjectHasOwn(failure, "errno") ? failure : EIO));
    }
  });
};
