// Crypto in the worker: what is fixed by a key or an input is the same as Node's. These keys are for nothing else.

const pem = (label, body) => `-----BEGIN ${label}-----\n${body.replace(/.{1,64}/g, "$&\n")}-----END ${label}-----\n`;
const keys = {
  rsa: {
    privateKey: pem("PRIVATE KEY", "MIIEvgIBADANBgkqhkiG9w0BAQEFAASCBKgwggSkAgEAAoIBAQChs7SOaTWLz9HMwowkpMbLhULhj4E2f0MZwldcgl0fvavu1gf3b5Re/Q938" +
    "yX/6JkGC+DWBfZGOFa/wgcv4zKgqo3sL8dHCp+MuzTbSO25UeJxsh50vtPDHGbEwtkdXJwwvRArbDIuOahuuwa0uUVPUJAYkzDzY9HmQE5tsXj" +
    "1xUaa+F+Bin9bcO+w62YH24aee5O8MT451zDK8qBlOWsUPjn3JHnqSc3FWlGn1XbhDiLKNg6wkkdfVogdb9iKG8nGsz9EUlT1zvT9vShPHzKGf" +
    "YRIxhSDcgiRSM1ibwgEVOtZk+97w23d0Ttn/1kPj+uh5YV+5yn3xmoT4AyrEpHVAgMBAAECggEAJmJnOOsGl/K0JbwE0mn++q7einarQImDHyk" +
    "/3ajgfDllB+PsrjLhcI73zgx897t6H7JQI930cQTMquZfGGIBUZxK5kcNMfL2nsyNpoQwUi5652xVyHbIA+fJCWoLaeni9brbjMM5QjnTnr1sw" +
    "Re9uS8xlXPTSeNnHxYix+05/nT96h1wVxtd/D2w/D3mi6FyAZVjS3r/9bA/shNramRG4C386qaX3q88ieXxEuAtecy7HhRAFgaVXU1TYBc+9vm" +
    "bGx1/OD3168p1lhgeRoGECUl0mZxFDbM71XF+0kwR240WSM+ut2kJ4m07n3cBWfpwzs/7NmVpLMf0mmApbfx9PQKBgQDeoI9uy/93e/6cakum3" +
    "Vxh9w0ZTg72cIDunyfoGsaERtJWK9yAq7Av01Rz9STIxvpByqhSPJDV6O2xFvxdYfjXqiNWIyy5Olb5NwDj6a8oue6snx3xQzvNsDE7rKXBeFt" +
    "Og4IHppl2kcPLnI5U2A0XrllWxd17Ap1Do60ioVVpIwKBgQC58RtPx9ztx9rD7p8K6z3NzQJ7ZzvxpX5BeX5O8fBrrIudWoCfKXPuEMl5b9wZx" +
    "XWgacCMYbqYajReSJN0E8WCalq4eXpJRv1VZqO1lYp1ArjF8F5joC0fCquEatliERoVEAb0NK0lM1nGArjU8KxMstCOIFHIVD04POCwTy7UpwK" +
    "BgQDJEQ46LThfe7drIX2OCWMEf5JvBlbxMI7h9RCfyn78vNH/TcHq3CVWLHGcAQ3l3//qJ9R54YWWDLeQN4hZ9sA+V8VuaHpeGFiw4IKHVWkDS" +
    "VpMwbDTU7vRe44brURPRhqBALkRm+ACfIfvf0f1TOQWPTsm6bGtBaFvk4YtPrTbLQKBgG379Mi7Eq4/ceJFSiPeQ79wzVALH0TvPAAkihbOOwS" +
    "lmiuoNb5veZhOq62+AbXou4v4IaGnyQSQhYtjaHzXmRNsL19A05l2eTDDtoAZBT3zLzI93McXHrlmyU9ZGF5OeVwOD97xLZ18g1SBlay282Omv" +
    "X/kFBvn4BJcyBbhr3SvAoGBAJ0/IDpbmaoQ4fFhkd5xcXcAemuPxItc+0fIB5ZdA8/UamPd3YogEwebeuNbZyMPxwpB4UZZqJckQUhnHZlF6wX" +
    "fXHLu9zmue6X54HLzPobHlsyh0t6ENpoYJzWCC3Dmrdd5UX3qbq8mW1ZztORJY8Qk/US/7DyOqzQRvlB7tbRZ"),
    publicKey: pem("PUBLIC KEY", "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAobO0jmk1i8/RzMKMJKTGy4VC4Y+BNn9DGcJXXIJdH72r7tYH92+UXv0Pd/Ml/+iZB" +
    "gvg1gX2RjhWv8IHL+MyoKqN7C/HRwqfjLs020jtuVHicbIedL7TwxxmxMLZHVycML0QK2wyLjmobrsGtLlFT1CQGJMw82PR5kBObbF49cVGmvh" +
    "fgYp/W3DvsOtmB9uGnnuTvDE+OdcwyvKgZTlrFD459yR56knNxVpRp9V24Q4iyjYOsJJHX1aIHW/YihvJxrM/RFJU9c70/b0oTx8yhn2ESMYUg" +
    "3IIkUjNYm8IBFTrWZPve8Nt3dE7Z/9ZD4/roeWFfucp98ZqE+AMqxKR1QIDAQAB"),
  },
  ec: {
    privateKey: pem("PRIVATE KEY", "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgifo83IXbnBGolKhVhEowybt9BGkHMiFN6/VzS7n8NZKhRANCAAQ+5ucCRLd4j" +
    "O0K0RZL2o0TBRDVrRAR18qh2UJLZ5XZgpABEkxsWS71Sdk4W3Deo7v0Easg3MImjhQbMeHxDMzL"),
    publicKey: pem("PUBLIC KEY", "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEPubnAkS3eIztCtEWS9qNEwUQ1a0QEdfKodlCS2eV2YKQARJMbFku9UnZOFtw3qO79BGrINzCJ" +
    "o4UGzHh8QzMyw=="),
  },
  ed: {
    privateKey: pem("PRIVATE KEY", "MC4CAQAwBQYDK2VwBCIEINiofeSXUh9r2KDWA2itRd+WuWL0bGzCElvWNWBoxJ+R"),
    publicKey: pem("PUBLIC KEY", "MCowBQYDK2VwAyEA+AhYoJ4Sxb+2MUeJkHtZQbt29d9p/KNwVgiD/wPbFWE="),
  },
};
const encrypted = "VFcRdHWfzV9LdJZHBGTV5vtdY97X4ALU8hcd9G5fDv5/COkZZBAYsLs31rz8A37yARa9gEIDcdtlF/nFbXmEPurI6M2opmvqbfD4++iS7fepP" +
    "/O/d92nTXEzdXunk2TCbW/UlhFQ1C3GikUSPl3zApTTJbczm+9GQmkHjntzqKXvKZq/YnlZ057FhEwhkCCK+Fl1/L++U0hD3vKzBzHytu0gpo0" +
    "ZmyYdelDGXH8PO81ts5bhFgRXFtcpBCRn8SAURKMisaXQh3qi9mhfCondX4RrFzqAf7kJUDhSYI2VeTD+DQ0NhK1z5NiiBPCe2Tdtw6WnAUbIn" +
    "8szqp88soWu3w==";
