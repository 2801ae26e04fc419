// zlib in the worker: what Node has compressed, and errors. What is compressed here has other bytes, and is read again.

const compressed = {
  gunzip: "H4sIAAAAAAAAA8tIzcnJV8hAkACAiPnlEQAAAA==",
  inflate: "eJzLSM3JyVfIQJAAOi4GfQ==",
  inflateRaw: "y0jNyclXyECQAA==",
  unzip: "H4sIAAAAAAAAAyvNq8osUMhNBQD/KnnaCAAAAA==",
};
const named = (label, call) => Object.assign(call, { label });
const cut = (text, from, to) => Buffer.from(text, "base64").subarray(from, to);
const long = Array.from({ length: 50000 }, (_, i) => `line ${i % 977}\n`).join("");
const calls = [];

for (const [name, text] of Object.entries(compressed)) {
  const sync = `${name}Sync`;
  calls.push(
    named(name, (zlib) => zlib[sync](Buffer.from(text, "base64")).toString()),
    named(`${name} callback`, (zlib) => new Promise((resolve) => zlib[name](Buffer.from(text, "base64"), (error, result) => resolve([error, `${result}`])))),
    named(`${name} stream`, async (zlib) => { const stream = zlib[`create${name[0].toUpperCase()}${name.slice(1)}`](); for (const byte of Buffer.from(text, "base64")) stream.write(Buffer.from([byte])); stream.end(); let out = ""; for await (const piece of stream) out += piece; return [out, stream.bytesWritten]; }),
    named(`${name} cut`, (zlib) => zlib[sync](cut(text, 0, 12))),
    named(`${name} nothing`, (zlib) => zlib[sync]("")),
    named(`${name} nonsense`, (zlib) => { try { zlib[sync](Buffer.from("nonsense nonsense nonsense")); } catch (error) { return [error.code, error.errno]; } }),
    named(`${name} behind`, (zlib) => zlib[sync](Buffer.concat([Buffer.from(text, "base64"), Buffer.alloc(5)])).toString()),
    named(`${name} too long`, (zlib) => zlib[sync](Buffer.from(text, "base64"), { maxOutputLength: 3 })),
  );
}
for (const [into, back] of [["gzip", "gunzip"], ["deflate", "inflate"], ["deflateRaw", "inflateRaw"], ["deflate", "unzip"]]) {
  for (const options of [undefined, { level: 0 }, { level: 1 }, { level: 9 }]) {
    calls.push(named(`${into} ${JSON.stringify(options)}`, (zlib) => { const small = zlib[`${into}Sync`](long, options); return [zlib[`${back}Sync`](small).toString() === long, small.length < long.length]; }));
  }
}
calls.push(
  named("two files", (zlib) => zlib.gunzipSync(Buffer.concat([Buffer.from(compressed.gunzip, "base64"), Buffer.from(compressed.unzip, "base64")])).toString()),
  named("garbage", (zlib) => zlib.gunzipSync(Buffer.concat([Buffer.from(compressed.gunzip, "base64"), Buffer.from("garbage")]))),
  named("pipeline", async (zlib) => { const { promises, Readable, Writable } = require("stream"); let out = ""; await promises.pipeline(Readable.from([long.slice(0, 1000), long.slice(1000)]), zlib.createGzip(), zlib.createGunzip(), new Writable({ write(piece, e, done) { out += piece; done(); } })); return out === long; }),
  named("stream error", async (zlib) => { const stream = zlib.createGunzip(); stream.end("nonsense"); try { for await (const piece of stream); } catch (error) { return [error.code, error.errno, error.message]; } }),
  named("_processChunk", (zlib) => zlib.gunzipSync(new zlib.Gzip()._processChunk(Buffer.from("text"), zlib.constants.Z_FINISH)).toString()),
  named("crc32", (zlib) => [zlib.crc32("hello"), zlib.crc32("world", zlib.crc32("hello")), zlib.crc32(Buffer.alloc(10))]),
  named("bad", (zlib) => zlib.gzipSync(5)), named("bad level", (zlib) => zlib.gzipSync("x", { level: 20 })), named("no callback", (zlib) => zlib.gzip("x")), named("codes", (zlib) => [zlib.codes.Z_OK, zlib.codes["-3"], zlib.constants.Z_BEST_SPEED]),
);

module.exports = { module: "zlib", inProduct: true, calls };
