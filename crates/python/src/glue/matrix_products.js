// Passes NumPy's larger floating-point matrix products to the worker's native kernel.

/** @import { EmscriptenModule, Host } from "./host.js" */

/** The index of `functions` in a ufunc, in NumPy 2's ABI. */
const UFUNC_LOOPS = 6;
/** Below this, NumPy's own loop is faster than a call into the worker. */
const MULTIPLICATIONS_MIN = 1024;

/**
 * @param {EmscriptenModule} module @param {Host} host
 * @returns {(ufunc: number, loopIndex: number, itemBytes: number) => void} Replaces one inner loop of `matmul`.
 */
export function createProductAccelerator(module, { multiplyMatrices }) {
  return (ufunc, loopIndex, itemBytes) => {
    if (multiplyMatrices === undefined) return;
    const slot = module.HEAPU32[(module.HEAPU32[(ufunc >>> 2) + UFUNC_LOOPS] >>> 2) + loopIndex];
    const original = module.getWasmTableEntry(slot);
    const word = (/** @type {number} */ address, /** @type {number} */ index) => module.HEAP32[(address >>> 2) + index];
    /** @type {(operands: number, sizes: number, strides: number, data: number) => void} */
    const loop = (operands, sizes, strides, data) => {
      const rows = word(sizes, 1);
      const terms = word(sizes, 2);
      const columns = word(sizes, 3);
      if (rows * terms * columns < MULTIPLICATIONS_MIN) return original(operands, sizes, strides, data);
      for (let index = 0; index < word(sizes, 0); index++) {
        // `strides` has each operand's step to its next matrix, and then its steps to the next row and column.
        /** @type {(operand: number) => [number, number, number]} */
        const matrix = (operand) => [
          (word(operands, operand) + index * word(strides, operand)) >>> 0,
          word(strides, 3 + 2 * operand),
          word(strides, 4 + 2 * operand),
        ];
        // Only a view with invalid strides is refused. It then traps, as it does in any other operation.
        if (!multiplyMatrices(module.HEAPU8, itemBytes, rows, terms, columns, ...matrix(0), ...matrix(1), ...matrix(2))) {
          return original(operands, sizes, strides, data);
        }
      }
    };
    module.setWasmTableEntry(slot, module.convertJsFunctionToWasm(loop, "viiii"));
  };
}
