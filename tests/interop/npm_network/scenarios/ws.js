// The `ws` package as a client of other hosts, and as a server in the same run.
const assert = require("node:assert");
const { on, once } = require("node:events");
const Ws = require("/mnt/packages/network/node_modules/ws");

const connect = async (base) => {
  const socket = new Ws(`${base.replace("http", "ws")}/ws`, ["chat"], { headers: { authorization: "Bearer t" } });
  const messages = on(socket, "message");
  const next = async () => (await messages.next()).value;
  assert.deepStrictEqual([`${(await next())[0]}`, socket.protocol], ["hello Bearer t", "chat"]);
  return { socket, next };
};
const closeOf = async (socket) => (await once(socket, "close")).map(String);

for (const base of [input.http, input.https]) {
  const { socket, next } = await connect(base);
  const large = Buffer.alloc(3 << 20, "abc");
  socket.send(large);
  socket.send("frag", { fin: false });
  socket.send("ment");
  socket.send(Buffer.alloc(0));
  assert.ok(large.equals((await next())[0]));
  assert.deepStrictEqual(await next(), [Buffer.from("fragment"), false]);
  assert.deepStrictEqual(await next(), [Buffer.alloc(0), true]);
  socket.ping("alive");
  assert.strictEqual(`${(await once(socket, "pong"))[0]}`, "alive");
  socket.close(1000, "done");
  assert.deepStrictEqual(await closeOf(socket), ["1000", "done"]);
}
for (const [request, expected] of [["close", ["4001", "as asked"]], ["vanish", ["1006", ""]]]) {
  const { socket } = await connect(input.http);
  socket.send(request);
  assert.deepStrictEqual(await closeOf(socket), expected);
}
assert.match((await once(new Ws(input.http.replace("http", "ws")), "error"))[0].message, /400/);
assert.strictEqual((await once(new Ws(input.closed.replace("http", "ws")), "error"))[0].code, "ECONNREFUSED");

const server = new Ws.WebSocketServer({ port: 0 });
server.on("connection", (peer) => peer.on("message", (data) => peer.send(`${data}`.toUpperCase())));
for (const Client of [Ws, WebSocket]) {
  const client = new Client(`ws://localhost:${server.address().port}`, "chat");
  const event = (type) => new Promise((resolve) => client.addEventListener(type, resolve));
  await event("open");
  client.send("x".repeat(100_000));
  assert.ok((await event("message")).data === "X".repeat(100_000));
  client.close(4000, "bye");
  const { code, reason, wasClean } = await event("close");
  assert.deepStrictEqual([client.protocol, code, reason, wasClean], ["chat", 4000, "bye", true]);
}
await new Promise((resolve) => server.close(resolve));
