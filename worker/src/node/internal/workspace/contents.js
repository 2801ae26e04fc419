// What is in a file: pieces of 64 KiB, so that a changed byte touches one of them. A piece is in memory or in packs, never
// in both. In memory it is as long as what was written to it; behind that, and where there is none, all bytes are zero.
//
// The last piece of a file stays in memory while there is room: so small files and the ends of logs cost no pack.

const { append, keysOf } = require("internal:workspace/builtins");
const extents = require("internal:workspace/extents");
const { EFBIG, noSpace } = require("internal:workspace/failures");
const { BYTES_MAX, FILE_BYTES_MAX, allBytesMax } = require("internal:workspace/limits");
const { PACK_BYTES_MAX, count, store } = require("internal:workspace/packs");
const { PACKING, UNTIDY } = internal;
const { SetPrototypeDelete, TypedArrayPrototypeGetLength } = internal.primordials;
const { dropBytes, shared } = host;

const PIECE_BYTES = 64 * 1024;
exports.PIECE_BYTES = PIECE_BYTES;
/** Less memory is left to the garbage collector. */
const DROPPED_BYTES_MIN = 1024;

/**
 * `held` is what it takes, without its holes. That of a mounted file has nothing but its size and `elsewhere`.
 * @typedef {object} Contents
 * @property {number} size
 * @property {number} held
 * @property {Uint8Array[]} pieces
 * @property {import("./extents").Extent[] | null} packed
 * @property {{ read: Function, write: Function, resize: Function, isSecret: boolean } | null} elsewhere
 */

/** Bytes of all files, and those of them that are in memory. */
let held = 0;
let inMemory = 0;
/** Files that may have pieces in memory, the oldest first, and those that may have others than their last. */
const unpacked = new Set();
const large = new Set();

/** @returns {Contents} */
const empty = () => ({ size: 0, held: 0, pieces: [], packed: null, elsewhere: null });
exports.empty = empty;

const needRoom = (bytes) => {
  if (bytes <= 0 || held + bytes <= allBytesMax()) return;
  const rule = shared[PACKING] === 0 ? "the limit increases once all nodes are upgraded" : "see --workspace-mb";
  throw noSpace(`the workspace is limited to ${allBytesMax() / 2 ** 20} MiB in total; ${rule}`);
};

const hold = (contents, bytes) => {
  contents.held += bytes;
  held += bytes;
};

const free = (piece) => void (TypedArrayPrototypeGetLength(piece) >= DROPPED_BYTES_MIN && dropBytes(piece));

/** Only pieces that are there: a file can have more holes than there is time to count. @param {Contents} contents */
const indexesOf = ({ pieces }) => {
  const indexes = keysOf(pieces);
  for (let i = 0; i < indexes.length; i++) indexes[i] = +indexes[i];
  return indexes;
};
exports.indexesOf = indexesOf;

/** Gives pieces to the node. @param {[Contents, number][]} places */
const pack = (places) => {
  for (let first = 0; first < places.length;) {
    const parts = [];
    for (let bytes = 0; first + parts.length < places.length && bytes + PIECE_BYTES <= PACK_BYTES_MAX;) {
      const [contents, index] = places[first + parts.length];
      parts.push(contents.pieces[index]);
      bytes += contents.pieces[index].length;
    }
    const name = store(parts);
    let offset = 0;
    for (const piece of parts) {
      const [contents, index] = places[first++];
      const start = index * PIECE_BYTES;
      extents.add((contents.packed ??= []), { start, end: start + piece.length, pack: name, offset });
      delete contents.pieces[index];
      offset += piece.length;
      inMemory -= piece.length;
      free(piece);
    }
  }
};

/** Leaves in memory only the last piece of each file. */
const packLarge = () => {
  const places = [];
  for (const contents of large) {
    for (const index of indexesOf(contents)) {
      if ((index + 1) * PIECE_BYTES < contents.size) places.push([contents, index]);
    }
  }
  pack(places);
  large.clear();
};
exports.packLarge = packLarge;

/** Frees half of the memory that files may have. */
const makeRoom = () => {
  packLarge();
  const [places, emptied] = [[], []];
  let left = inMemory;
  for (const contents of unpacked) {
    if (left <= BYTES_MAX / 2) break;
    emptied.push(contents);
    for (const index of indexesOf(contents)) {
      places.push([contents, index]);
      left -= contents.pieces[index].length;
    }
  }
  pack(places);
  for (const contents of emptied) unpacked.delete(contents);
};

