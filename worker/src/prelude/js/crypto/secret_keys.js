// HMAC and AES: keys that are some random bytes.

const { TypeError, Uint8Array } = internal.primordials;
const { domException } = internal;
const { convert, defineAlgorithm, operation, optional, required } = internal.algorithms;
const { bufferOf, lengthOf, toBase64Url } = internal.bytes;
const { checkAlg, checkJwk, dataError, jwkBytes, newJwk } = internal.jwk;
const { checkUsages, newKey, requireUsages, usageBits } = internal.keys;
const { cryptography, fillRandom } = host;

const { decrypt, encrypt, sign, unwrapKey, verify, wrapKey } = usageBits;

const operationError = (message) => domException(message, "OperationError");

const newSecretKey = (algorithm, isExtractable, usages, bytes) => {
  requireUsages(usages, "secret");
  return newKey({
    type: "secret", isExtractable, algorithm, usages, bytes, publicBytes: undefined,
  });
};

const generate = (algorithm, isExtractable, usages) => {
  requireUsages(usages, "secret", "creating");
  const { length } = algorithm;
  const bytes = new Uint8Array((length + 7 - ((length + 7) % 8)) / 8);
  fillRandom(bytes);
  if (length % 8 !== 0) bytes[lengthOf(bytes) - 1] &= 0xff << (8 - (length % 8));
  return newSecretKey(algorithm, isExtractable, usages, bytes);
};

// Newer algorithms lack the ambiguous format "raw".
const hasPlainRaw = { __proto__: null, HMAC: true, "AES-CBC": true, "AES-CTR": true, "AES-GCM": true, "AES-KW": true };
const isRaw = (format, name) => format === "raw-secret" || (format === "raw" && name in hasPlainRaw);

// The bytes of a key that is imported. `algOf` tells what a JsonWebKey must call the algorithm.
const read = (format, data, name, isExtractable, usages, use, algOf) => {
  if (isRaw(format, name)) return data;
  if (format !== "jwk") {
    throw domException(`${name}: the format '${format}' is not supported`, "NotSupportedError");
  }
  checkJwk(data, "oct", use, isExtractable, usages);
  const bytes = jwkBytes(data, "k");
  checkAlg(data, algOf(bytes));
  return bytes;
};

const write = (format, key, algOf) => {
  if (isRaw(format, key.algorithm.name)) return bufferOf(key.bytes);
  if (format !== "jwk") {
    throw domException(
      `${key.algorithm.name}: the format '${format}' is not supported`,
      "NotSupportedError",
    );
  }
  const jwk = newJwk(key, "oct");
  jwk.alg = algOf(key.bytes);
  jwk.k = toBase64Url(key.bytes);
  return jwk;
};

// HMAC.

const hmacUsages = sign | verify;
const blockBits = {
  __proto__: null, "SHA-1": 512, "SHA-256": 512, "SHA-384": 1024, "SHA-512": 1024, "SHA3-256": 1088, "SHA3-384": 832,
  "SHA3-512": 576,
};
const hmacAlgs = {
  __proto__: null, "SHA-1": "HS1", "SHA-256": "HS256", "SHA-384": "HS384", "SHA-512": "HS512",
};
const hmacMembers = [required("hash", convert.hash), optional("length", convert.unsignedLong)];

const importHmac = (format, data, { hash, length, name }, isExtractable, usages) => {
  checkUsages(usages, hmacUsages, name);
  const bytes = read(format, data, name, isExtractable, usages, "sig", () => hmacAlgs[hash]);
  const bits = lengthOf(bytes) * 8;
  if (bits === 0) throw dataError("Zero-length key is not supported");
  if (length !== undefined && (length > bits || length <= bits - 8)) {
    throw dataError(`HMAC: the key has ${bits} bits, not ${length}`);
  }
  // Libraries turn an error of `verify` into "invalid signature", so this refuses a placeholder early.
  internal.secretRules()?.isSecretKey(bytes);
  const algorithm = { __proto__: null, name, hash, length: length ?? bits };
  return newSecretKey(algorithm, isExtractable, usages, bytes);
};

defineAlgorithm("HMAC", {
  __proto__: null,
  sign: operation((_, { algorithm, bytes }, data) => {
    return cryptography("hmac", algorithm.hash, bytes, data)[0];
  }),
  verify: operation((_, { algorithm, bytes }, data, signature) => {
    const expected = new Uint8Array(cryptography("hmac", algorithm.hash, bytes, data)[0]);
    return cryptography("equal", expected, signature) !== undefined;
  }),
  generateKey: operation(({ hash, length, name }, isExtractable, usages) => {
    checkUsages(usages, hmacUsages, name);
    if (length === 0) throw operationError("HMAC: the key length must not be 0");
    const algorithm = { __proto__: null, name, hash, length: length ?? blockBits[hash] };
    return generate(algorithm, isExtractable, usages);
  }, hmacMembers),
  importKey: operation(importHmac, hmacMembers),
  exportKey: operation((format, key) => write(format, key, () => hmacAlgs[key.algorithm.hash])),
  getKeyLength: operation(({ hash, length }) => {
    if (length === 0) throw new TypeError("HMAC: the key length must not be 0");
    return length ?? blockBits[hash];
  }, hmacMembers),
});

