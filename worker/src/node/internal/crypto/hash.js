// Hash, Hmac and the one-shot `hash`.

const { Buffer } = require("node:buffer");
const { LazyTransform } = require("ext:deno_node/internal/streams/lazy_transform.js");
const { encodings } = require("internal:buffer_text");
const { chunkBytes, encodeOutput, toBytes } = require("internal:crypto/arguments");
const { cryptoError, opensslError, warnDeprecated } = require("internal:crypto/errors");
const { findHash, missingHashHint, requireHash } = require("internal:crypto/hash_table");
const { secretBytes } = require("internal:crypto/key_data");
const { ERR_INVALID_ARG_VALUE } = require("internal:errors").codes;
const { validateObject, validateString, validateUint32 } = require("internal:validators");
const { copyHash, cryptography, finishHash, hashOnce, openHash, updateHash } = host;
const { secretRules } = internal;

/** The host reads a string as UTF-8 without a copy. @param {unknown} data @param {string} [encoding] @param {string} [name] */
const hashInput = (data, encoding, name) =>
  typeof data === "string" && (encoding === undefined || encoding === "utf8") ? data : chunkBytes(data, encoding, name);

/** @param {unknown} encoding */
const encodingId = (encoding) => (typeof encoding === "string" ? encodings[encoding]?.id : undefined);

/** Converts a digest that the host has not encoded. @param {string | ArrayBuffer} digest @param {unknown} encoding */
const hashOutput = (digest, encoding) => (typeof digest === "string" ? digest : encodeOutput(Buffer.from(digest), encoding));

/** A hash or HMAC in progress. It keeps the host's handle private. */
class Hasher {
  #handle;

  /** @param {NodeCrypto.HashFunction} hash @param {Uint8Array} [hmacKey] */
  constructor(hash, hmacKey) {
    this.#handle = openHash(hash.hostName, hmacKey);
  }

  /** @param {Hasher} other */
  copyFrom(other) {
    this.#handle = copyHash(other.#handle);
  }

