// Random bytes and numbers. They come from the kernel, and a session's image holds no generator state.

const { Buffer } = require("node:buffer");
const { INT32_MAX, binaryBytes, deliver, isBinary, returnOrDeliver } = require("internal:crypto/arguments");
const { ERR_INVALID_ARG_TYPE, ERR_OUT_OF_RANGE } = require("internal:errors").codes;
const { validateBoolean, validateNumber, validateObject } = require("internal:validators");
const { fillRandom, randomUint48, randomUuid } = host;

const RANDOM_INT_RANGE_MAX = 2 ** 48 - 1;

/** @param {number} length */
function randomBuffer(length) {
  const buffer = Buffer.alloc(length);
  fillRandom(buffer);
  return buffer;
}

/** Returns a uniform integer of at most `bits` bits. @param {number} bits */
const randomBits = (bits) => BigInt.asUintN(bits, BigInt(`0x0${randomBuffer(Math.ceil(bits / 8)).toString("hex")}`));

/** Returns a uniform integer from 0 to `limit - 1`, by rejection sampling. @param {bigint} limit */
function randomBelow(limit) {
  const bits = (limit - 1n).toString(2).length;
  for (;;) {
    const candidate = randomBits(bits);
    if (candidate < limit) return candidate;
  }
}

/**
 * Converts a number of elements to bytes.
 * @param {any} count
 * @param {string} name
 * @param {number} elementBytes
 * @param {number} bytesMax
 */
function byteCount(count, name, elementBytes, bytesMax) {
  validateNumber(count, name);
  const bytes = count * elementBytes;
  if (!(bytes >= 0 && bytes <= bytesMax)) throw new ERR_OUT_OF_RANGE(name, `>= 0 && <= ${bytesMax}`, bytes);
  return Math.trunc(bytes);
}

/** @param {unknown} size @param {unknown} [callback] */
function randomBytes(size, callback) {
  const length = byteCount(size, "size", 1, INT32_MAX);
  return returnOrDeliver(callback, () => randomBuffer(length));
}

/** Validates the arguments of `randomFill` and returns the computation. @param {any[]} args */
function prepareFill([target, offset = 0, size]) {
  if (!isBinary(target)) throw new ERR_INVALID_ARG_TYPE("buf", ["ArrayBuffer", "ArrayBufferView"], target);
  const bytes = binaryBytes(target, "buf");
  const elementBytes = target.BYTES_PER_ELEMENT ?? 1;
  const start = byteCount(offset, "offset", elementBytes, bytes.length);
  const end = size === undefined ? bytes.length : start + byteCount(size, "size", elementBytes, INT32_MAX);
  if (end > bytes.length) throw new ERR_OUT_OF_RANGE("size + offset", `<= ${bytes.length}`, end);
  return () => {
    fillRandom(bytes.subarray(start, end));
    return target;
  };
}

/** @param {unknown[]} args the buffer, and optionally the offset and the size */
const randomFillSync = (...args) => prepareFill(args)();

/** @param {unknown} target @param {unknown[]} rest optionally the offset and the size, then the callback */
function randomFill(target, ...rest) {
  const callbackIndex = rest.findIndex((value) => typeof value === "function");
  const range = callbackIndex === -1 ? [] : rest.slice(0, callbackIndex);
  deliver(rest.at(callbackIndex), prepareFill([target, ...range]));
}

/** Returns a uniform integer below a limit of at most 48 bits, by rejection sampling. @param {number} limit */
function randomNumberBelow(limit) {
  const bucketSize = Math.floor(2 ** 48 / limit);
  for (;;) {
    const candidate = Math.floor(randomUint48() / bucketSize);
    if (candidate < limit) return candidate;
  }
}

/** Takes optionally `min`, then `max`, then optionally a callback. @type {(first: any, second?: any, third?: any) => unknown} */
function randomInt(first, second, third) {
  const hasMin = second !== undefined && typeof second !== "function";
  const min = hasMin ? first : 0;
  const max = hasMin ? second : first;
  const callback = hasMin ? third : second;
  if (!Number.isSafeInteger(min)) throw new ERR_INVALID_ARG_TYPE("min", "a safe integer", min);
  if (!Number.isSafeInteger(max)) throw new ERR_INVALID_ARG_TYPE("max", "a safe integer", max);
  const range = max - min;
  if (range <= 0) throw new ERR_OUT_OF_RANGE("max", `greater than the value of "min" (${min})`, max);
  if (range > RANDOM_INT_RANGE_MAX)
    throw new ERR_OUT_OF_RANGE(hasMin ? "max - min" : "max", `<= ${RANDOM_INT_RANGE_MAX}`, range);
  return returnOrDeliver(callback, () => min + randomNumberBelow(range));
}

/** @param {any} [options] */
function randomUUID(options = {}) {
  validateObject(options, "options");
  const { disableEntropyCache = false } = options;
  validateBoolean(disableEntropyCache, "options.disableEntropyCache");
  return randomUuid();
}

module.exports = {
  randomBelow,
  randomBits,
  randomBuffer,
  randomBytes,
  randomFill,
  randomFillSync,
  randomInt,
  randomUUID,
};