const signatures = {
  ec: "MEYCIQDMbb4Qv666WwSuALdUX/g2H0m5t+FvcskJQCkn7LY9ZAIhAK1LLgbEGTJ1wkaTbtbjfkngBjIfBGyKA27NvNL7fA3I",
  pss: "JqzKR6r9algNiOd0/GnqvtkvoS7xgw0lC47XuZH+GqFX5aS1HZ77+FwRXVT2p2wvpsMmF1vSY9lAq1fughPBQgpe6W35bq/GQvHm9teZvS0gb" +
    "BM6jPRnKOJMLBRJZ5mnoUuvZ3CKEEKgA443kRi3qh5hzckngUiMFQZ8AmBcx6tzy2VmkTfmKH4NQyZQBugt+GG1IYIdwQrONrufLtLEcgwX9uS" +
    "ZJ3tQKWUg0B4oEKpuKi9iQH4KWvKxwyauADCotwZpk9FOAt5MUS0qerQdg0qf+d4vmNc2LbfvGHJ8rvF7m8vuN81udkCn3WzoEIq2ZGKouhE0B" +
    "uQ8a/bmzX+DNQ==",
};

const named = (label, call) => Object.assign(call, { label });
const texts = ["", "a", "hello world", "x".repeat(63), "y".repeat(64), "z".repeat(129), "\u00e9\u{1f600}", "q".repeat(100000)];
const calls = [];
const add = (label, call) => calls.push(named(label, call));

