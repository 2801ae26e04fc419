// An Express app and a Hono app, tested from the run that starts them.
const assert = require("node:assert");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const express = require("/mnt/packages/node_modules/express");
const { Hono } = require("/mnt/packages/node_modules/hono");
const { serve } = require("/mnt/packages/node_modules/@hono/node-server");

fs.mkdirSync("public");
fs.writeFileSync("public/index.html", "<h1>Home</h1>");
const app = express().use(express.json(), express.static("public"));
app.post("/items/:id", ({ body, params }, response) => response.status(201).cookie("seen", "1").json({ ...params, ...body }));
app.get("/proxy", async (_request, response) => response.send(await (await fetch(`${input.http}/gzip`)).text()));
const server = app.listen(3000);
await once(server, "listening");

const init = { method: "POST", headers: { "content-type": "application/json" }, body: '{"name":"pen"}' };
const created = await fetch("http://localhost:3000/items/7", init);
assert.deepStrictEqual(
  [created.status, created.headers.getSetCookie(), await created.json()],
  [201, ["seen=1; Path=/"], { id: "7", name: "pen" }],
);
assert.strictEqual(await (await fetch("http://localhost:3000/")).text(), "<h1>Home</h1>");
assert.strictEqual(await (await fetch("http://localhost:3000/proxy")).text(), "decoded");
assert.strictEqual((await once(http.get("http://localhost:3000/missing"), "response"))[0].resume().statusCode, 404);
await once(server.close(), "close");

serve({ fetch: new Hono().post("/", async (context) => context.json(await context.req.json())).fetch, port: 3000 });
assert.deepStrictEqual(await (await fetch("http://localhost:3000/", init)).json(), { name: "pen" });
