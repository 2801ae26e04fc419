// KeyObject: keys as node:crypto has them, in all forms that files and JSON give them.

const { Buffer } = require("buffer");
const der = require("internal:der");
const { codes, genericNodeError, unavailable } = require("internal:errors");
const {
  ERR_CRYPTO_INVALID_KEY_OBJECT_TYPE, ERR_CRYPTO_INVALID_JWK, ERR_INVALID_ARG_TYPE, ERR_INVALID_ARG_VALUE,
} = codes;
const { validateObject, validateOneOf } = require("internal:validators");
const { keys } = internal;
const { cryptography } = host;

/**
 * What a key is: the host's bytes, and for those of pairs their kind.
 * @typedef {{ type: string, kind?: string, bytes: Uint8Array, publicBytes?: Uint8Array }} KeyData
 */

// The names that Node has for the host's kinds.
const kindTypes = {
  __proto__: null, RSA: "rsa", "P-256": "ec", "P-384": "ec", "P-521": "ec", Ed25519: "ed25519", X25519: "x25519",
  Ed448: "ed448", X448: "x448",
};
const curveNames = { __proto__: null, "P-256": "prime256v1", "P-384": "secp384r1", "P-521": "secp521r1" };
const coordinateBytes = { __proto__: null, "P-256": 32, "P-384": 48, "P-521": 66 };
const rsaNumbers = ["n", "e", "d", "p", "q", "dp", "dq", "qi"];

const unsupported = () => genericNodeError(
  "error:1E08010C:DECODER routines::unsupported", { code: "ERR_OSSL_UNSUPPORTED" },
);

const pairOf = (kind, pair) =>
  pair && { type: "private", kind, bytes: new Uint8Array(pair[0]), publicBytes: new Uint8Array(pair[1]) };
const publicOf = (kind, found) => found && { type: "public", kind, bytes: new Uint8Array(found[0]) };

/** The first kind of key that the bytes are. */
const firstKind = (read) => {
  for (const kind of Object.keys(kindTypes)) {
    const found = read(kind);
    if (found) return found;
  }
  throw unsupported();
};

/** RFC 5915: a scalar with the curve beside it. */
const fromSec1 = (bytes) => {
  const scalar = der.read(der.read(bytes)?.[0]?.value ?? [])?.[1]?.value;
  const kind = Object.keys(coordinateBytes).find((name) => coordinateBytes[name] === scalar?.length);
  return kind === undefined ? undefined : pairOf(kind, cryptography("pair", kind, scalar));
};

const readers = {
  __proto__: null,
  spki: (bytes) => firstKind((kind) => publicOf(kind, cryptography("fromSpki", kind, bytes))),
  pkcs8: (bytes) => firstKind((kind) => pairOf(kind, cryptography("fromPkcs8", kind, bytes))),
  pkcs1: (bytes) =>
    pairOf("RSA", cryptography("pair", "RSA", bytes)) ?? publicOf("RSA", cryptography("public", "RSA", bytes)),
  sec1: fromSec1,
};
const labels = {
  __proto__: null, "PUBLIC KEY": "spki", "PRIVATE KEY": "pkcs8", "RSA PUBLIC KEY": "pkcs1", "RSA PRIVATE KEY": "pkcs1",
  "EC PRIVATE KEY": "sec1",
};

const fromPem = (text) => {
  const [, label, body] = /-----BEGIN ([A-Z0-9 ]+)-----([^-]+)-----END \1-----/.exec(text) ?? [];
  if (label === "ENCRYPTED PRIVATE KEY" || body?.includes("ENCRYPTED")) {
    throw unavailable("A key with a passphrase", "decrypt it first");
  }
  if (label === "CERTIFICATE") throw unavailable("Reading a certificate", "give its public key");
  if (!(label in labels)) throw unsupported();
  return readers[labels[label]](Buffer.from(body, "base64"));
};

const fromJwk = (jwk) => {
  const bytes = (name) => {
    if (!/^[\w-]+$/.test(jwk[name] ?? "")) throw new ERR_CRYPTO_INVALID_JWK();
    return new Uint8Array(Buffer.from(jwk[name], "base64url"));
  };
  let found;
  if (jwk.kty === "RSA") {
    const names = jwk.d === undefined ? rsaNumbers.slice(0, 2) : rsaNumbers;
    const key = cryptography("rsaFromNumbers", ...names.map(bytes));
    found = key && readers.pkcs1(new Uint8Array(key[0]));
  } else if (jwk.kty === "EC" && jwk.crv in coordinateBytes) {
    const point = new Uint8Array([4, ...bytes("x"), ...bytes("y")]);
    found = jwk.d === undefined
      ? publicOf(jwk.crv, cryptography("public", jwk.crv, point))
      : pairOf(jwk.crv, cryptography("pair", jwk.crv, bytes("d")));
  } else if (jwk.kty === "OKP" && ["Ed25519", "Ed448", "X25519", "X448"].includes(jwk.crv)) {
    found = jwk.d === undefined
      ? publicOf(jwk.crv, cryptography("public", jwk.crv, bytes("x")))
      : pairOf(jwk.crv, cryptography("pair", jwk.crv, bytes("d")));
  }
  if (found === undefined) throw new ERR_CRYPTO_INVALID_JWK();
  return found;
};