for (const name of ["md5", "sha1", "SHA256", "sha512", "sha384", "sha224", "sha512-256", "RSA-SHA256", "ripemd160", "rmd160", "nonsense", 5]) {
  for (const text of texts) {
    add(`${name} of ${text.length}`, ({ createHash }) => createHash(name).update(text).digest("hex"));
    add(`hmac ${name} of ${text.length}`, ({ createHmac }) => createHmac(name, text.slice(0, 200)).update(text).update("more").digest("base64"));
  }
}
add("pieces", ({ createHash }) => { const h = createHash("sha256"); for (let i = 0; i < 100; i++) h.update("x".repeat(i)); const copy = h.copy(); copy.update("y"); return [h.digest("hex"), copy.digest("hex")]; });
add("hash stream", async ({ createHash }) => { const h = createHash("sha256"); h.write("abc"); h.end("def"); let out = ""; for await (const piece of h) out += piece.toString("hex"); return out; });
add("hash()", ({ hash }) => [hash("sha1", "x"), hash("md5", Buffer.from("x"), "base64")]);
add("again", ({ createHash }) => { const h = createHash("md5"); h.digest(); h.digest(); });
add("update after", ({ createHash }) => { const h = createHash("md5"); h.digest(); h.update("x"); });
add("update bad", ({ createHash }) => createHash("md5").update(5));
add("hmac no key", ({ createHmac }) => createHmac("md5"));
add("hmac twice", ({ createHmac }) => { const h = createHmac("md5", "k"); h.digest(); return h.digest("hex"); });

for (const name of ["aes-128-cbc", "aes-192-cbc", "AES-256-CBC", "aes-256-ctr", "aes-128-ecb", "aes-256-gcm", "aes-128-gcm", "nonsense"]) {
  const key = Buffer.alloc({ 2: 32 }[name[4]] ?? (name.includes("192") ? 24 : 16), 7);
  const iv = name.includes("ecb") ? null : Buffer.alloc(name.includes("gcm") ? 12 : 16, 9);
  for (const text of texts.slice(0, 7)) {
    add(`${name} of ${text.length}`, ({ createCipheriv, createDecipheriv }) => {
      const cipher = createCipheriv(name, key, iv);
      if (name.includes("gcm")) cipher.setAAD(Buffer.from("additional data"));
      let sealed = cipher.update(text.slice(0, 5), "utf8", "hex");
      sealed += cipher.update(text.slice(5, 40), "utf8", "hex") + cipher.update(text.slice(40), "utf8", "hex") + cipher.final("hex");
      const decipher = createDecipheriv(name, key, iv);
      if (name.includes("gcm")) decipher.setAAD(Buffer.from("additional data")).setAuthTag(cipher.getAuthTag());
      const opened = decipher.update(sealed.slice(0, 34), "hex", "utf8") + decipher.update(sealed.slice(34), "hex", "utf8") + decipher.final("utf8");
      return [sealed, name.includes("gcm") && cipher.getAuthTag().toString("hex"), opened === text];
    });
  }
}
const aes = [Buffer.alloc(16), Buffer.alloc(16)];
add("gcm long iv", ({ createCipheriv }) => { const c = createCipheriv("aes-128-gcm", aes[0], Buffer.alloc(20, 3)); return [c.update("x", "utf8", "hex"), c.final("hex"), c.getAuthTag().toString("hex")]; });
add("gcm wrong tag", ({ createDecipheriv }) => { const d = createDecipheriv("aes-128-gcm", aes[0], Buffer.alloc(12)); d.setAuthTag(Buffer.alloc(16)); d.update("x"); d.final(); });
add("gcm no tag", ({ createDecipheriv }) => { const d = createDecipheriv("aes-128-gcm", aes[0], Buffer.alloc(12)); d.final(); });
add("bad decrypt", ({ createDecipheriv }) => { const d = createDecipheriv("aes-128-cbc", ...aes); d.update(Buffer.alloc(16)); d.final(); });
add("wrong length", ({ createDecipheriv }) => { const d = createDecipheriv("aes-128-cbc", ...aes); d.update(Buffer.alloc(15)); d.final(); });
add("no padding", ({ createCipheriv }) => { const c = createCipheriv("aes-128-cbc", ...aes); c.setAutoPadding(false); return [c.update(Buffer.alloc(32)).toString("hex"), c.final("hex")]; });
add("no padding, wrong", ({ createCipheriv }) => { const c = createCipheriv("aes-128-cbc", ...aes); c.setAutoPadding(false); c.update("x"); c.final(); });
add("key length", ({ createCipheriv }) => createCipheriv("aes-128-cbc", Buffer.alloc(5), aes[1]));
add("iv length", ({ createCipheriv }) => createCipheriv("aes-128-cbc", aes[0], Buffer.alloc(5)));
add("final twice", ({ createCipheriv }) => { const c = createCipheriv("aes-128-cbc", ...aes); c.final(); c.final(); });
add("update after final", ({ createCipheriv }) => { const c = createCipheriv("aes-128-cbc", ...aes); c.final(); c.update("x"); });
add("getCipherInfo", ({ getCipherInfo }) => ["aes-256-gcm", "aes-128-cbc", "aes-192-ctr", "nope"].map((name) => { const info = getCipherInfo(name); return info && [info.mode, info.name, info.keyLength, info.ivLength]; }));

