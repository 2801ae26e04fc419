// AES for `pdf_encryption.py`, because Pyodide's standard library has no ciphers.

import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv } from "node:crypto";

/**
 * Transforms whole blocks, without padding.
 * @param {"cbc" | "ecb"} mode @param {boolean} isEncrypting @param {Uint8Array} key @param {Uint8Array} vector @param {Uint8Array} data
 */
export function applyAes(mode, isEncrypting, key, vector, data) {
  const create = isEncrypting ? createCipheriv : createDecipheriv;
  const cipher = create(`aes-${key.length * 8}-${mode}`, key, mode === "ecb" ? null : vector);
  cipher.setAutoPadding(false);
  return new Uint8Array(Buffer.concat([cipher.update(data), cipher.final()]));
}
