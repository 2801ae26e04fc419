// The node inserts and redacts secrets for node:http and for WebSockets over it.
const assert = require("node:assert");
const { once } = require("node:events");
const http = require("node:http");
const WebSocket = require("/mnt/packages/network/node_modules/ws");

const headers = { authorization: process.env.TOKEN };
const get = async (url) => {
  const [response] = await once(http.get(url, { headers }), "response");
  return { response, text: (await response.toArray()).join("") };
};

const echoed = JSON.parse((await get(`${input.http}/echo`)).text);
assert.deepStrictEqual([echoed.hasSecret, echoed.headers.authorization], [true, process.env.TOKEN]);

// Redaction makes the body shorter than the host has announced.
const { response, text } = await get(`${input.http}/leak`);
assert.ok(text === process.env.TOKEN + "x".repeat(1 << 20));
assert.ok(response.headers["content-length"] > text.length);

// A checksum does not keep a body encoded, which would hide the secret from the redaction.
const checked = await get(`${input.http}/checksum`);
assert.deepStrictEqual([checked.text, checked.response.headers["content-md5"]], [process.env.TOKEN, undefined]);

const socket = new WebSocket(`${input.http.replace("http", "ws")}/ws`, { headers });
assert.strictEqual(`${(await once(socket, "message"))[0]}`, "hello secret");
socket.close();

// A server of the run gets only the placeholder.
const local = http.createServer((request, reply) => reply.end(request.headers.authorization)).listen(0);
const localUrl = `http://127.0.0.1:${local.address().port}`;
assert.strictEqual(await (await fetch(localUrl, { headers })).text(), process.env.TOKEN);