for (const digest of ["sha1", "sha256", "sha512", "nonsense"]) {
  add(`pbkdf2 ${digest}`, ({ pbkdf2Sync }) => pbkdf2Sync("password", "salt", 10, 40, digest).toString("hex"));
  add(`hkdf ${digest}`, ({ hkdfSync }) => Buffer.from(hkdfSync(digest, "key", "salt", "info", 40)).toString("hex"));
}
add("pbkdf2 callback", ({ pbkdf2 }) => new Promise((resolve) => pbkdf2("p", "s", 1, 5, "sha1", (error, key) => resolve([error, key.toString("hex")]))));
add("scrypt", ({ scryptSync }) => [scryptSync("password", "salt", 40).toString("hex"), scryptSync("p", "s", 10, { N: 1024, r: 4, p: 2 }).toString("hex")]);
add("scrypt bad", ({ scryptSync }) => scryptSync("p", "s", 10, { N: 3 }));
add("timingSafeEqual", ({ timingSafeEqual }) => [timingSafeEqual(Buffer.from("ab"), Buffer.from("ab")), timingSafeEqual(Buffer.from("ab"), Buffer.from("ac"))]);
add("timingSafeEqual length", ({ timingSafeEqual }) => timingSafeEqual(Buffer.from("ab"), Buffer.from("a")));
add("random", ({ randomBytes, randomInt, randomUUID, randomFillSync, getRandomValues }) => [randomBytes(5).length, randomInt(1), randomInt(5, 6), randomUUID().length, randomFillSync(new Uint8Array(3), 3).join(), getRandomValues(new Uint8Array(2)).length]);
for (const args of [[5, 5], [NaN], [0, 2 ** 50], ["1"]]) add(`randomInt(${args})`, ({ randomInt }) => randomInt(...args));
add("randomBytes bad", ({ randomBytes }) => randomBytes(-1));

