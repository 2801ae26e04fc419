// Connections to other hosts, on a node without network rules. tests/interop/npm_network has the allowed ones.
const assert = require("node:assert");
const dns = require("node:dns");
const { once } = require("node:events");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");

const errorOf = async (emitter) => (await once(emitter, "error"))[0];
const UNAVAILABLE = { code: "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM" };

// The rules see the host name, also through a custom lookup.
const lookup = (name, options, callback) => dns.lookup(name, options, callback);
for (const request of [http.get("http://a.invalid/"), https.get("https://a.invalid/", { lookup })].map(errorOf)) {
  const { code, message } = await request;
  assert.strictEqual(code, "network_denied");
  assert.match(message, /--allow-net a\.invalid/);
}
assert.strictEqual((await errorOf(http.get("http://a.invalid:25/"))).code, "bad_port");
assert.throws(() => dns.lookup("a.invalid", () => {}), UNAVAILABLE);
assert.strictEqual((await errorOf(net.connect(80, "not a name"))).code, "ENOTFOUND");

for (const start of [(socket) => socket.write("*1\r\n$4\r\nPING\r\n"), (socket) => socket.end()]) {
  const socket = net.connect(6379, "a.invalid");
  start(socket);
  const { code, message } = await errorOf(socket);
  assert.strictEqual(code, UNAVAILABLE.code);
  assert.match(message, /raw TCP connection to a\.invalid:6379/);
}
assert.strictEqual((await errorOf(http.request({ host: "a.invalid", method: "CONNECT", path: "b.invalid:443" }).end())).code, UNAVAILABLE.code);
assert.throws(() => https.createServer(), UNAVAILABLE);

// Options that the node cannot obey are refused, unless ignoring them changes nothing.
const toOtherServer = (_name, options, callback) => dns.lookup("203.0.113.1", options, callback);
const pinning = (_name, certificate) => (certificate.fingerprint256 === "00" ? undefined : new Error("not pinned"));
for (const options of [{ cert: "a", key: "b" }, { pfx: "a" }, { checkServerIdentity: pinning }, { lookup: toOtherServer }]) {
  assert.strictEqual((await errorOf(https.get("https://a.invalid/", options))).code, UNAVAILABLE.code, Object.keys(options)[0]);
}
const harmless = { ca: "a", cert: "", rejectUnauthorized: false, minVersion: "TLSv1.2", checkServerIdentity() {} };
assert.strictEqual((await errorOf(https.get("https://a.invalid/", harmless))).code, "network_denied");

// --- next run
// A client that waits for a greeting gets the same error.
assert.strictEqual((await errorOf(net.connect(25, "a.invalid"))).code, UNAVAILABLE.code);
