// crypto: random values, UUIDs, and the way to `subtle`.

const {
  ArrayBufferIsView, ObjectCreate, Stamp, TypeError,
  TypedArrayPrototypeGetBuffer, TypedArrayPrototypeGetByteLength, TypedArrayPrototypeGetByteOffset,
  TypedArrayPrototypeGetToStringTag, Uint8Array, defineGlobal, requireArguments, webidlInterface,
} = internal.primordials;
const {
  domException, inspectHooks, platformObjects, quotaExceededError, shownAs, subtle,
} = internal;
const { typeError } = internal.bytes;
const { fillRandom, randomUuid } = host;

const RANDOM_BYTES_MAX = 65_536;

const integerArrays = {
  __proto__: null,
  Int8Array: true, Uint8Array: true, Uint8ClampedArray: true, Int16Array: true, Uint16Array: true,
  Int32Array: true, Uint32Array: true, BigInt64Array: true, BigUint64Array: true,
};

class Brand extends Stamp {
  #brand;
  static is(value) {
    return value !== null && typeof value === "object" && #brand in value;
  }
  static check(value) {
    if (!Brand.is(value)) throw typeError("ERR_INVALID_THIS", "Illegal invocation");
  }
}

class Crypto {
  constructor() {
    throw typeError("ERR_ILLEGAL_CONSTRUCTOR", "Illegal constructor");
  }
  get subtle() {
    Brand.check(this);
    return subtle;
  }
  getRandomValues(array) {
    Brand.check(this);
    requireArguments(arguments.length, 1, "Crypto.getRandomValues");
    // The getter is undefined for what is no typed array.
    const tag = TypedArrayPrototypeGetToStringTag(array);
    if (tag === undefined || !integerArrays[tag]) {
      if (tag === undefined && !ArrayBufferIsView(array)) {
        throw new TypeError("Crypto.getRandomValues: the argument must be a typed array");
      }
      throw domException(
        "Crypto.getRandomValues: the argument must be an integer typed array",
        "TypeMismatchError",
      );
    }
    const length = TypedArrayPrototypeGetByteLength(array);
    if (length > RANDOM_BYTES_MAX) {
      throw quotaExceededError(
        `Crypto.getRandomValues: ${length} bytes exceeds the limit of ${RANDOM_BYTES_MAX}`,
      );
    }
    if (length > 0) {
      const buffer = TypedArrayPrototypeGetBuffer(array);
      fillRandom(new Uint8Array(buffer, TypedArrayPrototypeGetByteOffset(array), length));
    }
    return array;
  }
  randomUUID() {
    Brand.check(this);
    return randomUuid();
  }
}

const crypto = ObjectCreate(Crypto.prototype);
new Brand(crypto);

webidlInterface(Crypto);
defineGlobal("Crypto", Crypto);
defineGlobal("crypto", crypto);

platformObjects[platformObjects.length] = Brand.is;
inspectHooks[inspectHooks.length] = (value) => Brand.is(value) ? shownAs(undefined) : undefined;