/** What packs have of a piece. */
const packedOf = ({ packed }, index) =>
  packed === null ? [] : extents.within(packed, index * PIECE_BYTES, (index + 1) * PIECE_BYTES);

/** A piece that is not in memory comes there; what is about to be written over is not fetched. @returns {Uint8Array} */
const unpack = (contents, index, from, to) => {
  const start = index * PIECE_BYTES;
  const last = packedOf(contents, index).at(-1);
  if (last === undefined) return new Uint8Array(to);
  const piece = new Uint8Array(Math.max(to, last.end - start));
  if (from > 0 || to < piece.length) extents.read(contents.packed, start, piece);
  hold(contents, -extents.remove(contents.packed, start, start + PIECE_BYTES));
  return piece;
};

/**
 * The piece in memory, long enough for a range of it to be written. What is appended to finds room behind it, mostly.
 * @returns {Uint8Array}
 */
const pieceToChange = (contents, index, from, to) => {
  if (inMemory + PIECE_BYTES > BYTES_MAX && shared[PACKING] !== 0) makeRoom();
  const piece = contents.pieces[index];
  const had = piece?.length ?? 0;
  if (had >= to) return piece;
  let longer;
  if (piece === undefined) {
    longer = unpack(contents, index, from, to);
    unpacked.add(contents);
  } else if (piece.buffer.byteLength >= to) {
    longer = new Uint8Array(piece.buffer, 0, to);
  } else {
    longer = new Uint8Array(new ArrayBuffer(Math.min(PIECE_BYTES, Math.max(to, 2 * had))), 0, to);
    longer.set(piece);
    free(piece);
  }
  hold(contents, longer.length - had);
  inMemory += longer.length - had;
  contents.pieces[index] = longer;
  return longer;
};

/** Calls `visit(index, from, to, done)` for the part of each piece that lies in a range. */
const eachPart = (position, length, visit) => {
  let done = 0;
  while (done < length) {
    const index = Math.floor((position + done) / PIECE_BYTES);
    const from = position + done - index * PIECE_BYTES;
    const to = Math.min(PIECE_BYTES, from + length - done);
    visit(index, from, to, done);
    done += to - from;
  }
};

/**
 * Copies what is there from a position on into `target`, and tells how much that was.
 * @param {Contents} contents
 * @param {Uint8Array} target
 */
const read = (contents, position, target) => {
  const { elsewhere, packed, pieces } = contents;
  if (elsewhere !== null) return position < FILE_BYTES_MAX ? elsewhere.read(position, target) : 0;
  const length = Math.min(target.length, contents.size - position);
  if (length <= 0) return 0;
  if (packed !== null) extents.read(packed, position, target.subarray(0, length));
  eachPart(position, length, (index, from, to, done) => {
    const piece = pieces[index];
    const end = piece === undefined ? from : Math.max(from, Math.min(to, piece.length));
    if (end > from) target.set(from === 0 && end === piece.length ? piece : piece.subarray(from, end), done);
    if (end < to && packed === null) target.fill(0, done + end - from, done + to - from);
  });
  return length;
};
exports.read = read;

/** Empties a file. @param {Contents} contents */
const clear = (contents) => {
  const { packed, pieces } = contents;
  const indexes = indexesOf(contents);
  for (let i = 0; i < indexes.length; i++) {
    inMemory -= TypedArrayPrototypeGetLength(pieces[indexes[i]]);
    free(pieces[indexes[i]]);
  }
  pieces.length = 0;
  if (packed !== null) {
    for (let i = 0; i < packed.length; i++) count(packed[i].pack, packed[i].start - packed[i].end);
    packed.length = 0;
  }
  hold(contents, -contents.held);
  SetPrototypeDelete(unpacked, contents);
  contents.size = 0;
};