const toBase64Url = (bytes) => Buffer.from(bytes).toString("base64url");

const toJwk = ({ bytes, kind, publicBytes, type }) => {
  if (type === "secret") return { kty: "oct", k: toBase64Url(bytes) };
  if (kind === "RSA") {
    const numbers = cryptography("rsaNumbers", bytes).map((number) => toBase64Url(new Uint8Array(number)));
    return { kty: "RSA", ...Object.fromEntries(numbers.map((number, index) => [rsaNumbers[index], number])) };
  }
  const point = publicBytes ?? bytes;
  const secret = type === "private" ? { d: toBase64Url(bytes) } : undefined;
  if (!(kind in coordinateBytes)) return { crv: kind, ...secret, x: toBase64Url(point), kty: "OKP" };
  const half = coordinateBytes[kind];
  const [x, y] = [point.subarray(1, 1 + half), point.subarray(1 + half)].map(toBase64Url);
  return { kty: "EC", x, y, crv: kind, ...secret };
};

const asPublic = ({ bytes, kind, publicBytes, type }) => (
  { type: "public", kind, bytes: type === "private" ? publicBytes : bytes }
);

const pem = (label, bytes) => {
  const lines = Buffer.from(bytes).toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
};

/** A key of a pair in the form that is asked for. */
const toFile = (data, { cipher, format, type }) => {
  const { bytes, kind, publicBytes } = data;
  if (cipher !== undefined) throw unavailable("Encrypting a key", "encrypt what export gives");
  const isPrivate = data.type === "private";
  validateOneOf(type, "options.type", isPrivate ? ["pkcs1", "pkcs8", "sec1"] : ["pkcs1", "spki"]);
  let [label, file] = isPrivate ? ["PRIVATE KEY"] : ["PUBLIC KEY"];
  if (type === "pkcs1") {
    if (kind !== "RSA") throw new codes.ERR_CRYPTO_INCOMPATIBLE_KEY_OPTIONS("pkcs1", "can only be used for RSA keys");
    [label, file] = [`RSA ${label}`, bytes];
  } else if (type === "sec1") {
    if (!(kind in coordinateBytes)) {
      throw new codes.ERR_CRYPTO_INCOMPATIBLE_KEY_OPTIONS("sec1", "can only be used for EC keys");
    }
    const algorithm = der.read(der.read(new Uint8Array(cryptography("toSpki", kind, publicBytes)[0]))[0].value)[0];
    const curve = der.read(algorithm.value)[1].value;
    const parts = [
      der.write(2, [1]), der.write(4, bytes), der.write(0xa0, der.write(6, curve)),
      der.write(0xa1, der.write(3, [0], publicBytes)),
    ];
    [label, file] = ["EC PRIVATE KEY", der.write(der.SEQUENCE, ...parts)];
  } else {
    file = isPrivate ? cryptography("toPkcs8", kind, bytes, publicBytes)[0] : cryptography("toSpki", kind, bytes)[0];
  }
  validateOneOf(format, "options.format", ["pem", "der", "jwk"]);
  return format === "pem" ? pem(label, new Uint8Array(file)) : Buffer.from(file);
};

const bitsOf = (number) => 8 * number.length - Math.clz32(number[0]) + 24;

class KeyObject {
  #data;

  /** @param {"secret" | "private" | "public"} type @param {KeyData} data */
  constructor(type, data) {
    validateOneOf(type, "type", ["secret", "public", "private"]);
    if (data?.bytes === undefined) throw new ERR_INVALID_ARG_TYPE("handle", "object", data);
    this.#data = data;
  }

  static from(key) {
    if (!(key instanceof CryptoKey)) throw new ERR_INVALID_ARG_TYPE("key", "CryptoKey", key);
    const { algorithm, bytes, publicBytes, type } = keys.keyOf(key, "key");
    const kind = algorithm.namedCurve ?? (algorithm.name in kindTypes ? algorithm.name : "RSA");
    return newKeyObject({ type, kind: type === "secret" ? undefined : kind, bytes, publicBytes });
  }

  static dataOf(value) {
    return value !== null && typeof value === "object" && #data in value ? value.#data : undefined;
  }

  get type() {
    return this.#data.type;
  }

