// Adapts the packages that have hash functions of their own, and would sign with the placeholder of a secret.

const { secretRules } = internal;

/** @param {string | Uint8Array} key @param {(string | Uint8Array)[]} parts @returns {any} */
function hmacSha256(key, ...parts) {
  const hmac = require("node:crypto").createHmac("sha256", key);
  for (const part of parts) hmac.update(part);
  return hmac.digest();
}

/**
 * Replaces a method, if this version of the package has it.
 * @param {any} holder
 * @param {string} name
 * @param {(self: any, args: any[]) => unknown} replacement returns `undefined` to let the original run
 */
function precede(holder, name, replacement) {
  const original = holder?.[name];
  if (typeof original !== "function") return;
  holder[name] = function (/** @type {any[]} */ ...args) {
    return (internal.secrets && replacement(this, args)) ?? Reflect.apply(original, this, args);
  };
}

/** Standard Webhooks, which Svix, Clerk, Resend and others use. @param {any} exports */
function adaptWebhooks({ Webhook }) {
  precede(Webhook?.prototype, "sign", ({ key }, [id, time, payload]) => {
    if (!secretRules()?.isSecretKey(key)) return undefined;
    return `v1,${hmacSha256(key, `${id}.${Math.floor(time.getTime() / 1000)}.`, payload).toString("base64")}`;
  });
  precede(Webhook?.prototype, "endpointVerificationResponse", ({ key }, [challenge]) => {
    if (!secretRules()?.isSecretKey(key)) return undefined;
    return `v1,${hmacSha256(hmacSha256(key, "wev-v1"), challenge).toString("base64")}`;
  });
}

/** @param {any} hashClass */
const guardUpdates = (hashClass) =>
  precede(hashClass?.prototype, "update", (_, [data]) => {
    if (typeof data === "string" || ArrayBuffer.isView(data)) secretRules()?.refusePlaceholders(data);
  });

/** @param {any} exports */
function guardCryptoJs({ enc, lib }) {
  const BYTES_MAX = 8192;
  precede(lib?.BufferedBlockAlgorithm, "_append", (_, [data]) => {
    if (typeof data === "string") secretRules()?.refusePlaceholders(data);
    else if (data.sigBytes <= BYTES_MAX) secretRules()?.refusePlaceholders(enc.Latin1.stringify(data));
  });
}

/** The keys are those of `HASHING_FILE` in `modules/commonjs.js`. @type {Record<string, (exports: any) => void>} */
const ADAPTERS = {
  standardwebhooks: adaptWebhooks,
  "crypto-js": guardCryptoJs,
  "fast-sha256": (exports) => guardUpdates(exports.Hash),
  hashes: (exports) => guardUpdates(exports.HashMD ?? exports.SHA2),
};

/** @param {string} name @param {any} exports */
module.exports = (name, exports) => ADAPTERS[name](exports);
