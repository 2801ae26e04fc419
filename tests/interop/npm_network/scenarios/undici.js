// `undici`, which has its own HTTP parser and connection pool.
const assert = require("node:assert");
const { once } = require("node:events");
const http = require("node:http");
const undici = require("/mnt/packages/node_modules/undici");

const local = http.createServer((request, response) => request.pipe(response)).listen(0);
assert.strictEqual(await (await undici.fetch(`http://localhost:${local.address().port}`, { method: "PUT", body: "a" })).text(), "a");

for (const base of [input.http, input.https]) {
  const { body } = await undici.request(`${base}/echo`, { method: "POST", body: "sent" });
  assert.strictEqual((await body.json()).body, "sent");
  assert.strictEqual(await (await undici.fetch(`${base}/gzip`)).text(), "decoded");
  assert.strictEqual((await (await undici.fetch(`${base}/large`)).arrayBuffer()).byteLength, 8 << 20);
}
await assert.rejects(undici.request(input.closed), { code: "ECONNREFUSED" });

const socket = new undici.WebSocket(`${input.http}/ws`);
assert.strictEqual((await once(socket, "message"))[0].data, "hello undefined");
socket.close(1000);
assert.strictEqual((await once(socket, "close"))[0].code, 1000);