  /** @param {ArrayBufferView | string} bytes */
  update(bytes) {
    secretRules()?.refusePlaceholders(bytes);
    updateHash(this.#handle, bytes);
    return this;
  }

  /** @param {number} [outputBytes] used by extendable-output functions @param {unknown} [encoding] */
  digest(outputBytes, encoding) {
    return hashOutput(finishHash(this.#handle, outputBytes, encodingId(encoding)), encoding);
  }
}

/** An HMAC whose key is a secret. It collects the message, because the node computes it in one call. */
class SecretHasher {
  #hash;
  #key;
  /** @type {Uint8Array[]} */
  #parts = [];

  /** @param {NodeCrypto.HashFunction} hash @param {Uint8Array} key */
  constructor(hash, key) {
    this.#hash = hash;
    this.#key = Buffer.from(key);
  }

  /** @param {ArrayBufferView | string} bytes */
  update(bytes) {
    this.#parts.push(Buffer.from(toBytes(bytes, "data")));
  }

  /** @param {undefined} [_outputBytes] @param {unknown} [encoding] */
  digest(_outputBytes, encoding) {
    const outputs = /** @type {ArrayBuffer[]} */ (cryptography("hmac", this.#hash.hostName, this.#key, Buffer.concat(this.#parts)));
    return hashOutput(outputs[0], encoding);
  }
}

const finalized = () => cryptoError("HASH_FINALIZED", "Digest already called");

/**
 * Validates the `outputLength` option, and returns it or its default.
 * @param {NodeCrypto.HashFunction} hash
 * @param {any} length
 */
function outputBytesOf(hash, length) {
  if (length !== undefined) {
    validateUint32(length, "options.outputLength");
    return length;
  }
  if (hash.isExtendable) {
    warnDeprecated("DEP0198", "Creating SHAKE128/256 digests without an explicit options.outputLength is deprecated.");
  }
  return hash.digestBytes;
}

class Hash extends LazyTransform {
  #algorithm;
  #hasher;
  #outputBytes;
  #isFinalized = false;

  /** @param {string} algorithm @param {any} [options] */
  constructor(algorithm, options) {
    validateString(algorithm, "algorithm");
    const hash = findHash(algorithm);
    if (hash === undefined) throw new Error(`Digest method not supported${missingHashHint(algorithm)}`);
    const outputBytes = outputBytesOf(hash, options?.outputLength);
    if (!hash.isExtendable && outputBytes !== hash.digestBytes) throw opensslError("not XOF or invalid length");
    super(options);
    this.#algorithm = algorithm;
    this.#hasher = new Hasher(hash);
    this.#outputBytes = outputBytes;
  }

  /** @param {any} [options] */
  copy(options) {
    if (this.#isFinalized) throw finalized();
    const copy = new Hash(this.#algorithm, options);
    copy.#hasher.copyFrom(this.#hasher);
    return copy;
  }

  /** @param {unknown} data @param {string} [encoding] */
  update(data, encoding) {
    if (this.#isFinalized) throw finalized();
    this.#hasher.update(hashInput(data, encoding));
    return this;
  }

  /** @param {string} [encoding] */
  digest(encoding) {
    if (this.#isFinalized) throw finalized();
    const output = this.#hasher.digest(this.#outputBytes, encoding);
    this.#isFinalized = true;
    return output;
  }

  /** @param {unknown} chunk @param {string} encoding @param {() => void} callback */
  _transform(chunk, encoding, callback) {
    this.#hasher.update(hashInput(chunk, encoding));
    callback();
  }

  /**
   * Ending the stream does not finalize the hash: programs call `digest` after a pipeline.
   * @param {() => void} callback
   */
  _flush(callback) {
    this.push(this.#hasher.digest(this.#outputBytes));
    callback();
  }
}

class Hmac extends LazyTransform {
  #hasher;
  #isFinalized = false;

  /** @param {string} algorithm @param {unknown} key @param {any} [options] */
  constructor(algorithm, key, options) {
    validateString(algorithm, "hmac");
    const secret = secretBytes(key, "key", options?.encoding);
    const hash = requireHash(algorithm);
    const hasher = secretRules()?.isSecretKey(secret) ? new SecretHasher(hash, secret) : new Hasher(hash, secret);
    super(options);
    this.#hasher = hasher;
  }

  /** @param {unknown} data @param {string} [encoding] */
  update(data, encoding) {
    if (this.#isFinalized) throw finalized();
    this.#hasher.update(hashInput(data, encoding));
    return this;
  }

  /** As in Node, a second call returns an empty result. @param {string} [encoding] */
  digest(encoding) {
    const output = this.#isFinalized ? encodeOutput(Buffer.alloc(0), encoding) : this.#hasher.digest(undefined, encoding);
    this.#isFinalized = true;
    return output;
  }

  /** @param {unknown} chunk @param {string} encoding @param {() => void} callback */
  _transform(chunk, encoding, callback) {
    this.#hasher.update(hashInput(chunk, encoding));
    callback();
  }

  /** @param {() => void} callback */
  _flush(callback) {
    this.push(this.#hasher.digest());
    callback();
  }
}

/** @param {string} algorithm @param {unknown} input @param {any} [options] the options, or the output encoding */
function hash(algorithm, input, options) {
  validateString(algorithm, "algorithm");
  const bytes = hashInput(input, undefined, "input");
  const settings = typeof options === "string" ? { outputEncoding: options } : (options ?? {});
  validateObject(settings, "options");
  const { outputEncoding = "hex", outputLength } = settings;
  validateString(outputEncoding, "outputEncoding");
  if (outputEncoding.toLowerCase() !== "buffer" && !Buffer.isEncoding(outputEncoding)) {
    throw new ERR_INVALID_ARG_VALUE("outputEncoding", outputEncoding);
  }
  const found = findHash(algorithm);
  if (found === undefined) {
    const error = new Error(`Digest method ${algorithm} is not supported${missingHashHint(algorithm)}`);
    throw Object.assign(error, { code: "ERR_OSSL_EVP_UNSUPPORTED" });
  }
  const outputBytes = outputBytesOf(found, outputLength);
  if (!found.isExtendable && outputBytes !== found.digestBytes) {
    throw new Error(`Output length ${outputBytes} is invalid for ${algorithm}, which does not support XOF`);
  }
  secretRules()?.refusePlaceholders(bytes);
  return hashOutput(hashOnce(found.hostName, bytes, outputBytes, encodingId(outputEncoding)), outputEncoding);
}

module.exports = { Hash, Hasher, Hmac, hash };
