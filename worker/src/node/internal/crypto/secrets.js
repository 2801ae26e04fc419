// What cryptography does with the placeholder of a secret. The node computes HMACs and comparisons with a key that has
// `sign = "hmac"` (`crates/egress/src/secrets/hmac_keys.rs`). All else is refused, because its result would be wrong.
// The node enforces what code may learn, and this file only prevents mistakes. Its strings of bytes are Latin-1.

const { SECRET, ask } = require("internal:ask");
const { base64, hex, latin1 } = require("internal:buffer_text").encodings;

/** Schemes put a secret at the start or the end of a message, so only this much of each end is searched. */
const SEARCHED_BYTES = 4096;
/** Code cuts a secret to the length of a key. A shorter start of a placeholder could be anything. */
const CUT_BYTES_MIN = 12;
/** An HMAC hashes its key after an exclusive or with this byte (RFC 2104). */
const INNER_PAD = 0x36;

/** @typedef {{ secret: Prelude.Secret, encoding: "text" | "base64" | "hex" | "padded" | "changed", text: string }} Form */

/** @param {typeof hex} encoding @param {string} text */
function decode(encoding, text) {
  const bytes = new Uint8Array(encoding.length(text));
  return latin1.read(bytes, 0, encoding.write(bytes, text));
}

/** What a placeholder looks like when it reaches a hash function. @param {Prelude.Secret} secret @returns {Form[]} */
function formsOf(secret) {
  const { placeholder } = secret;
  /** @type {Form[]} */
  const forms = [{ secret, encoding: "text", text: placeholder }];
  // AWS's libraries must sign with this placeholder.
  if (secret.sign === "aws4") return forms;
  if (secret.sign === "hmac") {
    forms.push({ secret, encoding: "base64", text: decode(base64, placeholder) });
    forms.push({ secret, encoding: "hex", text: decode(hex, placeholder) });
  }
  const pad = (/** @type {string} */ byte) => String.fromCharCode(byte.charCodeAt(0) ^ INNER_PAD);
  return forms.concat(
    forms.map(({ text }) => ({ secret, encoding: "padded", text: Array.from(text, pad).join("") })),
    changesOf(secret).map((text) => ({ secret, encoding: "changed", text })),
  );
}

/** What the usual conversions of text make of a placeholder. @param {Prelude.Secret} secret @returns {string[]} */
function changesOf({ prefix, placeholder }) {
  const bytes = Uint8Array.from(prefix + placeholder, (character) => character.charCodeAt(0));
  // The last group of base64 depends on what follows.
  const encoded = [base64.read(bytes, 0, bytes.length).slice(0, -4), hex.read(bytes, 0, bytes.length)];
  const texts = [...encoded, placeholder.toUpperCase(), placeholder.toLowerCase(), [...placeholder].join("\0")];
  return texts.filter((text) => text !== placeholder);
}

/**
 * The keys that result if code takes the placeholder of a host's secret for base64 after a prefix such as `whsec_`.
 * @param {Prelude.Secret} secret
 * @returns {[string, Prelude.Secret][]}
 */
function misreadingsOf(secret) {
  const { placeholder, sign } = secret;
  if (sign === "hmac") return [];
  const texts = [placeholder, placeholder.slice("whsec_".length), placeholder.split("_")[1]];
  const keys = texts.flatMap((text) => [decode(base64, text), decode(base64, text.replaceAll("_", ""))]);
  return keys.filter((key) => key !== "").map((key) => [key, secret]);
}

/** @type {{ state: Prelude.Secrets, forms: Form[], misreadings: Map<string, Prelude.Secret> } | undefined} */
let cached;

function patterns() {
  const state = /** @type {Prelude.Secrets} */ (internal.secrets);
  if (cached?.state === state) return cached;
  const secrets = Object.values(state.known);
  cached = { state, forms: secrets.flatMap(formsOf), misreadings: new Map(secrets.flatMap(misreadingsOf)) };
  return cached;
}

/** @param {ArrayBufferView | string} data */
function searchedText(data) {
  const isText = typeof data === "string";
  const length = isText ? data.length : data.byteLength;
  /** @param {number} start @param {number} end */
  const part = (start, end) => (isText ? data.slice(start, end) : latin1.read(/** @type {Uint8Array} */ (data), start, end));
  return length <= 2 * SEARCHED_BYTES ? part(0, length) : part(0, SEARCHED_BYTES) + part(length - SEARCHED_BYTES, length);
}

/** @param {string} text */
const formsIn = (text) =>
  patterns().forms.filter((form) => text.includes(form.text) || (text.length >= CUT_BYTES_MIN && form.text.startsWith(text)));

/** @param {string} message */
const failure = (message) => Object.assign(new Error(message), { code: "ERR_SECRET_PLACEHOLDER" });

/** @param {Prelude.Secret} secret @param {string} use @param {string} remedy */
const refusal = ({ name }, use, remedy) => failure(`cannot ${use} ${name}, because code has only a placeholder of this secret: ${remedy}`);

/** @param {Prelude.Secret} secret @param {string} use */
const needsHmacKey = (secret, use) =>
  refusal(secret, use, `the operator must set \`sign = "hmac"\` instead of \`hosts\` in [secrets.${secret.name}]`);

/**
 * Throws if the input of a hash, cipher or key derivation has a placeholder.
 * @param {ArrayBufferView | string} data
 * @param {string} use what the code tries to do with it
 */
