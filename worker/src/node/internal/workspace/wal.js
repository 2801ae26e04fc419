// Indexes the committed pages of a SQLite write-ahead log. The log is a header followed by frames, each with one page.
// The last frame of a transaction has the new size of the database.

const { PrivateMap, append } = require("internal:workspace/builtins");
const { PIECE_BYTES, read, resize, write } = require("internal:workspace/contents");
const extents = require("internal:workspace/extents");
const { lengthOf, part } = internal.bytes;
const { ArrayPrototypeSort, MathMax, MathMin } = internal.primordials;

/** @typedef {import("./nodes").Node & { contents: Contents }} FileNode @typedef {import("./contents").Contents} Contents */

/** The lowest bit is set if the checksums use big-endian words. */
const MAGIC = 0x377f0682;
/** The offsets of the fields, and the total size. */
const HEADER = { pageBytes: 8, salt: 16, checksum: 24, bytes: 32 };
const FRAME = { page: 0, pageCount: 4, salt: 8, checksum: 16, bytes: 24 };

/** @param {number} bytes */
const isPageSize = (bytes) => bytes >= 512 && bytes <= 65536 && (bytes & (bytes - 1)) === 0;

/** @param {DataView} view @param {number} offset */
const checksumAt = (view, offset) => [view.getUint32(offset), view.getUint32(offset + 4)];

/** @param {number[]} checksum @param {DataView} view @param {number} start @param {number} end @param {boolean} isLittleEndian */
const extendChecksum = ([first, second], view, start, end, isLittleEndian) => {
  for (let at = start; at < end; at += 8) {
    first = (first + view.getInt32(at, isLittleEndian) + second) | 0;
    second = (second + view.getInt32(at + 4, isLittleEndian) + first) | 0;
  }
  return [first >>> 0, second >>> 0];
};

class WriteAheadLog {
  /** The size of the database after the last commit, or 0 if the log has none. */
  size = 0;
  /** The cumulative checksum at the last commit. */
  checksum = [0, 0];
  /** The log offset of each page's latest committed version, by its offset in the database. @type {Map<number, number>} */
  #pages = new PrivateMap();
  #pageBytes = 0;
  /** It changes when SQLite restarts the log. @type {bigint | undefined} */
  #salt;
  /** The offset after the last commit. */
  #end = 0;
  #indexedChange = -1;
  /** Another program may have been killed in the middle of a frame. Our own SQLite cannot be. */
  #mayBeTorn;
  #databaseChange = 0;
  #fileChange = 0;

  /** @param {FileNode} database @param {FileNode} file */
  constructor(database, file) {
    this.database = database;
    this.file = file;
    this.#mayBeTorn = file.contents.size > 0;
    this.acceptChanges();
  }

  /** Whether only SQLite has changed the two files, so that they still belong together. */
  isCurrent() {
    return this.database.change === this.#databaseChange && this.file.change === this.#fileChange;
  }

  /** Called after SQLite has written to either file. */
  acceptChanges() {
    this.#databaseChange = this.database.change;
    this.#fileChange = this.file.change;
  }

