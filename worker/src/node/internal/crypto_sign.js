// Signatures, encryption with key pairs, shared secrets, and new keys.

const { Buffer } = require("buffer");
const { bytesOf } = require("internal:crypto_bytes");
const { webHashName } = require("internal:crypto_derive");
const { hashName } = require("internal:crypto_hash");
const { signatureFromDer, signatureToDer } = require("internal:der");
const { codes, genericNodeError, unavailable } = require("internal:errors");
const { ERR_CRYPTO_SIGN_KEY_REQUIRED, ERR_INVALID_ARG_VALUE } = codes;
const {
  asPublic, createSecretKey, curveNames, keyData, kindTypes, newKeyObject, toFile, toJwk,
} = require("internal:key_object");
const { nextTick } = require("internal:ticks");
const {
  validateFunction, validateInteger, validateObject, validateOneOf, validateString,
} = require("internal:validators");
const { Writable } = require("stream");
const { cryptography, fillRandom } = host;

const constants = {
  RSA_PKCS1_PADDING: 1, RSA_NO_PADDING: 3, RSA_PKCS1_OAEP_PADDING: 4, RSA_PKCS1_PSS_PADDING: 6,
  RSA_PSS_SALTLEN_DIGEST: -1,
  RSA_PSS_SALTLEN_MAX_SIGN: -2, RSA_PSS_SALTLEN_AUTO: -2,
};
const hashBytes = { __proto__: null, "SHA-1": 20, "SHA-256": 32, "SHA-384": 48, "SHA-512": 64 };
const halfBytes = { __proto__: null, "P-256": 32, "P-384": 48, "P-521": 66 };

const failed = (message) => genericNodeError(message, { code: "ERR_CRYPTO_OPERATION_FAILED" });

/** The length of the salt where the padding is PSS, else undefined. */
const saltOf = ({ padding = constants.RSA_PKCS1_PADDING, saltLength }, hash, modulusBytes) => {
  if (padding === constants.RSA_PKCS1_PADDING) return undefined;
  if (padding !== constants.RSA_PKCS1_PSS_PADDING) throw unavailable("This padding", "use PKCS #1 v1.5 or PSS");
  if (saltLength === undefined || saltLength === constants.RSA_PSS_SALTLEN_MAX_SIGN) {
    return modulusBytes - hashBytes[hash] - 2;
  }
  return saltLength === constants.RSA_PSS_SALTLEN_DIGEST ? hashBytes[hash] : saltLength;
};
const modulusBytes = (bytes) => cryptography("rsaNumbers", bytes)[0].byteLength;

const isEdwards = (kind) => kind === "Ed25519" || kind === "Ed448";

/** What an Ed448 signature is bound to beside its message. @returns {Uint8Array | undefined} */
const contextOf = (kind, { context }) => {
  if (context === undefined) return undefined;
  const bytes = bytesOf(context, undefined, "options.context");
  if (bytes.length > 255) throw new codes.ERR_OUT_OF_RANGE("options.context.length", "<= 255", bytes.length);
  if (bytes.length > 0 && kind !== "Ed448") throw failed("Only Ed448 keys sign with a context");
  return bytes;
};

const signBytes = (algorithm, data, key) => {
  const { bytes, kind } = keyData(key, ["private"]);
  if (isEdwards(kind)) return Buffer.from(cryptography("sign", kind, bytes, contextOf(kind, key), data)[0]);
  const hash = webHashName(algorithm ?? "sha256");
  if (kind === "RSA") {
    const signature = cryptography("rsaSign", bytes, hash, saltOf(key, hash, modulusBytes(bytes)), data);
    if (signature === undefined) throw failed("The key is too short for that");
    return Buffer.from(signature[0]);
  }
  const signature = new Uint8Array(cryptography("sign", kind, bytes, hash, data)[0]);
  return Buffer.from(key.dsaEncoding === "ieee-p1363" ? signature : signatureToDer(signature));
};