function refusePlaceholders(data, use = "hash") {
  const announced = internal.secrets?.announced;
  // The node's own runs have no secrets, and may hash a session's variables.
  if (announced === undefined) return;
  const text = searchedText(data);
  for (const { secret, encoding } of formsIn(text)) {
    if (encoding === "padded" && secret.sign !== "hmac") throw needsHmacKey(secret, "sign with");
    if (encoding === "padded") throw refusal(secret, "sign with", "use node:crypto, crypto.subtle or Python's hmac, which ask the node");
    // AWS's libraries hash a request's headers and body, and the node signs it again.
    const isResigned = (text.includes("\nhost:") || secret.is_in_bodies) && announced.some(({ sign }) => sign === "aws4");
    if (isResigned) continue;
    throw refusal(secret, use, 'only the key of an HMAC can be a secret, with `sign = "hmac"`; otherwise pass the value as `input`');
  }
}

/**
 * Whether an HMAC with this key needs `secretHmac`. Throws for a secret that may not sign.
 * @param {Uint8Array} key
 */
function isSecretKey(key) {
  const text = searchedText(key);
  const misread = patterns().misreadings.get(text);
  if (misread !== undefined) throw needsHmacKey(misread, "sign with");
  const forms = formsIn(text);
  const forbidden = forms.find(({ secret }) => secret.sign === null)?.secret;
  if (forbidden === undefined) return forms.length > 0;
  throw text.startsWith("AWS4")
    ? refusal(forbidden, "sign with", `the operator must add \`sign = "aws4"\` to [secrets.${forbidden.name}]`)
    : needsHmacKey(forbidden, "sign with");
}

/** Throws if text that is not hexadecimal is a placeholder. @param {string} text */
function refuseAsHex(text) {
  const secret = internal.secrets?.known[text];
  if (secret !== undefined && secret.sign !== "hmac") throw needsHmacKey(secret, "decode");
}

/** Describes bytes to the node, with the secrets in place of their placeholders. @param {string} text @returns {object[]} */
function keyParts(text) {
  if (text === "") return [];
  const form = formsIn(text).find(({ encoding }) => encoding !== "padded");
  if (form === undefined) return [{ bytes: Array.from(text, (byte) => byte.charCodeAt(0)) }];
  if (form.encoding === "changed") throw refusal(form.secret, "convert", "the operator must configure the converted value as the secret");
  const start = text.indexOf(form.text);
  if (start < 0) throw refusal(form.secret, "use a part of", "the operator must configure that part as the secret");
  const secret = { name: form.secret.name, encoding: form.encoding };
  return [...keyParts(text.slice(0, start)), { secret }, ...keyParts(text.slice(start + form.text.length))];
}

/** @param {Uint8Array} key @param {string | undefined} hash @param {Uint8Array} body @returns {Uint8Array<ArrayBuffer>} */
function askNode(key, hash, body) {
  const { reply, bytes } = ask(SECRET, { key: keyParts(latin1.read(key)), hash }, body);
  if (reply.error !== undefined) throw failure(reply.error.message);
  return new Uint8Array(bytes);
}

/**
 * Computes an HMAC whose key has a placeholder. Returns `undefined` if the placeholder itself is the right key.
 * @param {string} hash the host's name
 * @param {Uint8Array} key
 * @param {Uint8Array} message
 */
function secretHmac(hash, key, message) {
  const text = searchedText(key);
  const aws = formsIn(text).find(({ secret }) => secret.sign === "aws4")?.secret;
  // AWS's SDK also names its cache entries by the HMAC of the key id.
  if (aws !== undefined && (text.startsWith("AWS4") || /^(mcpv8_\w+|A[KS]IA\w+)$/.test(searchedText(message)))) return undefined;
  if (aws !== undefined) throw refusal(aws, "sign with", 'with `sign = "aws4"`, it signs only the requests that the code sends to AWS');
  refusePlaceholders(message, "sign a message with");
  return askNode(key, hash, message).buffer;
}

/**
 * Compares a value with a secret. Returns `undefined` if neither side has a placeholder.
 * @param {Uint8Array} left
 * @param {Uint8Array} right
 */
function isEqualToSecret(left, right) {
  const [inLeft, inRight] = [left, right].map((side) => formsIn(searchedText(side)));
  const forbidden = inLeft.concat(inRight).find(({ secret }) => secret.sign !== "hmac");
  if (forbidden !== undefined) throw needsHmacKey(forbidden.secret, "compare a value with");
  if (inLeft.length === 0 && inRight.length === 0) return undefined;
  // Whoever has sent the placeholder as a token does not know the secret.
  if (inLeft.length > 0 && inRight.length > 0) throw refusal(inLeft[0].secret, "compare a placeholder with", "pass the value that was received");
  const [key, other] = inLeft.length > 0 ? [left, right] : [right, left];
  return askNode(key, undefined, other)[0] === 1;
}

/** @type {Record<string, string | undefined>} */
const USES = { digest: "hash", cshake: "hash", hkdf: "derive a key from", pbkdf2: "derive a key from", scrypt: "derive a key from" };

/**
 * Examines the arguments of `host.cryptography`. Returns its outputs if the node has computed them.
 * @param {any[]} args
 */
function intercept(args) {
  const [operation, hash, key, message] = args;
  if (operation === "equal") return undefined;
  if (operation === "hmac" && isSecretKey(key)) {
    const digest = secretHmac(hash, key, message);
    return digest && [digest];
  }
  for (const argument of args) if (ArrayBuffer.isView(argument)) refusePlaceholders(argument, USES[operation] ?? "encrypt or sign with");
  return undefined;
}

/** The bytes that Python must look for before it asks this file, as JSON. */
function describePatterns() {
  const { forms, misreadings } = patterns();
  return JSON.stringify([forms.map(({ text }) => text), [...misreadings.keys()]]);
}

module.exports = { describePatterns, intercept, isEqualToSecret, isSecretKey, refuseAsHex, refusePlaceholders };