  /** Indexes the transactions that were committed since the last call. */
  update() {
    const { change, contents } = this.file;
    if (change === this.#indexedChange && contents.size >= this.#end) return;
    const header = new DataView(new ArrayBuffer(HEADER.bytes));
    read(contents, 0, new Uint8Array(header.buffer));
    const magic = header.getUint32(0);
    if (header.getBigUint64(HEADER.salt) !== this.#salt || contents.size < this.#end) {
      this.#salt = header.getBigUint64(HEADER.salt);
      this.#pageBytes = header.getUint32(HEADER.pageBytes);
      this.checksum = checksumAt(header, HEADER.checksum);
      this.#pages.clear();
      this.size = this.#end = 0;
    }
    if ((magic & ~1) === MAGIC && isPageSize(this.#pageBytes)) this.#indexFrames(magic === MAGIC);
    this.#indexedChange = change;
  }

  /** @param {boolean} isLittleEndian */
  #indexFrames(isLittleEndian) {
    const { contents } = this.file;
    const frameBytes = FRAME.bytes + this.#pageBytes;
    const bytes = new Uint8Array(this.#mayBeTorn ? frameBytes : FRAME.bytes);
    const frame = new DataView(bytes.buffer);
    /** @type {[number, number][]} */
    const uncommitted = [];
    let { checksum } = this;
    for (let at = this.#end || HEADER.bytes; at + frameBytes <= contents.size; at += frameBytes) {
      read(contents, at, bytes);
      const page = frame.getUint32(FRAME.page);
      if (page === 0 || frame.getBigUint64(FRAME.salt) !== this.#salt) return;
      const stored = checksumAt(frame, FRAME.checksum);
      if (this.#mayBeTorn) {
        checksum = extendChecksum(checksum, frame, 0, FRAME.salt, isLittleEndian);
        checksum = extendChecksum(checksum, frame, FRAME.bytes, frameBytes, isLittleEndian);
        if (checksum[0] !== stored[0] || checksum[1] !== stored[1]) return;
      }
      uncommitted.push([(page - 1) * this.#pageBytes, at + FRAME.bytes]);
      const pageCount = frame.getUint32(FRAME.pageCount);
      if (pageCount === 0) continue;
      for (const [start, offset] of uncommitted.splice(0)) this.#pages.set(start, offset);
      this.size = pageCount * this.#pageBytes;
      this.checksum = stored;
      this.#end = at + frameBytes;
    }
  }

  /** The entries of the index in order, without the pages that a later transaction has cut off. */
  #livePages() {
    /** @type {{ start: number, offset: number }[]} */
    const pages = [];
    for (const { 0: start, 1: offset } of this.#pages) if (start < this.size) append(pages, { start, offset });
    ArrayPrototypeSort(pages, (a, b) => a.start - b.start);
    return pages;
  }

  /** Reads the database with the log applied, and returns the length. @param {number} position @param {Uint8Array} target */
  read(position, target) {
    const end = Math.min(position + target.length, this.size);
    if (end <= position) return 0;
    const wanted = target.subarray(0, end - position);
    wanted.fill(0, read(this.database.contents, position, wanted));
    for (let start = position - (position % this.#pageBytes); start < end; start += this.#pageBytes) {
      const offset = this.#pages.get(start);
      if (offset === undefined) continue;
      const from = Math.max(start, position);
      read(this.file.contents, offset + from - start, wanted.subarray(from - position, start + this.#pageBytes - position));
    }
    return wanted.length;
  }

  /** Applies the log to a copy of the database. @param {Contents} copy */
  applyTo(copy) {
    const page = new Uint8Array(this.#pageBytes);
    for (const { start, offset } of this.#livePages()) {
      read(this.file.contents, offset, page);
      write(copy, start, page);
    }
    resize(copy, this.size);
  }

  /** Where the bytes of the database with the log applied are stored. It reads no pack. */
  locate() {
    /** @type {import("./extents").Extent[]} */
    const packed = [];
    /** @type {{ start: number, bytes: Uint8Array }[]} */
    const pieces = [];
    /** @param {Contents} contents @param {number} from @param {number} to @param {number} shift from `contents` to the result */
    const addRange = (contents, from, to, shift) => {
      if (from >= to) return;
      const parts = extents.within(contents.packed ?? [], from, to);
      for (let i = 0; i < parts.length; i++) append(packed, { ...parts[i], start: parts[i].start + shift, end: parts[i].end + shift });
      for (let start = from - (from % PIECE_BYTES); start < MathMin(to, contents.size); start += PIECE_BYTES) {
        const piece = contents.pieces[start / PIECE_BYTES];
        if (piece === undefined) continue;
        const first = MathMax(start, from);
        const end = MathMin(start + lengthOf(piece), to);
        if (first < end) append(pieces, { start: first + shift, bytes: part(piece, first - start, end - start) });
      }
    };
    let position = 0;
    const pages = this.#livePages();
    for (let i = 0; i < pages.length; i++) {
      const { start, offset } = pages[i];
      addRange(this.database.contents, position, start, 0);
      addRange(this.file.contents, offset, offset + this.#pageBytes, start - offset);
      position = start + this.#pageBytes;
    }
    addRange(this.database.contents, position, this.size, 0);
    return { packed, pieces };
  }
}
exports.WriteAheadLog = WriteAheadLog;
