// Raises OverflowError when arithmetic or a conversion overflows a 32-bit integer, which natively may have 64 bits.
//
// NumPy calls its inner loops through the function table. The replacements stop before they store a wrong value.

/** @import { EmscriptenModule } from "./host.js" */
/** @typedef {(operands: number, sizes: number, strides: number, data: number) => void} InnerLoop */

const MESSAGE =
  "the result does not fit in 32 bits. In WebAssembly, libraries create int32 where they natively create int64: " +
  'convert the operands with np.int64() or .astype("int64") first. For arithmetic that wraps around, use uint32.';

/** Indexes in NumPy 2's ABI: of `functions` in a ufunc, of `_PyDataType_GetArrFuncs` in the API, and of `dotfunc` and `fill` in its result. */
const UFUNC_LOOPS = 6;
const GET_ARRAY_FUNCTIONS = 365;
const DOT_FUNCTION = 27;
const FILL_FUNCTION = 31;
/** Indexes in private structures: of `_loops` in a ufunc, of `method` in a bound ArrayMethod, and of that method's loops. */
const UFUNC_METHODS = 32;
const BOUND_METHOD = 3;
const STRIDED_LOOPS = [12, 13, 14, 15];
const INDEXED_LOOP = 16;
const METHOD_FLAGS = 6;
/** With this flag, NumPy checks for an exception after each call of the loop. */
const REQUIRES_PYTHON_API = 1;
/** Indexes of `dt_slots` in the class of a dtype, and of `common_dtype` in those slots. */
const DTYPE_SLOTS = 122;
const COMMON_DTYPE = 3;
const { abs, clz32, imul } = Math;

/** @param {number} value */
const isOutOfRange = (value) => value >= 2 ** 31 || value < -(2 ** 31);

/** NaN and values beyond 64 bits are invalid in native NumPy too. @param {number} value */
const needs64Bits = (value) => (value >= 2 ** 31 || value <= -(2 ** 31) - 1) && abs(value) < 2 ** 63;

/** Whether the value at an address is too large for 32 bits. @type {Record<string, (memory: DataView, address: number) => boolean>} */
const RANGE_CHECKS = {
  int64: (memory, address) => memory.getInt32(address + 4, true) !== memory.getInt32(address, true) >> 31,
  uint64: (memory, address) => memory.getInt32(address + 4, true) !== 0 || memory.getInt32(address, true) < 0,
  uint32: (memory, address) => memory.getInt32(address, true) < 0,
  float64: (memory, address) => needs64Bits(memory.getFloat64(address, true)),
  float32: (memory, address) => needs64Bits(memory.getFloat32(address, true)),
};

/** @param {number} a @param {number} b @returns {number} */
const greatestCommonDivisor = (a, b) => (b === 0 ? a : greatestCommonDivisor(b, a % b));

/** Returns 0 if the power clearly fits, because `**` is slow. @param {number} base @param {number} exponent */
const estimatePower = (base, exponent) => ((32 - clz32(abs(base))) * exponent < 32 ? 0 : base ** exponent);

/**
 * Computes `count` results, or returns true at the first overflow. A reduction reads its own output, so the operands
 * cannot be checked in advance. One loop for all operators would take twice as long.
 * @typedef {(values: Int32Array, ...countThenStartsAndSteps: number[]) => boolean} Kernel
 */

/** @type {Kernel} */
const add = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = (a + b) | 0;
    if (wrapped !== a + b) return true;
    values[output] = wrapped;
  }
  return false;
};

/** @type {Kernel} */
const subtract = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = (a - b) | 0;
    if (wrapped !== a - b) return true;
    values[output] = wrapped;
  }
  return false;
};

/** @type {Kernel} */
const multiply = (values, count, left, leftStep, right, rightStep, output, outputStep) => {
  for (; count > 0; count--, left += leftStep, right += rightStep, output += outputStep) {
    const a = values[left];
    const b = values[right];
    const wrapped = imul(a, b);
    if (wrapped !== a * b) return true;
    values[output] = wrapped;
  }
  return false;
};

export class OverflowDetector {
  #module;
  #message;

