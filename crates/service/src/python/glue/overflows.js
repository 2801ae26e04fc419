// Notices when arithmetic overflows NumPy's default integer, which has 32 bits here and 64 in native Python.
//
// NumPy calls its inner loops through the function table. The replacements compute the same wrapped values.

/** @import { EmscriptenModule } from "./host.js" */
/** @typedef {(operands: number, sizes: number, strides: number, data: number) => void} InnerLoop */

export const OVERFLOW_WARNING =
  "An operation on a NumPy array overflowed, so its result is wrong. NumPy's default integer has only 32 bits here: " +
  'create the array with dtype="int64", or convert it with .astype("int64").';

/** Indexes in NumPy 2's ABI: of `functions` in a ufunc, of `_PyDataType_GetArrFuncs` in the API, and of `dotfunc` in its result. */
const UFUNC_LOOPS = 6;
const GET_ARRAY_FUNCTIONS = 365;
const DOT_FUNCTION = 27;
const { abs, clz32, imul } = Math;

/** Returns 0 if the power clearly fits, because `**` is slow. @param {number} base @param {number} exponent */
const estimatePower = (base, exponent) => ((32 - clz32(abs(base))) * exponent < 32 ? 0 : base ** exponent);

/**
 * Computes `count` results, and returns whether any has overflowed. A reduction reads its own output, so the operands
 * cannot be checked in advance. One loop for all operators would take twice as long.
 * @typedef {(values: Int32Array, ...countThenStartsAndSteps: number[]) => boolean} Kernel
 */

/** @type {Kernel} */
const add = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  let hasOverflowed = false;
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = (a + b) | 0;
    if (wrapped !== a + b) hasOverflowed = true;
    values[output] = wrapped;
  }
  return hasOverflowed;
};

/** @type {Kernel} */
const subtract = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  let hasOverflowed = false;
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = (a - b) | 0;
    if (wrapped !== a - b) hasOverflowed = true;
    values[output] = wrapped;
  }
  return hasOverflowed;
};

/** @type {Kernel} */
const multiply = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  let hasOverflowed = false;
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = imul(a, b);
    if (wrapped !== a * b) hasOverflowed = true;
    values[output] = wrapped;
  }
  return hasOverflowed;
};

export class OverflowDetector {
  hasOverflowed = false;
  #module;

  /** @param {EmscriptenModule} module */
  constructor(module) {
    this.#module = module;
  }

  /** @param {string} name @param {number} ufunc its address @param {number} loopIndex the position of the default integer in its types */
  watchUfunc(name, ufunc, loopIndex) {
    const slot = this.#word(this.#word(ufunc, UFUNC_LOOPS), loopIndex);
    const original = this.#module.getWasmTableEntry(slot);
    /** @type {Record<string, InnerLoop>} */
    const loops = {
      add: this.#elementWise(add),
      subtract: this.#elementWise(subtract),
      multiply: this.#elementWise(multiply),
      square: this.#elementWise(multiply, 1),
      power: this.#checked(original, estimatePower),
      left_shift: this.#checked(original, (value, bits) => value * (bits < 32 ? (1 << bits) >>> 0 : 2 ** 32)),
      matmul: this.#matmul.bind(this),
    };
    this.#replace(slot, loops[name], "viiii");
  }

  /** Covers `dot`, `inner` and `convolve`. @param {number} capsule the address of NumPy's C API @param {number} dtype */
  watchDot(capsule, dtype) {
    const api = this.#module._PyCapsule_GetPointer(capsule, 0);
    const functions = this.#module.getWasmTableEntry(this.#word(api, GET_ARRAY_FUNCTIONS))(dtype);
    this.#replace(this.#word(functions, DOT_FUNCTION), this.#dot.bind(this), "viiiiiii");
  }

  /** @param {number} slot @param {Function} replacement @param {string} signature */
  #replace(slot, replacement, signature) {
    this.#module.setWasmTableEntry(slot, this.#module.convertJsFunctionToWasm(replacement, signature));
  }

  /** @param {number} address @param {number} index @returns {number} */
  #word(address, index) {
    return this.#module.HEAP32[(address >>> 2) + index];
  }

  /** @param {number} address @returns {Int32Array} */
  #wordsAt(address) {
    return this.#module.HEAP32.subarray(address >>> 2);
  }

  /** @param {Kernel} kernel @param {number} inputs 1 if both operands are the same @returns {InnerLoop} */
  #elementWise(kernel, inputs = 2) {
    return (operands, sizes, strides) => {
      const start = (/** @type {number} */ operand) => this.#word(operands, operand) >>> 2;
      const step = (/** @type {number} */ operand) => this.#word(strides, operand) >> 2;
      const count = this.#word(sizes, 0);
      if (kernel(this.#module.HEAP32, count, start(0), step(0), start(inputs - 1), step(inputs - 1), start(inputs), step(inputs))) {
        this.hasOverflowed = true;
      }
    };
  }

  /** @param {InnerLoop} original @param {(a: number, b: number) => number} estimate @returns {InnerLoop} */
  #checked(original, estimate) {
    return (operands, sizes, strides, data) => {
      const values = this.#module.HEAP32;
      const [left, right] = this.#wordsAt(operands);
      const [leftStride, rightStride] = this.#wordsAt(strides);
      for (let index = this.#word(sizes, 0) - 1; index >= 0; index--) {
        const value = estimate(values[(left + index * leftStride) >>> 2], values[(right + index * rightStride) >>> 2]);
        if (value >= 2 ** 31 || value < -(2 ** 31)) this.hasOverflowed = true;
      }
      original(operands, sizes, strides, data);
    };
  }

  /**
   * @param {number} left @param {number} leftStride @param {number} right @param {number} rightStride
   * @param {number} output @param {number} count
   */
  #dot(left, leftStride, right, rightStride, output, count) {
    const values = this.#module.HEAP32;
    let exact = 0;
    let wrapped = 0;
    for (let index = 0; index < count; index++) {
      const a = values[(left + index * leftStride) >>> 2];
      const b = values[(right + index * rightStride) >>> 2];
      exact += a * b;
      wrapped = (wrapped + imul(a, b)) | 0;
    }
    if (wrapped !== exact) this.hasOverflowed = true;
    values[output >>> 2] = wrapped;
  }

  /** @param {number} operands @param {number} sizes @param {number} strides */
  #matmul(operands, sizes, strides) {
    const [left, right, output] = this.#wordsAt(operands);
    const [matrices, rows, terms, columns] = this.#wordsAt(sizes);
    const [leftMatrix, rightMatrix, outputMatrix, leftRow, leftTerm, rightTerm, rightColumn, outputRow, outputColumn] =
      this.#wordsAt(strides);
    for (let matrix = 0; matrix < matrices; matrix++) {
      for (let row = 0; row < rows; row++) {
        const rowStart = left + matrix * leftMatrix + row * leftRow;
        for (let column = 0; column < columns; column++) {
          const target = output + matrix * outputMatrix + row * outputRow + column * outputColumn;
          this.#dot(rowStart, leftTerm, right + matrix * rightMatrix + column * rightColumn, rightTerm, target, terms);
        }
      }
    }
  }
}