  equals(other) {
    if (!isKeyObject(other)) throw new ERR_INVALID_ARG_TYPE("otherKeyObject", "KeyObject", other);
    const { bytes, kind, type } = dataOf(other);
    return type === this.type && kind === this.#data.kind && Buffer.compare(bytes, this.#data.bytes) === 0;
  }

  get [Symbol.toStringTag]() {
    return "KeyObject";
  }
}
const { dataOf } = KeyObject;
delete KeyObject.dataOf;

const isKeyObject = (value) => dataOf(value) !== undefined;

class SecretKeyObject extends KeyObject {
  get symmetricKeySize() {
    return dataOf(this).bytes.length;
  }
  export(options) {
    if (options !== undefined) {
      validateObject(options, "options");
      if (options.format === "jwk") return toJwk(dataOf(this));
    }
    return Buffer.from(dataOf(this).bytes);
  }
}

class AsymmetricKeyObject extends KeyObject {
  get asymmetricKeyType() {
    return kindTypes[dataOf(this).kind];
  }
  get asymmetricKeyDetails() {
    const { bytes, kind } = dataOf(this);
    if (kind in curveNames) return { namedCurve: curveNames[kind] };
    if (kind !== "RSA") return {};
    const [modulus, exponent] = cryptography("rsaNumbers", bytes).map((number) => new Uint8Array(number));
    return { modulusLength: bitsOf(modulus), publicExponent: BigInt(`0x${exponent.toHex()}`) };
  }
  export(options) {
    validateObject(options, "options");
    return options.format === "jwk" ? toJwk(dataOf(this)) : toFile(dataOf(this), options);
  }
}
class PublicKeyObject extends AsymmetricKeyObject {}
class PrivateKeyObject extends AsymmetricKeyObject {}

const classes = { __proto__: null, secret: SecretKeyObject, public: PublicKeyObject, private: PrivateKeyObject };
/** @param {KeyData} data */
const newKeyObject = (data) => new classes[data.type](data.type, data);

/** What any form of a key is; keys of other types than the wanted ones are refused. @returns {KeyData} */
const keyData = (key, types) => {
  const data = dataOf(key) ?? (key instanceof CryptoKey ? dataOf(KeyObject.from(key)) : readKey(key));
  if (types.includes(data.type)) return data;
  // A private key knows its public one.
  if (data.type === "private" && types.includes("public")) return asPublic(data);
  throw new ERR_CRYPTO_INVALID_KEY_OBJECT_TYPE(data.type, types.join(" or "));
};

/** @returns {KeyData} */
const readKey = (given) => {
  if (typeof given === "string") return fromPem(given);
  if (ArrayBuffer.isView(given) || given instanceof ArrayBuffer) return fromPem(Buffer.from(given).toString("latin1"));
  if (given === null || typeof given !== "object") {
    const kinds = ["string", "ArrayBuffer", "Buffer", "TypedArray", "DataView", "KeyObject", "CryptoKey"];
    throw new ERR_INVALID_ARG_TYPE("key", kinds, given);
  }
  const { encoding, format = "pem", key, type } = given;
  if (isKeyObject(key) || key instanceof CryptoKey) return keyData(key, ["secret", "public", "private"]);
  if (format === "jwk") {
    validateObject(key, "key.key");
    return fromJwk(key);
  }
  const bytes = typeof key === "string" ? Buffer.from(key, encoding) : key;
  if (!ArrayBuffer.isView(bytes) && !(bytes instanceof ArrayBuffer)) return readKey(key);
  if (format === "pem") return fromPem(Buffer.from(bytes).toString("latin1"));
  validateOneOf(format, "key.format", ["der"]);
  if (!(type in readers)) throw new ERR_INVALID_ARG_VALUE("key.type", type);
  const found = readers[type](Buffer.from(bytes));
  if (found === undefined) throw unsupported();
  return found;
};

function createSecretKey(key, encoding) {
  if (typeof key === "string") return newKeyObject({ type: "secret", bytes: Buffer.from(key, encoding) });
  const { bytesOf } = require("internal:crypto_bytes");
  return newKeyObject({ type: "secret", bytes: new Uint8Array(bytesOf(key, undefined, "key")) });
}

function createPublicKey(key) {
  if (isKeyObject(key) && key.type !== "private") throw new ERR_CRYPTO_INVALID_KEY_OBJECT_TYPE(key.type, "private");
  return newKeyObject(keyData(key, ["public"]));
}

function createPrivateKey(key) {
  if (isKeyObject(key)) {
    throw new ERR_INVALID_ARG_TYPE("key", ["string", "ArrayBuffer", "Buffer", "TypedArray", "DataView"], key);
  }
  return newKeyObject(keyData(key, ["private"]));
}

module.exports = {
  KeyObject, asPublic, createPrivateKey, createPublicKey, createSecretKey, curveNames, isKeyObject, keyData, kindTypes,
  newKeyObject, toFile, toJwk,
};
