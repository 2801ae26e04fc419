// Zeroes the large free blocks of Emscripten's allocator, dlmalloc, so that a session does not store dead data.

/** @import { EmscriptenModule } from "./host.js" */

/** Indexes of words in dlmalloc's `malloc_state`. The "victim" is the free block that small requests are cut from. */
const VICTIM_SIZE = 2;
const TOP_SIZE = 3;
const LEAST_ADDRESS = 4;
const VICTIM = 5;
const TOP = 6;
const TREE_BINS = 76;
const TREE_BIN_COUNT = 32;
/** Indexes of words in a free block. Blocks of one size form a ring, of which one is in the tree. */
const HEAD = 1;
const NEXT = 2;
const CHILDREN = [4, 5];
const HEADER_WORDS = 8;
const FLAG_BITS = 7;
/** The padding between the top block and the end of the heap. */
const TOP_PADDING_BYTES_MAX = 128;

const BLOCK_BYTES_MIN = 32 << 10;
/** The first bin with blocks of that size. */
const FIRST_LARGE_BIN = 14;
/** Reading all free memory would slow down small runs. Data that these samples miss is sparse, and compresses well. */
const STRIDE_WORDS = 8192;
const SAMPLE_WORDS = 16;

/** The allocator's state is not exported, but only it describes the block at the end of the heap. @param {EmscriptenModule} module */
function findAllocatorState(module) {
  const words = module.HEAPU32;
  const heapStart = module.___heap_base;
  const heapEnd = module._sbrk(0) >>> 0;
  for (let state = 0; state < heapStart / 4; state++) {
    const padding = heapEnd - words[state + TOP] - words[state + TOP_SIZE];
    if (padding < 0 || padding > TOP_PADDING_BYTES_MAX || words[state + LEAST_ADDRESS] < heapStart) continue;
    if (words[words[state + TOP] / 4 + HEAD] === words[state + TOP_SIZE] + 1) return state;
  }
  throw new Error("Pyodide has an unsupported memory allocator; supply an unmodified copy");
}

/** @param {Uint32Array} words @param {number} block the index of its first word */
function clearBlock(words, block) {
  const bytes = (words[block + HEAD] & ~FLAG_BITS) >>> 0;
  if (bytes < BLOCK_BYTES_MIN) return;
  const end = block + bytes / 4;
  // Every run allocates from the start of some blocks, and clearing those would only add to its changed pages.
  const first = Math.ceil((block + HEADER_WORDS) / STRIDE_WORDS) * STRIDE_WORDS;
  for (let start = first; start + SAMPLE_WORDS <= end; start += STRIDE_WORDS) {
    let bits = 0;
    for (let index = start; index < start + SAMPLE_WORDS; index++) bits |= words[index];
    if (bits !== 0) words.fill(0, start, Math.min(start + STRIDE_WORDS, end));
  }
}

/** @param {Uint32Array} words @param {number} root the index of a block's first word, or 0 */
function clearTree(words, root) {
  if (root === 0) return;
  let block = root;
  do {
    clearBlock(words, block);
    block = words[block + NEXT] / 4;
  } while (block !== root);
  for (const child of CHILDREN) clearTree(words, words[root + child] / 4);
}

/** @param {EmscriptenModule} module @returns {() => void} A function that must not be called during an allocation. */
export function createMemoryCleaner(module) {
  const state = findAllocatorState(module);
  return () => {
    const words = module.HEAPU32;
    clearBlock(words, words[state + TOP] / 4);
    if (words[state + VICTIM_SIZE] !== 0) clearBlock(words, words[state + VICTIM] / 4);
    for (let bin = FIRST_LARGE_BIN; bin < TREE_BIN_COUNT; bin++) clearTree(words, words[state + TREE_BINS + bin] / 4);
  };
}
