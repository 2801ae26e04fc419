// Gives the global Mersenne Twisters a new state for each run. _mcp_v8/randomness.py finds them and notices explicit seeds.
//
// The state is written directly to memory, and the old state is put back if the run draws no number. Such a run therefore
// adds nothing to the session's delta and stays deterministic, and drawing a number costs nothing extra.

/** @import { EmscriptenModule, Host } from "./host.js" */

const STATE_BYTES = 624 * 4;
/** The worker reports a run that calls this function as nondeterministic. */
const recordRandomRead = Math.random;

class MersenneTwister {
  isSeeded = false;
  #module;
  #stateAddress;
  #positionAddress;
  #savedState = new Uint8Array(STATE_BYTES);
  #isReplaced = false;
  /** The first word of the new state, and the position. Drawing a number changes at least one of them. */
  #initial = new Uint32Array(2);

  /** @param {EmscriptenModule} module @param {number} stateAddress @param {number} positionAddress */
  constructor(module, stateAddress, positionAddress) {
    this.#module = module;
    this.#stateAddress = stateAddress;
    this.#positionAddress = positionAddress;
  }

  /** @param {number} firstWord @param {number} position */
  holds(firstWord, position) {
    const words = this.#module.HEAPU32;
    return words[this.#stateAddress >>> 2] === firstWord && words[this.#positionAddress >>> 2] === position;
  }

  /** @param {Host} host */
  replaceState(host) {
    const { HEAPU8: bytes, HEAPU32: words } = this.#module;
    const state = bytes.subarray(this.#stateAddress, this.#stateAddress + STATE_BYTES);
    this.#savedState.set(state);
    host.fillSeed(state);
    this.#initial[0] = words[this.#stateAddress >>> 2];
    this.#initial[1] = words[this.#positionAddress >>> 2];
    this.#isReplaced = true;
  }

  isUnused() {
    return this.#isReplaced && this.holds(this.#initial[0], this.#initial[1]);
  }

  /** Undoes `replaceState` unless a number was drawn, and returns whether it did. */
  restoreState() {
    const isUnused = this.isUnused();
    if (isUnused) this.#module.HEAPU8.set(this.#savedState, this.#stateAddress);
    this.#isReplaced = false;
    this.#initial.fill(0);
    return isUnused;
  }
}

export class Reseeder {
  /** @type {MersenneTwister[]} */
  #generators = [];
  #module;
  #host;
  #reseed;

  /**
   * @param {EmscriptenModule} module @param {Host} host
   * @param {(id: number) => void} reseed Seeds a generator in Python, which drops its cached normal variate and records a read.
   */
  constructor(module, host, reseed) {
    this.#module = module;
    this.#host = host;
    this.#reseed = reseed;
  }

  /**
   * Returns the generator's id. The last two arguments are the values that the addresses must hold.
   * @param {number} stateAddress @param {number} positionAddress @param {number} firstWord @param {number} position
   */
  track(stateAddress, positionAddress, firstWord, position) {
    const generator = new MersenneTwister(this.#module, stateAddress, positionAddress);
    if (!generator.holds(firstWord, position)) throw new Error("This version's random generator is not supported; use Pyodide's version");
    return this.#generators.push(generator) - 1;
  }

  /** Call this before the state changes. @param {number} id @param {boolean} isSeeded */
  setSeeded(id, isSeeded) {
    const generator = this.#generators[id];
    if (!generator.isSeeded && !generator.isUnused()) recordRandomRead();
    generator.isSeeded = isSeeded;
  }

  startRun() {
    for (const generator of this.#generators) {
      if (!generator.isSeeded) generator.replaceState(this.#host);
    }
    // SQLite then seeds itself from /dev/urandom when it next needs a number.
    this.#module._sqlite3_randomness(0, 0);
  }

  endRun() {
    for (let id = 0; id < this.#generators.length; id++) {
      const generator = this.#generators[id];
      if (!generator.isSeeded && !generator.restoreState()) this.#reseed(id);
    }
  }
}
