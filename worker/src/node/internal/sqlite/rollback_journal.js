// Writes a rollback journal in SQLite's format: https://www.sqlite.org/fileformat2.html#the_rollback_journal
//
// With `journal_mode` set to `memory` or `off`, a transaction that outgrows the page cache changes the database without
// a journal file. Other programs cannot see its lock, so they need this journal to recover the last committed state.

const contents = require("internal:workspace/contents");

/** @typedef {import("../workspace/nodes").Node} Node */

const MAGIC = [0xd9d505f9, 0x20a163d7];
/** Tells readers to derive the number of records from the file's size. */
const ALL_RECORDS = 0xffffffff;
const CHECKSUM_SEED = 0;
const CHECKSUM_STEP_BYTES = 200;
const SECTOR_BYTES = 4096;
const WORD_BYTES = 4;

/** @param {Uint8Array} bytes @param {number} offset @param {number} word */
const setWord = (bytes, offset, word) => new DataView(bytes.buffer).setUint32(offset, word);

/** @param {Uint8Array} page */
const checksum = (page) => {
  let sum = CHECKSUM_SEED;
  for (let index = page.length - CHECKSUM_STEP_BYTES; index > 0; index -= CHECKSUM_STEP_BYTES) sum += page[index];
  return sum;
};

/** Whether a journal belongs to an unfinished transaction. @param {Node | undefined} journal */
exports.isHot = (journal) => {
  const start = new Uint8Array(1);
  if (journal?.contents) contents.read(journal.contents, 0, start);
  return start[0] !== 0;
};

exports.JournalWriter = class JournalWriter {
  #database;
  #write;
  #record;
  #originalPages;
  /** @type {Set<number>} */
  #savedPages = new Set();

  /** @param {Node} database @param {number} pageBytes @param {(bytes: Uint8Array, position: number) => void} write */
  constructor(database, pageBytes, write) {
    this.#database = database;
    this.#write = write;
    this.#record = new Uint8Array(WORD_BYTES + pageBytes + WORD_BYTES);
    this.#originalPages = Math.ceil((database.contents?.size ?? 0) / pageBytes);
    const header = new Uint8Array(SECTOR_BYTES);
    const words = [...MAGIC, ALL_RECORDS, CHECKSUM_SEED, this.#originalPages, SECTOR_BYTES, pageBytes];
    for (const [index, word] of words.entries()) setWord(header, index * WORD_BYTES, word);
    write(header, 0);
  }

  /** Saves the committed page that a write is about to replace. @param {Uint8Array} replacement @param {number} position */
  savePage(replacement, position) {
    const record = this.#record;
    const page = record.subarray(WORD_BYTES, -WORD_BYTES);
    const number = Math.floor(position / page.length) + 1;
    if (number > this.#originalPages || this.#savedPages.has(number)) return;
    contents.read(this.#database.contents, (number - 1) * page.length, page);
    // A rollback also rewrites unchanged pages, and must succeed in a full workspace.
    if (page.every((byte, index) => byte === replacement[index])) return;
    setWord(record, 0, number);
    setWord(record, WORD_BYTES + page.length, checksum(page));
    this.#write(record, SECTOR_BYTES + this.#savedPages.size * record.length);
    this.#savedPages.add(number);
  }
};
