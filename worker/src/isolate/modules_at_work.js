// What many programs do with Node's modules, as they write it. It is evaluated once, before there is any user code, so
// that V8 has compiled what they call. The names of Node that are global stay untouched.
{
  const assert = require("assert");
  const { Buffer } = require("buffer");
  const crypto = require("crypto");
  const { EventEmitter, once } = require("events");
  const fs = require("fs");
  const os = require("os");
  const path = require("path");
  const process = require("process");
  const { Readable, Transform, Writable, pipeline } = require("stream");
  const { finished, pipeline: pipelineLater } = require("stream/promises");
  const { StringDecoder } = require("string_decoder");
  const { setImmediate: nextRound, setTimeout: waitFor } = require("timers/promises");
  const url = require("url");
  const util = require("util");

  const directory = path.join(os.tmpdir(), "warm", "a");
  const file = path.resolve(directory, "../b.txt");
  const names = [path.basename(file, ".txt"), path.dirname(file), path.extname(file), path.relative("/", file)];
  const parts = [path.parse(file), path.format({ dir: "/a", base: "b" }), path.normalize("/a/../b"), path.isAbsolute(file)];

  fs.mkdirSync(directory, { recursive: true });
  fs.writeFileSync(file, "w\u00e4rm\n");
  fs.appendFileSync(file, Buffer.from("er"));
  fs.writeFileSync(path.join(directory, "c.json"), JSON.stringify({ names, parts }));
  assert.strictEqual(fs.readFileSync(file, "utf8"), "w\u00e4rm\ner");
  assert.deepStrictEqual(fs.readdirSync(path.dirname(directory)), ["a", "b.txt"]);
  assert.ok(fs.existsSync(file) && !fs.existsSync("/nothing") && fs.statSync(file).isFile());
  assert.throws(() => fs.readFileSync("/nothing"), { code: "ENOENT" });
  fs.readdirSync(directory, { withFileTypes: true }).map((entry) => entry.isDirectory());
  fs.copyFileSync(file, `${file}.copy`);
  fs.renameSync(`${file}.copy`, `${file}.moved`);
  fs.unlinkSync(`${file}.moved`);
  await fs.promises.writeFile(file, "later");
  assert.equal(await fs.promises.readFile(file, "utf8"), "later");
  await fs.promises.mkdir(path.join(directory, "d"), { recursive: true });
  await Promise.all([fs.promises.stat(file), fs.promises.readdir(directory), fs.promises.access(file)]);
  await new Promise((resolve) => fs.readFile(file, "utf8", (error, text) => resolve([error, text])));
  await pipelineLater(fs.createReadStream(file), fs.createWriteStream(`${file}.copy`));
  const library = path.join(directory, "node_modules/warm");
  fs.mkdirSync(library, { recursive: true });
  fs.writeFileSync(`${library}/package.json`, '{"exports": {".": {"import": "./a.mjs"}}}');
  fs.writeFileSync(`${library}/a.mjs`, 'export { b } from "./b.js"');
  fs.writeFileSync(`${library}/b.js`, 'exports["b"] = require("../../c")');
  fs.writeFileSync(`${directory}/main.mjs`, 'import "warm"');
  await import(`${directory}/main.mjs`);
  await fs.promises.rm(directory, { recursive: true, force: true });
  fs.rmSync(path.dirname(directory), { recursive: true });

  const emitter = new EventEmitter();
  emitter.on("a", () => {}).once("a", () => {});
  emitter.emit("a", 1);
  const heard = once(emitter, "b");
  emitter.emit("b", 2);
  await heard;
  emitter.off("a", names.at).removeAllListeners();

  const bytes = Buffer.concat([Buffer.from("616263", "hex"), Buffer.from("YQ==", "base64"), Buffer.alloc(4, 1)]);
  bytes.writeUInt32BE(7, 0);
  const texts = [bytes.toString("hex"), bytes.toString("base64"), bytes.toString("utf8"), bytes.readUInt32BE(0)];
  assert.ok(!bytes.equals(Buffer.from([1, 2])) && Buffer.isBuffer(bytes.subarray(1)) && Buffer.byteLength("a") === 1);
  new StringDecoder("utf8").write(bytes);

  crypto.createHash("sha256").update("warm").digest("hex");
  crypto.createHmac("sha256", "key").update(bytes).digest("base64");
  texts.push(crypto.randomUUID(), crypto.randomBytes(8).toString("hex"), crypto.randomInt(9));

  const zlib = require("zlib");
  zlib.gunzipSync(zlib.gzipSync("warm"));
  zlib.inflateSync(await util.promisify(zlib.deflate)(bytes));

  await pipelineLater(
    Readable.from(["a", "b"]),
    new Transform({ transform: (chunk, encoding, callback) => callback(null, `${chunk}`.toUpperCase()) }),
    new Writable({ write: (chunk, encoding, callback) => callback() }),
  );
  const read = [];
  for await (const chunk of Readable.from([1, 2])) read.push(chunk);
  await new Promise((resolve) => pipeline(Readable.from(["a"]), new Writable({ write: (a, b, c) => c() }), resolve));
  await finished(new Writable({ write: (a, b, c) => c() }).end("a"));

  util.format("%s is %d of %j", "warm", 1, { up: true });
  util.inspect({ a: [1, "b", { c: new Map([[1, new Set([2])]]) }], d: new Error("warm"), e: () => {}, bytes });
  assert.ok(util.isDeepStrictEqual({ a: [1] }, { a: [1] }) && util.types.isPromise(heard));
  await util.promisify((callback) => callback(null, 1))();
  assert.deepEqual([1, { a: 2 }], [1, { a: 2 }]);
  assert.throws(() => assert.strictEqual(1, 2), assert.AssertionError);

  const http = require("http");
  const server = http.createServer((request, response) => request.pipe(response.setHeader("Content-Type", "text/plain")));
  await once(server.listen(0), "listening");
  for (const method of ["GET", "POST"]) {
    const request = http.request(`http://localhost:${server.address().port}/a?b`, { method, headers: { Accept: "*/*" } });
    const [response] = await once(request.end(method === "POST" ? "warm" : undefined), "response");
    await once(response.setEncoding("utf8").resume(), "end");
  }
  http.globalAgent.destroy();
  await once(server.close(), "close");

  for await (const line of require("readline").createInterface({ input: Readable.from(["a\nb"]) })) read.push(line);

  url.parse("https://user@example.com:8080/a?b=c#d", true);
  url.fileURLToPath(url.pathToFileURL(file));
  await new Promise((resolve) => process.nextTick(resolve, [process.cwd(), process.hrtime.bigint(), os.cpus(), texts]));
  await nextRound();
  await waitFor(1);
}
