// Records renames while the session has kept processes. The node repeats them in their checkout, because a copy would
// cut a process off from its open files and its working directory.

const { append } = require("internal:workspace/builtins");
const { FILES_MAX } = require("internal:workspace/limits");
const { lastNumber, touches } = require("internal:workspace/nodes");
const { root } = require("internal:workspace/paths");

/** @typedef {{ sequence: number, from: string, to: string }} Move `sequence` is the value of `touches` after it. */
/** @typedef {import("./paths").Place} Place */

/** @type {Move[]} */
let moves = [];
/** The checkout has no file with a higher number. */
let lastSharedNumber = 0;

/** @param {Place} place */
const pathOf = ({ directory, name }) => {
  let path = `/${name}`;
  for (let node = directory; node !== root && node.parent !== null; node = node.parent) path = `/${node.name}${path}`;
  return path;
};

/** Call it after a rename. @param {Place} source @param {Place} target @param {import("./nodes").Node} node */
exports.record = (source, target, node) => {
  // A new file may have the name of a deleted one, which must not move in its place.
  const isNewFile = node.entries === null && node.number > lastSharedNumber;
  if (isNewFile || moves.length === FILES_MAX) return;
  append(moves, { sequence: touches(), from: pathOf(source), to: pathOf(target) });
};

/** @param {number} sequence */
exports.after = (sequence) => moves.filter((move) => move.sequence > sequence);

/** Call it when the checkout has all files. */
exports.reset = () => {
  moves = [];
  lastSharedNumber = lastNumber();
};
