// The parts of a file that lie in packs: a list in the order of the file, in which none overlaps another.

const { append } = require("internal:workspace/builtins");
const { count, read } = require("internal:workspace/packs");
const { MathMax, MathMin } = internal.primordials;

/**
 * From `start` up to `end` a file has what the pack has from `offset` on.
 * @typedef {{ start: number, end: number, pack: string, offset: number }} Extent
 */

/** Where the first one stands that ends behind a position. @param {Extent[]} extents */
const firstBehind = (extents, position) => {
  let low = 0;
  let high = extents.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (extents[middle].end > position) high = middle;
    else low = middle + 1;
  }
  return low;
};

/** What of it lies in a range. @param {Extent} extent @returns {Extent} */
const partOf = ({ start, end, pack, offset }, from, to) => {
  const first = MathMax(start, from);
  return { start: first, end: MathMin(end, to), pack, offset: offset + first - start };
};

/** What of them lies in a range. @param {Extent[]} extents */
const within = (extents, from, to) => {
  const parts = [];
  for (let i = firstBehind(extents, from); i < extents.length && extents[i].start < to; i++) {
    append(parts, partOf(extents[i], from, to));
  }
  return parts;
};
exports.within = within;

/** @param {Extent[]} extents */
const bytesOf = (extents) => {
  let bytes = 0;
  for (let i = 0; i < extents.length; i++) bytes += extents[i].end - extents[i].start;
  return bytes;
};
exports.bytesOf = bytesOf;

/** Fills `target` with what they have from a position on, and with zeros between. @param {Uint8Array} target */
exports.read = (extents, position, target) => {
  let done = 0;
  for (const { start, end, pack, offset } of within(extents, position, position + target.length)) {
    target.fill(0, done, start - position);
    done = end - position;
    read(pack, offset, target.subarray(start - position, done));
  }
  target.fill(0, done);
};

/** Takes a range out of them, and tells how many bytes they had there. @param {Extent[]} extents */
exports.remove = (extents, from, to) => {
  const gone = within(extents, from, to);
  if (gone.length === 0) return 0;
  const at = firstBehind(extents, from);
  const ends = [partOf(extents[at], 0, from), partOf(extents[at + gone.length - 1], to, Infinity)];
  extents.splice(at, gone.length, ...ends.filter(({ start, end }) => start < end));
  for (const { start, end, pack } of gone) count(pack, start - end);
  return bytesOf(gone);
};

/** Adds one where there is none. @param {Extent[]} extents @param {Extent} extent */
exports.add = (extents, { start, end, pack, offset }) => {
  const at = firstBehind(extents, start);
  const last = extents[at - 1];
  const goesOn = at > 0 && last.end === start && last.pack === pack && last.offset + start - last.start === offset;
  if (goesOn) last.end = end;
  else if (at === extents.length) append(extents, { start, end, pack, offset });
  else extents.splice(at, 0, { start, end, pack, offset });
  count(pack, end - start);
};
