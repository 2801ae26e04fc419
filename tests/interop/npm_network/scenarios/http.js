// node:http and node:https against other hosts.
const assert = require("node:assert");
const { once } = require("node:events");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");

const responseOf = async (request) => (await once(request, "response"))[0];
const textOf = async (request) => Buffer.concat(await (await responseOf(request)).toArray()).toString();
const jsonOf = async (request) => JSON.parse(await textOf(request));
const codeOf = async (emitter) => (await once(emitter, "error"))[0].code;
const echo = `${input.http}/echo`;

const secure = await jsonOf(https.get(`${input.https}/echo?a=b`));
assert.deepStrictEqual([secure.url, secure.headers.host], ["/echo?a=b", new URL(input.https).host]);
// The certificate is for the name only.
assert.strictEqual(await codeOf(https.get(input.https.replace("localhost", "127.0.0.1"))), "tls_failed");
assert.strictEqual((await jsonOf(http.get(echo, { headers: { host: "virtual.example" } }))).headers.host, "virtual.example");

for (const headers of [{ "content-length": 7 }, { "transfer-encoding": "chunked" }]) {
  assert.strictEqual((await jsonOf(http.request(echo, { method: "GET", headers }).end('{"q":1}'))).body, '{"q":1}');
}

for (const bytes of [2, 2 << 20]) {
  const upload = http.request(echo, { method: "PUT", headers: { expect: "100-continue", "content-length": bytes } });
  upload.on("continue", () => upload.end(Buffer.alloc(bytes)));
  const received = await jsonOf(upload);
  assert.deepStrictEqual([received.bytes, received.headers["content-length"]], [bytes, `${bytes}`]);
}

// A response can be read before the request has ended.
const duplex = http.request(`${input.http}/duplex`, { method: "POST" });
duplex.write("one");
const pieces = (await responseOf(duplex))[Symbol.asyncIterator]();
assert.strictEqual(`${(await pieces.next()).value}`, "one");
duplex.end("two");
assert.strictEqual(`${(await pieces.next()).value}`, "two");
assert.strictEqual((await pieces.next()).done, true);

const encoded = await responseOf(http.get(`${input.http}/checksum`));
assert.strictEqual(encoded.headers["content-encoding"], "gzip");
const plain = require("node:zlib").gunzipSync(Buffer.concat(await encoded.toArray()));
assert.strictEqual(await (await fetch(`${input.http}/checksum`)).text(), `${plain}`);
const decoded = await responseOf(http.get(`${input.http}/gzip`));
assert.deepStrictEqual([decoded.headers["content-encoding"], (await decoded.toArray()).join("")], [undefined, "decoded"]);
const large = await responseOf(http.get(`${input.http}/large`));
assert.deepStrictEqual([large.headers["content-length"], Buffer.concat(await large.toArray()).length], [`${8 << 20}`, 8 << 20]);
assert.strictEqual(await textOf(http.request(`${input.http}/large`, { method: "HEAD" }).end()), "");
assert.strictEqual(await textOf(http.get(`${input.http}/empty`)), "");
assert.deepStrictEqual((await responseOf(http.get(`${input.http}/cookies`))).resume().headers["set-cookie"], ["a=1", "b=2"]);

assert.strictEqual(await codeOf(http.get(input.closed)), "ECONNREFUSED");
assert.strictEqual(await codeOf((await responseOf(http.get(`${input.http}/cut`))).resume()), "ECONNRESET");
const held = http.get(`${input.http}/hold`, { timeout: 20 });
await once(held, "timeout");
assert.strictEqual(await codeOf(held.destroy()), "ECONNRESET");

// A request that fails on a reused socket is not sent again.
await textOf(http.get(echo));
await new Promise(setImmediate);
const reset = http.request(`${input.http}/reset/once`, { method: "POST" }).end("effect");
assert.deepStrictEqual([await codeOf(reset), reset.reusedSocket], ["ECONNRESET", true]);
assert.strictEqual(await textOf(http.get(`${input.http}/visits/reset/once`)), "1");

// Requests that are written by hand, and pipelined.
const { port } = new URL(input.http);
const raw = net.connect(port, "127.0.0.1").end("GET /echo/1 HTTP/1.1\r\nHost: a\r\n\r\nGET /echo/2 HTTP/1.0\r\n\r\n");
assert.deepStrictEqual((await raw.toArray()).join("").match(/\/echo\/\d/g), ["/echo/1", "/echo/2"]);

// A server of the run hides the real one, until it closes.
const local = http.createServer((_request, response) => response.end("local")).listen(port);
assert.strictEqual(await textOf(http.get(echo, { agent: false })), "local");
assert.strictEqual(await (await fetch(echo)).text(), "local");
local.close();
assert.strictEqual((await (await fetch(echo)).json()).method, "GET");
