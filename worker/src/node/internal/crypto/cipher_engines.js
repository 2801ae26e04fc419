// The state of one encryption or decryption, on bytes. There is one engine for each way in which a mode takes its input.

const { Buffer } = require("node:buffer");
const { compute, isEqual } = require("internal:crypto/arguments");
const { cryptoError, invalidState, opensslError, typeError } = require("internal:crypto/errors");
const { authenticateCipher, cipherTag, openCipher, stepCipher } = host;

const unsupportedState = () => new Error("Trying to add data in unsupported state");
const authenticationFailed = () => new Error("Unsupported state or unable to authenticate data");

/** Modes that take the message in chunks. It holds back input that does not fill a block. */
class ChunkedEngine {
  #handle;
  #settings;
  #pending = Buffer.alloc(0);
  #hasData = false;
  isPadded = true;
  /** The expected tag when decrypting, or the computed tag after encrypting. @type {Uint8Array | undefined} */
  tag;

  /** @param {NodeCrypto.CipherSettings} settings */
  constructor(settings) {
    const { cipher, key, iv, tagBytes, isDecrypting } = settings;
    internal.secretRules()?.refusePlaceholders(key, "encrypt or decrypt with");
    this.#handle = openCipher(cipher.algorithm, cipher.mode, key, iv, tagBytes, isDecrypting);
    this.#settings = settings;
  }

  get #usesPadding() {
    const { mode } = this.#settings.cipher;
    return this.isPadded && (mode === "ecb" || mode === "cbc");
  }

  /** @param {Uint8Array} bytes */
  #step(bytes) {
    const output = stepCipher(this.#handle, bytes);
    if (output === undefined) throw unsupportedState();
    return Buffer.from(output.buffer);
  }

  /** @param {Uint8Array} bytes */
  authenticate(bytes) {
    if (this.#hasData) throw invalidState("setAAD");
    authenticateCipher(this.#handle, bytes);
  }

  /** @param {Uint8Array} bytes */
  update(bytes) {
    internal.secretRules()?.refusePlaceholders(bytes, "encrypt");
    this.#hasData ||= bytes.length > 0;
    const { cipher, isDecrypting } = this.#settings;
    if (cipher.blockBytes === 1) return this.#step(bytes);
    const input = this.#pending.length === 0 ? bytes : Buffer.concat([this.#pending, bytes]);
    let heldBytes = input.length % cipher.blockBytes;
    // The last whole block may turn out to be the one with the padding.
    if (heldBytes === 0 && isDecrypting && this.#usesPadding) heldBytes = Math.min(cipher.blockBytes, input.length);
    this.#pending = Buffer.from(input.subarray(input.length - heldBytes));
    return this.#step(input.subarray(0, input.length - heldBytes));
  }

  final() {
    const { cipher, isDecrypting, tagBytes } = this.#settings;
    if (tagBytes !== undefined) return this.#finalAuthenticated(tagBytes);
    if (this.#usesPadding) return isDecrypting ? this.#removePadding() : this.#addPadding();
    if (this.#pending.length % cipher.blockBytes !== 0) throw opensslError("wrong final block length");
    return this.#step(this.#pending);
  }

  /** @param {number} tagBytes */
  #finalAuthenticated(tagBytes) {
    const output = this.#step(this.#pending);
    const tag = Buffer.from(cipherTag(this.#handle).buffer);
    if (!this.#settings.isDecrypting) this.tag = tag.subarray(0, tagBytes);
    else if (this.tag === undefined || !isEqual(this.tag, tag.subarray(0, this.tag.length)))
      throw authenticationFailed();
    return output;
  }

  #addPadding() {
    const count = this.#settings.cipher.blockBytes - this.#pending.length;
    return this.#step(Buffer.concat([this.#pending, Buffer.alloc(count, count)]));
  }

  #removePadding() {
    if (this.#pending.length !== this.#settings.cipher.blockBytes) throw opensslError("wrong final block length");
    const block = this.#step(this.#pending);
    const count = block.at(-1);
    if (count === 0 || !isEqual(block.subarray(-count), Buffer.alloc(count, count))) throw opensslError("bad decrypt");
    return block.subarray(0, -count);
  }
}

/** CCM, which takes the whole message in one `update` and releases no plaintext unless the tag is right. */
class CcmEngine {
  #settings;
  /** @type {Uint8Array | undefined} */
  #additional;
  /** @type {number | undefined} */
  #declaredBytes;
  /** @type {"waiting" | "succeeded" | "failed"} */
  #state = "waiting";
  /** @type {Uint8Array | undefined} */
  tag;

  /** @param {NodeCrypto.CipherSettings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** The nonce and the message length share 15 bytes. @param {number} length */
  #checkLength(length) {
    if (length >= 256 ** (15 - this.#settings.iv.length)) {
      throw cryptoError("INVALID_MESSAGELEN", "Invalid message length", RangeError);
    }
  }

  /** @param {Uint8Array} bytes @param {number} [plaintextLength] */
  authenticate(bytes, plaintextLength) {
    if (plaintextLength === undefined) {
      throw typeError("ERR_MISSING_ARGS", "options.plaintextLength required for CCM mode with AAD");
    }
    this.#checkLength(plaintextLength);
    if (this.#state !== "waiting" || this.#additional !== undefined) throw invalidState("setAAD");
    this.#additional = Buffer.from(bytes);
    this.#declaredBytes = plaintextLength;
  }

  /** @param {Uint8Array} bytes */
  update(bytes) {
    this.#checkLength(bytes.length);
    if (this.#state !== "waiting" || (this.#declaredBytes ?? bytes.length) !== bytes.length) throw unsupportedState();
    const { key, iv, tagBytes, isDecrypting } = this.#settings;
    const parameters = ["aes", "ccm", key, iv, tagBytes, this.#additional];
    if (isDecrypting) {
      const message = this.tag && compute("open", ...parameters, Buffer.concat([bytes, this.tag]));
      this.#state = message === undefined ? "failed" : "succeeded";
      return message ?? Buffer.alloc(0);
    }
    const sealed = compute("seal", ...parameters, bytes);
    this.#state = "succeeded";
    this.tag = sealed.subarray(bytes.length);
    return sealed.subarray(0, bytes.length);
  }

  final() {
    if (this.#state === "succeeded") return Buffer.alloc(0);
    throw this.#settings.isDecrypting ? authenticationFailed() : opensslError("tag not set");
  }
}

/** Key wrapping, in which each `update` is a whole message. */
class WrapEngine {
  #settings;

  /** @param {NodeCrypto.CipherSettings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** @param {Uint8Array} bytes */
  update(bytes) {
    const { cipher, key, iv, isDecrypting } = this.#settings;
    const output = compute(isDecrypting ? "unwrap" : "wrap", cipher.algorithm, cipher.mode, key, iv, 0, bytes);
    if (output === undefined) throw unsupportedState();
    return output;
  }

  final() {
    return Buffer.alloc(0);
  }
}

/** @param {NodeCrypto.CipherSettings} settings with valid lengths */
function createEngine(settings) {
  const { mode } = settings.cipher;
  if (mode !== "ccm" && !mode.startsWith("wrap")) return new ChunkedEngine(settings);
  // These engines use the key and the IV later, when the caller may have overwritten them.
  const copied = { ...settings, key: Buffer.from(settings.key), iv: Buffer.from(settings.iv) };
  return mode === "ccm" ? new CcmEngine(copied) : new WrapEngine(copied);
}

module.exports = { createEngine, unsupportedState };