const message = Buffer.from("message");
for (const [kind, { privateKey, publicKey }] of Object.entries(keys)) {
  const algorithm = kind === "ed" ? null : "sha256";
  add(`${kind} sign and verify`, ({ sign, verify }) => { const s = sign(algorithm, message, privateKey); return [kind === "ec" ? "" : s.toString("hex"), verify(algorithm, message, publicKey, s), verify(algorithm, Buffer.from("other"), publicKey, s), verify(algorithm, message, privateKey, s)]; });
  add(`${kind} objects`, ({ createPrivateKey, createPublicKey }) => { const [a, b] = [createPrivateKey(privateKey), createPublicKey(publicKey)]; return [a.type, a.asymmetricKeyType, a.asymmetricKeyDetails, b.type, b.export({ type: "spki", format: "pem" }) === publicKey, a.export({ type: "pkcs8", format: "pem" }) === privateKey, createPublicKey(a).equals(b), Object.entries(a.export({ format: "jwk" })).sort(), Object.entries(b.export({ format: "jwk" })).sort()]; });
  add(`${kind} jwk`, ({ createPrivateKey }) => createPrivateKey({ key: createPrivateKey(privateKey).export({ format: "jwk" }), format: "jwk" }).export({ type: "pkcs8", format: "der" }).toString("hex"));
}
add("rsa pkcs1", ({ createPrivateKey, createPublicKey }) => { const key = createPrivateKey(keys.rsa.privateKey).export({ type: "pkcs1", format: "pem" }); return [key, createPublicKey(key).export({ type: "pkcs1", format: "der" }).toString("hex")]; });
add("ec sec1", ({ createPrivateKey }) => { const key = createPrivateKey(keys.ec.privateKey).export({ type: "sec1", format: "pem" }); return [key, createPrivateKey(key).export({ type: "pkcs8", format: "pem" }) === keys.ec.privateKey]; });
add("createSign", ({ createSign, createVerify }) => { const s = createSign("RSA-SHA512").update("mess").update("age").sign(keys.rsa.privateKey, "base64"); return [s, createVerify("sha512").update("message").verify(keys.rsa.publicKey, s, "base64")]; });
add("signatures of Node", ({ verify }) => [verify("sha256", message, keys.ec.publicKey, Buffer.from(signatures.ec, "base64")), verify("sha256", message, { key: keys.rsa.publicKey, padding: 6 }, Buffer.from(signatures.pss, "base64"))]);
add("pss", ({ sign, verify, constants }) => { const key = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 }; return verify("sha256", message, { key: keys.rsa.publicKey, ...key }, sign("sha256", message, { key: keys.rsa.privateKey, ...key })); });
add("decrypt", ({ privateDecrypt, publicEncrypt }) => [privateDecrypt(keys.rsa.privateKey, Buffer.from(encrypted, "base64")).toString(), privateDecrypt(keys.rsa.privateKey, publicEncrypt(keys.rsa.publicKey, Buffer.from("again"))).toString()]);
add("ecdh", ({ createECDH }) => { const [a, b] = ["prime256v1", "prime256v1"].map((curve) => createECDH(curve)); a.setPrivateKey("11".repeat(32), "hex"); b.generateKeys(); return [a.getPublicKey("hex"), a.getPublicKey("hex", "compressed"), a.computeSecret(b.getPublicKey()).equals(b.computeSecret(a.getPublicKey()))]; });
add("curve448", ({ createPrivateKey, createPublicKey, diffieHellman, generateKeyPairSync, sign, verify }) => {
  const key = (hex) => createPrivateKey({ key: Buffer.from(hex, "hex"), format: "der", type: "pkcs8" });
  const ed = key(`3047020100300506032b6571043b0439${"17".repeat(57)}`);
  const [a, b] = ["ff", "03"].map((byte) => key(`3046020100300506032b656f043a0438${byte.repeat(56)}`));
  const signature = sign(null, message, createPrivateKey({ key: ed.export({ format: "jwk" }), format: "jwk" }));
  return [
    signature.toString("hex"), [ed, generateKeyPairSync("ed448").publicKey].map((by) => verify(null, message, by, signature)),
    verify(null, message, ed, signature.subarray(1)), diffieHellman({ privateKey: a, publicKey: createPublicKey(b) }).toString("hex"),
    [ed, a].map((own) => [own.asymmetricKeyType, createPublicKey(own).export({ type: "spki", format: "pem" })]),
  ];
});
add("diffieHellman", ({ diffieHellman, generateKeyPairSync }) => { const [a, b] = [generateKeyPairSync("x25519"), generateKeyPairSync("x25519")]; return diffieHellman({ privateKey: a.privateKey, publicKey: b.publicKey }).equals(diffieHellman({ privateKey: b.privateKey, publicKey: a.publicKey })); });
add("generateKeyPair", async ({ generateKeyPair }) => { const { privateKey, publicKey } = await require("util").promisify(generateKeyPair)("ec", { namedCurve: "P-384" }); return [privateKey.type, publicKey.asymmetricKeyDetails]; });
add("secret", ({ createSecretKey, createHmac }) => { const key = createSecretKey("ab", "utf8"); return [key.type, key.symmetricKeySize, key.export().toString(), key.export({ format: "jwk" }), createHmac("sha1", key).update("x").digest("hex")]; });
add("no key", ({ createPublicKey }) => createPublicKey("x"));
add("no sign key", ({ createSign }) => createSign("sha256").sign());
add("webcrypto", async ({ webcrypto }) => Buffer.from(await webcrypto.subtle.digest("SHA-256", message)).toString("hex"));

module.exports = { module: "crypto", inProduct: true, calls };