/** Gives up what lies behind a new end. */
const cut = (contents, size) => {
  if (size === 0) return clear(contents);
  const { packed, pieces } = contents;
  for (const index of indexesOf(contents)) {
    const piece = pieces[index];
    const rest = Math.max(0, size - index * PIECE_BYTES);
    if (piece.length <= rest) continue;
    hold(contents, rest - piece.length);
    inMemory += rest - piece.length;
    if (2 * rest > piece.length) {
      // A later write may make use of the room again, and must find zeros there.
      pieces[index] = piece.fill(0, rest).subarray(0, rest);
    } else {
      if (rest > 0) pieces[index] = piece.slice(0, rest);
      free(piece);
    }
  }
  pieces.length = Math.min(pieces.length, Math.ceil(size / PIECE_BYTES));
  if (packed !== null) hold(contents, -extents.remove(packed, size, Infinity));
  contents.size = size;
};

/**
 * Writes all of `source`, or throws. Without room nothing has changed then, and in no case has the file grown.
 * @param {Contents} contents
 * @param {Uint8Array} source
 */
const write = (contents, position, source) => {
  const { length } = source;
  if (length === 0) return;
  if (contents.elsewhere !== null) return contents.elsewhere.write(position, source);
  if (position + length > FILE_BYTES_MAX) throw EFBIG;
  let more = 0;
  eachPart(position, length, (index, from, to) => {
    more += Math.max(0, to - (contents.pieces[index]?.length ?? extents.bytesOf(packedOf(contents, index))));
  });
  needRoom(more);
  const { size } = contents;
  contents.size = Math.max(size, position + length);
  try {
    eachPart(position, length, (index, from, to, done) => {
      const part = to - from === length ? source : source.subarray(done, done + to - from);
      pieceToChange(contents, index, from, to).set(part, from);
      if (contents.size <= PIECE_BYTES) return;
      large.add(contents);
      shared[UNTIDY] = 1;
    });
  } catch (error) {
    cut(contents, size);
    throw error;
  }
};
exports.write = write;

/**
 * Cuts a file, or lets it end in a hole.
 * @param {Contents} contents
 */
const resize = (contents, size) => {
  if (size > FILE_BYTES_MAX) throw EFBIG;
  if (contents.elsewhere !== null) contents.elsewhere.resize(size);
  else if (size < contents.size) cut(contents, size);
  contents.size = size;
};
exports.resize = resize;

/** Gives an empty file what lies in packs. @param {import("./extents").Extent[]} packed */
const share = (contents, packed) => {
  const bytes = extents.bytesOf(packed);
  needRoom(bytes);
  contents.packed = [];
  for (let i = 0; i < packed.length; i++) extents.add(contents.packed, packed[i]);
  // Most files have one extent, and an array that has grown reserves space for 17.
  if (contents.packed.length === 1) contents.packed = [contents.packed[0]];
  contents.size = packed.length > 0 ? packed[packed.length - 1].end : 0;
  hold(contents, bytes);
};
exports.share = share;

/** Lets consecutive files share one copy of their pack's name. */
let lastPack = "";

/**
 * Contents that the node has.
 * @param {[pack: string, offset: number, length: number][]} parts one after the other
 */
exports.stored = (parts) => {
  const contents = empty();
  const packed = [];
  let end = 0;
  for (let i = 0; i < parts.length; i++) {
    const { 0: name, 1: offset, 2: length } = parts[i];
    if (name !== lastPack) lastPack = name;
    if (length > 0) append(packed, { start: end, end: (end += length), pack: lastPack, offset });
  }
  share(contents, packed);
  return contents;
};

/** Makes a file the same as another one, with its holes; what lies in packs is not read. @param {Contents} from */
exports.copy = (from, to) => {
  resize(to, 0);
  const isHere = from.elsewhere === null && to.elsewhere === null;
  const buffer = new Uint8Array(Math.min(from.size, isHere ? PIECE_BYTES : PACK_BYTES_MAX));
  // By way of a buffer: to make room for a piece may take the one that it is copied from.
  const copyRange = (start, length) => write(to, start, buffer.subarray(0, read(from, start, buffer.subarray(0, length))));
  if (isHere) {
    const ranges = indexesOf(from).map((index) => [index * PIECE_BYTES, from.pieces[index].length]);
    if (from.packed !== null) share(to, from.packed);
    for (const [start, length] of ranges) copyRange(start, length);
  } else {
    for (let start = 0; start < from.size; start += buffer.length) copyRange(start, buffer.length);
  }
  free(buffer);
  resize(to, from.size);
};

/** Bytes that all files take. */
exports.held = () => held;