// AES.

const aesLength = ({ length, name }) => {
  if (length !== 128 && length !== 192 && length !== 256) {
    throw operationError(`${name}: a key must have 128, 192 or 256 bits`);
  }
  return length;
};

const defineAes = (name, allowed, operations) => {
  const algOf = (bytes) => {
    return `A${lengthOf(bytes) * 8}${name === "AES-KW" ? "KW" : name[4] + name[5] + name[6]}`;
  };
  const members = [required("length", convert.unsignedShort)];
  operations.generateKey = operation((parameters, isExtractable, usages) => {
    checkUsages(usages, allowed, name);
    const algorithm = { __proto__: null, name, length: aesLength(parameters) };
    return generate(algorithm, isExtractable, usages);
  }, members);
  operations.importKey = operation((format, data, _, isExtractable, usages) => {
    checkUsages(usages, allowed, name);
    const bytes = read(format, data, name, isExtractable, usages, "enc", algOf);
    const length = lengthOf(bytes) * 8;
    if (length !== 128 && length !== 192 && length !== 256) {
      throw dataError(`${name}: a key must have 128, 192 or 256 bits, not ${length}`);
    }
    return newSecretKey({ __proto__: null, name, length }, isExtractable, usages, bytes);
  });
  operations.exportKey = operation((format, key) => write(format, key, algOf));
  operations.getKeyLength = operation(aesLength, members);
  defineAlgorithm(name, operations);
};

// One mode: `settings` gives what goes to the host beside key and data, and refuses what can't be.
const defineMode = (name, members, settings) => {
  const apply = (what) => operation((parameters, key, data) => {
    const { additional, bits, iv } = settings(parameters);
    const result = cryptography(what, name, key.bytes, data, iv, additional, bits);
    if (result === undefined) {
      const isShort = name === "AES-GCM" && lengthOf(data) < bits / 8;
      throw operationError(`${name}: ${isShort ? "The provided data is too small" : "the data does not match the key and parameters"}`);
    }
    return result[0];
  }, members);
  defineAes(name, encrypt | decrypt | wrapKey | unwrapKey, {
    __proto__: null, encrypt: apply("aesEncrypt"), decrypt: apply("aesDecrypt"),
  });
};

const checkBlock = (bytes, what) => {
  if (lengthOf(bytes) !== 16) throw operationError(`${what} must contain exactly 16 bytes`);
  return bytes;
};

defineMode("AES-CBC", [required("iv", convert.bytes)], ({ iv }) => {
  return { iv: checkBlock(iv, "AES-CBC: algorithm.iv"), additional: undefined, bits: 0 };
});

const counterMembers = [required("counter", convert.bytes), required("length", convert.octet)];
defineMode("AES-CTR", counterMembers, ({ counter, length }) => {
  if (length === 0 || length > 128) {
    throw operationError("AES-CTR: `length` must be a number of bits from 1 to 128");
  }
  return { iv: checkBlock(counter, "AES-CTR: algorithm.counter"), additional: undefined, bits: length };
});

const isTagLength = (bits) => bits === 32 || bits === 64 || (bits >= 96 && bits <= 128 && bits % 8 === 0);
defineMode("AES-GCM", [
  optional("additionalData", convert.bytes), required("iv", convert.bytes),
  optional("tagLength", convert.octet),
], ({ additionalData, iv, tagLength = 128 }) => {
  if (!isTagLength(tagLength)) {
    throw operationError(`${tagLength} is not a valid AES-GCM tag length; use 32, 64, 96, 104, 112, 120 or 128`);
  }
  if (lengthOf(iv) === 0) throw operationError("AES-GCM: `iv` must not be empty");
  return { iv, additional: additionalData, bits: tagLength };
});

const wrapping = (what) => operation((_, key, data) => {
  const result = cryptography(what, "AES-KW", key.bytes, data);
  if (result === undefined) throw operationError("AES-KW: the data has an invalid length or was wrapped with a different key");
  return result[0];
});
defineAes("AES-KW", wrapKey | unwrapKey, {
  __proto__: null, wrapKey: wrapping("aesEncrypt"), unwrapKey: wrapping("aesDecrypt"),
});

internal.secretKeys = { defineAes, newSecretKey, operationError, read, write };