  /** @param {EmscriptenModule} module */
  constructor(module) {
    this.#module = module;
    this.#message = module.stringToNewUTF8(MESSAGE);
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
      lcm: this.#checked(original, (a, b) => abs((a / greatestCommonDivisor(a, b)) * b)),
      gcd: this.#checked(original, (a, b) => abs(greatestCommonDivisor(a, b))),
      floor_divide: this.#checked(original, (a, b) => (b === -1 ? -a : 0)),
      divmod: this.#checked(original, (a, b) => (b === -1 ? -a : 0), false),
      negative: this.#checked(original, (value) => -value, false),
      absolute: this.#checked(original, abs, false),
      matmul: this.#product((sizes, strides) => [sizes, strides]),
      vecdot: this.#product(([terms], [left, right]) => [[1, terms, 1], [0, left, right, 0, 0, 0]]),
      matvec: this.#product(([rows, terms], [row, left, right, output]) => [[rows, terms, 1], [row, left, right, 0, output, 0]]),
      vecmat: this.#product(([terms, columns], [left, right, column, output]) => [[1, terms, columns], [0, left, right, column, 0, output]]),
    };
    this.#replace(slot, loops[name], "viiii");
    const typesAndMethod = this.#module._PyList_GetItem(this.#word(ufunc, UFUNC_METHODS), loopIndex);
    const method = this.#wordsAt(this.#module._PyTuple_GetItem(typesAndMethod, 1));
    method[METHOD_FLAGS] |= REQUIRES_PYTHON_API;
    // Without a loop of its own, `ufunc.at` uses the replacement.
    method[INDEXED_LOOP] = 0;
  }

  /** Makes `mask * 5` an int64 array. The arguments are the addresses of dtype classes. @param {number} pythonInt @param {number} bool @param {number} int64 */
  widenBooleanArithmetic(pythonInt, bool, int64) {
    const slot = this.#word(this.#word(pythonInt, DTYPE_SLOTS), COMMON_DTYPE);
    const original = this.#module.getWasmTableEntry(slot);
    /** @type {(own: number, other: number) => number} */
    const commonType = (own, other) => {
      if (other !== bool) return original(own, other);
      this.#module._Py_IncRef(int64);
      return int64;
    };
    this.#replace(slot, commonType, "iii");
  }

  /** Covers `dot`, `inner`, `convolve` and `arange`. @param {number} capsule the address of NumPy's C API @param {number} dtype */
  watchDtype(capsule, dtype) {
    const functions = this.#arrayFunctions(capsule, dtype);
    this.#replace(this.#word(functions, DOT_FUNCTION), this.#dot.bind(this), "viiiiiii");
    const slot = this.#word(functions, FILL_FUNCTION);
    const original = this.#module.getWasmTableEntry(slot);
    /** Continues the sequence of the first two values. @param {number} values @param {number} count @param {number} array */
    const fill = (values, count, array) => {
      const first = this.#word(values, 0);
      if (needs64Bits(first + (count - 1) * (this.#word(values, 1) - first))) return this.#raise();
      return original(values, count, array);
    };
    this.#replace(slot, fill, "iiii");
  }

  /**
   * @param {string} source the name of the source's dtype
   * @param {number} cast the address of its bound ArrayMethod
   * @param {number} muteFlag the address of a word that is set while the caller expects overflows
   */
  watchCast(source, cast, muteFlag) {
    const method = this.#word(cast, BOUND_METHOD);
    for (const slot of new Set(STRIDED_LOOPS.map((index) => this.#word(method, index)))) {
      const original = this.#module.getWasmTableEntry(slot);
      /** @type {(...addresses: number[]) => number} */
      const loop = (context, operands, sizes, strides, data) => {
        const isLossy = !this.#word(muteFlag, 0) && this.#hasLargeValue(source, this.#word(operands, 0), this.#word(strides, 0), this.#word(sizes, 0));
        return isLossy ? this.#raise() : original(context, operands, sizes, strides, data);
      };
      this.#replace(slot, loop, "iiiiii");
    }
  }

  /**
   * Dates and durations use NumPy's older interface for casts.
   * @param {number} capsule @param {number} dtype @param {number} targetNumber @param {number} muteFlag
   */
  watchTimeCast(capsule, dtype, targetNumber, muteFlag) {
    const slot = this.#word(this.#arrayFunctions(capsule, dtype), targetNumber);
    const original = this.#module.getWasmTableEntry(slot);
    /** @type {(...addresses: number[]) => void} */
    const loop = (source, target, count, ...arrays) => {
      if (!this.#word(muteFlag, 0) && this.#hasLargeValue("int64", source, BigInt64Array.BYTES_PER_ELEMENT, count)) this.#raise();
      else original(source, target, count, ...arrays);
    };
    this.#replace(slot, loop, "viiiii");
  }

  /** @param {number} capsule @param {number} dtype @returns {number} */
  #arrayFunctions(capsule, dtype) {
    const api = this.#module._PyCapsule_GetPointer(capsule, 0);
    return this.#module.getWasmTableEntry(this.#word(api, GET_ARRAY_FUNCTIONS))(dtype);
  }

  /** @param {string} type @param {number} address @param {number} stride @param {number} count */
  #hasLargeValue(type, address, stride, count) {
    const memory = new DataView(this.#module.HEAP32.buffer);
    const isTooLarge = RANGE_CHECKS[type];
    for (; count > 0; count--, address += stride) {
      if (isTooLarge(memory, address >>> 0)) return true;
    }
    return false;
  }

  /** Sets the exception, and returns the C API's value for a failure. NumPy may have released the GIL. */
  #raise() {
    const module = this.#module;
    const state = module._PyGILState_Ensure();
    module._PyErr_SetString(this.#word(module._PyExc_OverflowError, 0), this.#message);
    module._PyGILState_Release(state);
    return -1;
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
        this.#raise();
      }
    };
  }

  /**
   * @param {InnerLoop} original
   * @param {(a: number, b: number) => number} estimate ignores `b` if the operator is unary
   * @param {boolean} canReduce
   * @returns {InnerLoop}
   */
  #checked(original, estimate, canReduce = true) {
    const scratch = this.#module._malloc(4 * Int32Array.BYTES_PER_ELEMENT);
    return (operands, sizes, strides, data) => {
      const values = this.#module.HEAP32;
      const [left, right, output] = this.#wordsAt(operands);
      const [leftStride, rightStride, outputStride] = this.#wordsAt(strides);
      const count = this.#word(sizes, 0);
      // In `reduce` and `accumulate`, each result is the next operand, so NumPy must compute them one at a time.
      const isChained = canReduce && count > 1 && left + leftStride === output;
      for (let index = 0; index < count; index++) {
        const leftAddress = left + index * leftStride;
        const rightAddress = right + index * rightStride;
        if (isOutOfRange(estimate(values[leftAddress >>> 2], values[rightAddress >>> 2]))) return void this.#raise();
        if (isChained) {
          values.set([1, leftAddress, rightAddress, output + index * outputStride], scratch >>> 2);
          original(scratch + Int32Array.BYTES_PER_ELEMENT, scratch, strides, data);
        }
      }
      if (!isChained) original(operands, sizes, strides, data);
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
    if (wrapped !== exact) this.#raise();
    else values[output >>> 2] = wrapped;
  }

  /**
   * @param {(sizes: Int32Array, strides: Int32Array) => Iterable<number>[]} asMatrices converts the core dimensions to those of `matmul`
   * @returns {InnerLoop}
   */
  #product(asMatrices) {
    return (operands, sizes, strides) => {
      const [left, right, output] = this.#wordsAt(operands);
      const [matrices] = this.#wordsAt(sizes);
      const [leftMatrix, rightMatrix, outputMatrix] = this.#wordsAt(strides);
      const [coreSizes, coreStrides] = asMatrices(this.#wordsAt(sizes).subarray(1), this.#wordsAt(strides).subarray(3));
      const [rows, terms, columns] = coreSizes;
      const [leftRow, leftTerm, rightTerm, rightColumn, outputRow, outputColumn] = coreStrides;
      for (let matrix = 0; matrix < matrices; matrix++) {
        for (let row = 0; row < rows; row++) {
          const rowStart = left + matrix * leftMatrix + row * leftRow;
          for (let column = 0; column < columns; column++) {
            const target = output + matrix * outputMatrix + row * outputRow + column * outputColumn;
            this.#dot(rowStart, leftTerm, right + matrix * rightMatrix + column * rightColumn, rightTerm, target, terms);
          }
        }
      }
    };
  }
}