const isSignature = (algorithm, data, key, signature) => {
  const { bytes, kind } = keyData(key, ["public"]);
  if (isEdwards(kind)) return cryptography("verify", kind, bytes, contextOf(kind, key), data, signature) !== undefined;
  const hash = webHashName(algorithm ?? "sha256");
  if (kind === "RSA") {
    const most = modulusBytes(bytes) - hashBytes[hash] - 2;
    const salt = saltOf(key, hash, most + hashBytes[hash] + 2);
    // "Auto" takes any length: those that others choose are tried.
    const isAuto = salt !== undefined &&
      (key.saltLength ?? constants.RSA_PSS_SALTLEN_AUTO) === constants.RSA_PSS_SALTLEN_AUTO;
    const salts = isAuto ? [hashBytes[hash], most, 0] : [salt];
    return salts.some((length) => cryptography("rsaVerify", bytes, hash, length, data, signature) !== undefined);
  }
  const halves = key.dsaEncoding === "ieee-p1363" ? signature : signatureFromDer(signature, halfBytes[kind]);
  return halves !== undefined && cryptography("verify", kind, bytes, hash, data, halves) !== undefined;
};

/** What both streams do: they gather the message. */
class Message extends Writable {
  #pieces = [];
  #algorithm;
  constructor(algorithm, options) {
    validateString(algorithm, "algorithm");
    if (hashName(algorithm) === undefined) {
      throw Object.assign(new TypeError("Invalid digest"), { code: "ERR_CRYPTO_INVALID_DIGEST" });
    }
    super(options);
    this.#algorithm = algorithm;
  }
  update(data, encoding) {
    this.#pieces.push(Buffer.from(bytesOf(data, encoding)));
    return this;
  }
  _write(chunk, encoding, callback) {
    this.update(chunk, encoding);
    callback();
  }
  _message() {
    return [this.#algorithm, Buffer.concat(this.#pieces)];
  }
}
class Sign extends Message {
  sign(key, encoding) {
    if (!key) throw new ERR_CRYPTO_SIGN_KEY_REQUIRED();
    const signature = signBytes(...this._message(), key);
    return encoding && encoding !== "buffer" ? signature.toString(encoding) : signature;
  }
}
class Verify extends Message {
  verify(key, signature, encoding) {
    return isSignature(...this._message(), key, bytesOf(signature, encoding, "signature"));
  }
}

const withCallback = (callback, work) => {
  if (callback === undefined) return work();
  validateFunction(callback, "callback");
  let outcome;
  try {
    outcome = [null, work()];
  } catch (error) {
    outcome = [error];
  }
  nextTick(callback, ...outcome);
};

function sign(algorithm, data, key, callback) {
  if (!key) throw new ERR_CRYPTO_SIGN_KEY_REQUIRED();
  return withCallback(callback, () => signBytes(algorithm, bytesOf(data), key));
}
function verify(algorithm, data, key, signature, callback) {
  return withCallback(
    callback, () => isSignature(algorithm, bytesOf(data), key, bytesOf(signature, undefined, "signature")),
  );
}

const crypt = (operation, type) => (key, buffer) => {
  const { bytes, kind } = keyData(key, [type]);
  if (kind !== "RSA") throw failed("Only RSA keys encrypt");
  if ((key.padding ?? constants.RSA_PKCS1_OAEP_PADDING) !== constants.RSA_PKCS1_OAEP_PADDING) {
    throw unavailable("This padding", "use OAEP, which is the default");
  }
  const label = key.oaepLabel === undefined ? undefined : bytesOf(key.oaepLabel);
  const result = cryptography(
    operation, bytes, webHashName(key.oaepHash ?? "sha1"), label, bytesOf(buffer, key.encoding, "buffer"),
  );
  if (result === undefined) throw failed("The data does not fit the key");
  return Buffer.from(result[0]);
};

function diffieHellman({ privateKey, publicKey }) {
  const [own, other] = [keyData(privateKey, ["private"]), keyData(publicKey, ["public"])];
  const secret = own.kind === other.kind && own.kind !== "RSA"
    ? cryptography("agree", own.kind, own.bytes, other.bytes)
    : undefined;
  if (secret === undefined) throw failed("The two keys have no secret");
  return Buffer.from(secret[0]);
}

/** The host's name for a curve. */
const curveOf = (name) => {
  const kind = Object.keys(curveNames).find((known) => known === name || curveNames[known] === name);
  if (kind === undefined) {
    throw Object.assign(new TypeError("Invalid EC curve name"), { code: "ERR_CRYPTO_INVALID_CURVE" });
  }
  return kind;
};

/** Keys of one curve by their points, as older code has them. */
class ECDH {
  #kind;
  #pair;
  constructor(curve) {
    validateString(curve, "curve");
    this.#kind = curveOf(curve);
  }
  #told(bytes, encoding) {
    const buffer = Buffer.from(bytes);
    return encoding && encoding !== "buffer" ? buffer.toString(encoding) : buffer;
  }
  generateKeys(encoding, format) {
    this.#pair = cryptography("generate", this.#kind);
    return this.getPublicKey(encoding, format);
  }
  computeSecret(otherPublicKey, inputEncoding, outputEncoding) {
    const secret = cryptography(
      "agree", this.#kind, new Uint8Array(this.#pair[0]), bytesOf(otherPublicKey, inputEncoding),
    );
    if (secret === undefined) {
      throw genericNodeError(
        "Public key is not valid for specified curve", { code: "ERR_CRYPTO_ECDH_INVALID_PUBLIC_KEY" },
      );
    }
    return this.#told(secret[0], outputEncoding);
  }
  getPrivateKey(encoding) {
    return this.#told(this.#pair[0], encoding);
  }
  getPublicKey(encoding, format = "uncompressed") {
    validateOneOf(format, "format", ["uncompressed", "compressed"]);
    const point = new Uint8Array(this.#pair[1]);
    const half = (point.length - 1) / 2;
    const compressed = () => [2 + (point.at(-1) & 1), ...point.subarray(1, 1 + half)];
    return this.#told(format === "compressed" ? compressed() : point, encoding);
  }
  setPrivateKey(key, encoding) {
    const pair = cryptography("pair", this.#kind, bytesOf(key, encoding));
    if (pair === undefined) throw failed("Private key is not valid for specified curve.");
    this.#pair = pair;
    return this;
  }
}

const EXPONENT = 65537;

const generate = (type, { modulusLength, namedCurve, publicExponent = EXPONENT } = {}) => {
  if (type === "rsa" || type === "rsa-pss") {
    validateInteger(modulusLength, "options.modulusLength", 0);
    const made = cryptography(
      "rsaGenerate", modulusLength, Buffer.from(publicExponent.toString(16).padStart(6, "0"), "hex"),
    );
    if (made === undefined) throw new ERR_INVALID_ARG_VALUE("options.modulusLength", modulusLength);
    return ["RSA", made];
  }
  const kind = type === "ec" ? curveOf(namedCurve) : Object.keys(kindTypes).find((known) => kindTypes[known] === type);
  if (kind === undefined) throw new ERR_INVALID_ARG_VALUE("type", type, "must be a supported key type");
  return [kind, cryptography("generate", kind)];
};

function generateKeyPairSync(type, options) {
  validateString(type, "type");
  if (options !== undefined) validateObject(options, "options");
  const [kind, pair] = generate(type, options);
  const privateKey = { type: "private", kind, bytes: new Uint8Array(pair[0]), publicBytes: new Uint8Array(pair[1]) };
  const encoded = (data, encoding) => {
    if (encoding === undefined) return newKeyObject(data);
    return encoding.format === "jwk" ? toJwk(data) : toFile(data, encoding);
  };
  return {
    publicKey: encoded(asPublic(privateKey), options?.publicKeyEncoding),
    privateKey: encoded(privateKey, options?.privateKeyEncoding),
  };
}

function generateKeyPair(type, options, callback) {
  if (typeof options === "function") [callback, options] = [options, undefined];
  validateFunction(callback, "callback");
  const { privateKey, publicKey } = generateKeyPairSync(type, options);
  nextTick(callback, null, publicKey, privateKey);
}

function generateKeySync(type, { length }) {
  validateOneOf(type, "type", ["hmac", "aes"]);
  if (type === "aes") validateOneOf(length, "options.length", [128, 192, 256]);
  else validateInteger(length, "options.length", 8, 2 ** 31 - 1);
  const bytes = new Uint8Array(Math.floor(length / 8));
  fillRandom(bytes);
  return createSecretKey(bytes);
}

function generateKey(type, options, callback) {
  validateFunction(callback, "callback");
  nextTick(callback, null, generateKeySync(type, options));
}

module.exports = {
  ECDH, Sign, Verify, constants, diffieHellman, generateKey, generateKeyPair, generateKeyPairSync, generateKeySync,
  privateDecrypt: crypt("rsaDecrypt", "private"), publicEncrypt: crypt("rsaEncrypt", "public"), sign, verify,
};
