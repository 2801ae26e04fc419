// The host's encoders, searches and hashes, around their block and chunk boundaries and with damaged input.

const patterned = (length) => Buffer.from(Array.from({ length }, (_, i) => (i * 167 + (i >> 3) * 29) & 0xff));
const calls = [];
const add = (label, call) => calls.push(Object.assign(call, { label }));
// Long results would be abbreviated in the comparison.
const fingerprint = (data) => [data.length, [...Buffer.from(data)].reduce((sum, byte) => (sum * 31 + byte) | 0, 0)];

for (const length of [0, 1, 55, 56, 63, 64, 65, 119, 128, 1000]) {
  for (const name of ["sha1", "sha256"]) {
    add(`${name} of ${length} bytes`, (crypto) => [
      crypto.hash(name, patterned(length).toString("utf16le"), "base64url"),
      crypto.createHash(name).update(patterned(length)).copy().update("\u00e9").digest("HEX"),
      crypto.createHash(name).end(patterned(length).toString("hex"), "hex").read().toString("hex"),
      crypto.createHmac(name, patterned(length)).update(patterned(length)).digest("base64"),
      crypto.pbkdf2Sync(patterned(length), "salt", 3, 40, name).toString("hex"),
    ]);
  }
}

for (const length of [2, 100, 1535, 1536, 1537, 4096, 4099]) {
  for (const encoding of ["utf8", "latin1", "ascii", "utf16le", "hex", "base64", "base64url"]) {
    add(`${length} bytes as ${encoding}`, () => fingerprint(patterned(length + 2).subarray(1).toString(encoding, 1)));
    for (const damage of ["", "\n", "\r\n\r\n", "*", "-_+/", "\u20ac"]) {
      add(`${length} bytes from ${encoding} with ${JSON.stringify(damage)}`, () => {
        const text = patterned(length).toString(encoding);
        const damaged = text.slice(0, text.length >> 1) + damage + text.slice(text.length >> 1);
        const target = Buffer.alloc(length + 4, 7);
        return [fingerprint(Buffer.from(damaged, encoding)), target.write(damaged, 1, length - 1, encoding), fingerprint(target)];
      });
    }
  }
  add(`btoa and atob of ${length} bytes`, () => {
    // The slice has two bytes per character.
    const encoded = btoa(`\u20ac${patterned(length).toString("latin1")}`.slice(1));
    return [fingerprint(encoded), fingerprint(atob(encoded.replace(/.{7}/g, "$& ")))];
  });
}

for (const start of [undefined, 0, 3, 9, 10]) {
  add(`overlapping copies from ${start}`, () => [undefined, 0, 5, 10].map((end) => {
    const bytes = patterned(10);
    return [bytes.copy(bytes.subarray(2), 1, start, end), bytes.toString("hex")];
  }));
  for (const text of ["", "abcab\u00e9abc"]) {
    add(`searches in "${text}" from ${start}`, () => ["", "ab", "\u00e9", "abcd", 99, 355, -157, 99.5, Number.NaN, Buffer.from("bc")]
      .map((needle) => [Buffer.from(text).indexOf(needle, start), Buffer.from(text).includes(needle, start)]));
  }
}

add("a detached buffer", () => {
  const bytes = Buffer.alloc(100, 1);
  structuredClone(bytes.buffer, { transfer: [bytes.buffer] });
  return [bytes.toString(), bytes.write("a"), bytes.indexOf("a"), bytes.indexOf(1), patterned(4).copy(bytes)];
});

add("randomInt covers its range", ({ randomInt }) => [...new Set(Array.from({ length: 500 }, () => randomInt(-2, 3)))].sort());

module.exports = { module: "crypto", calls };
