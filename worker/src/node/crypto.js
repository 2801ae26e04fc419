// node:crypto. The implementation is in internal/crypto/, on top of the host functions in prelude/host/crypto/.

const { binaryBytes, isEqual } = require("internal:crypto/arguments");
const { Cipheriv, Decipheriv } = require("internal:crypto/cipher");
const { getCipherInfo, getCiphers } = require("internal:crypto/cipher_table");
const { DiffieHellman, DiffieHellmanGroup, diffieHellman } = require("internal:crypto/diffie_hellman");
const { getCurves } = require("internal:crypto/ec_parameters");
const { ECDH } = require("internal:crypto/ecdh");
const { cryptoError, warnDeprecated } = require("internal:crypto/errors");
const { Hash, Hmac, hash } = require("internal:crypto/hash");
const { getHashes } = require("internal:crypto/hash_table");
const { checkPrime, checkPrimeSync, generatePrime, generatePrimeSync } = require("internal:crypto/primes");
const { randomBytes, randomFill, randomFillSync, randomInt, randomUUID } = require("internal:crypto/random");
const { Sign, Verify, sign, verify } = require("internal:crypto/signatures");
const { Certificate } = require("internal:crypto/spkac");
const { X509Certificate } = require("internal:crypto/x509");
const { unavailable } = require("internal:errors");

/** Compares two buffers in a time that does not depend on their contents. */
function timingSafeEqual(buf1, buf2) {
  const [left, right] = [binaryBytes(buf1, "buf1"), binaryBytes(buf2, "buf2")];
  const isSecret = internal.secretRules()?.isEqualToSecret(left, right);
  if (isSecret !== undefined) return isSecret;
  if (left.length !== right.length) {
    throw cryptoError("TIMING_SAFE_EQUAL_LENGTH", "Input buffers must have the same byte length", RangeError);
  }
  return isEqual(left, right);
}

/** Returns a class that can also be called without `new`, as Node's older classes can. */
function callable(Class) {
  const proxy = new Proxy(Class, { apply: (_target, _self, args) => new Class(...args) });
  Class.prototype.constructor = proxy;
  return proxy;
}

/** Like `callable`, for a class whose direct use is deprecated. */
function deprecated(Class, code) {
  const construct = (_target, args, newTarget) => {
    warnDeprecated(code, `crypto.${Class.name} constructor is deprecated.`);
    return Reflect.construct(Class, args, newTarget);
  };
  return new Proxy(Class, { construct, apply: (target, _self, args) => construct(target, args, Class) });
}

function rejectArgon2() {
  throw cryptoError("ARGON2_NOT_SUPPORTED", "Argon2 is not supported; use scrypt, or a package such as hash-wasm");
}

function rejectEncapsulation() {
  throw cryptoError("KEM_NOT_SUPPORTED", "Key encapsulation is not supported; use diffieHellman or publicEncrypt");
}

function setFips(isEnabled) {
  if (isEnabled) throw unavailable("FIPS mode");
}

// The factories are ordinary functions, because packages call them with `new`.
function createDiffieHellmanGroup(name) {
  return new DiffieHellmanGroup(name);
}

module.exports = {
  ...require("internal:crypto/derive"),
  ...require("internal:crypto/key_generation"),
  ...require("internal:crypto/rsa_encryption"),
  ...require("internal:crypto/key_object").publicInterface,
  argon2: rejectArgon2,
  argon2Sync: rejectArgon2,
  createCipheriv: function createCipheriv(name, key, iv, options) {
    return new Cipheriv(name, key, iv, options);
  },
  createDecipheriv: function createDecipheriv(name, key, iv, options) {
    return new Decipheriv(name, key, iv, options);
  },
  createDiffieHellman: function createDiffieHellman(...args) {
    return new DiffieHellman(...args);
  },
  createDiffieHellmanGroup,
  createECDH: function createECDH(curve) {
    return new ECDH(curve);
  },
  createHash: function createHash(algorithm, options) {
    return new Hash(algorithm, options);
  },
  createHmac: function createHmac(algorithm, key, options) {
    return new Hmac(algorithm, key, options);
  },
  createSign: function createSign(algorithm, options) {
    return new Sign(algorithm, options);
  },
  createVerify: function createVerify(algorithm, options) {
    return new Verify(algorithm, options);
  },
  decapsulate: rejectEncapsulation,
  encapsulate: rejectEncapsulation,
  getDiffieHellman: createDiffieHellmanGroup,
  getFips: () => 0,
  getRandomValues: (array) => crypto.getRandomValues(array),
  secureHeapUsed: () => ({ total: 0, used: 0, utilization: 0, min: 0 }),
  setEngine() {
    throw unavailable("crypto.setEngine");
  },
  checkPrime, checkPrimeSync, diffieHellman, generatePrime, generatePrimeSync, getCipherInfo, getCiphers, getCurves,
  getHashes, hash, randomBytes, randomFill, randomFillSync, randomInt, randomUUID, setFips, sign, timingSafeEqual, verify,
  Certificate: callable(Certificate),
  Cipheriv: callable(Cipheriv),
  Decipheriv: callable(Decipheriv),
  DiffieHellman: callable(DiffieHellman),
  DiffieHellmanGroup: callable(DiffieHellmanGroup),
  ECDH: callable(ECDH),
  Hash: deprecated(Hash, "DEP0179"),
  Hmac: deprecated(Hmac, "DEP0181"),
  Sign: callable(Sign),
  Verify: callable(Verify),
  X509Certificate,
  constants: require("internal:crypto/constants"),
  subtle: crypto.subtle,
  webcrypto: crypto,
};

// Deprecated names that packages still use. They are not enumerable.
for (const name of ["prng", "pseudoRandomBytes", "rng"]) {
  Object.defineProperty(module.exports, name, { value: randomBytes, writable: true, configurable: true });
}
Object.defineProperty(module.exports, "fips", { get: () => 0, set: setFips });
