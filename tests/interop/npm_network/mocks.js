// The servers that the scenarios reach through host calls.

const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const path = require("node:path");
const zlib = require("node:zlib");

const SECRET = "a-secret-that-is-much-longer-than-the-placeholder-which-replaces-it";

/** The number of requests for each URL so far. */
const visits = new Map();

const routes = {
  async echo(request, response) {
    const body = Buffer.concat(await request.toArray());
    const { headers, method, url } = request;
    const hasSecret = headers.authorization === SECRET;
    response.end(JSON.stringify({ method, url, headers, hasSecret, bytes: body.length, body: body.toString("utf8", 0, 100) }));
  },
  duplex: (request, response) => request.pipe(response),
  gzip: (_request, response) => response.setHeader("content-encoding", "gzip").end(zlib.gzipSync("decoded")),
  checksum: (_request, response) =>
    response.writeHead(200, { "content-encoding": "gzip", "content-md5": "sum" }).end(zlib.gzipSync(SECRET)),
  large: (_request, response) => response.end(Buffer.alloc(8 << 20, "x")),
  leak: (_request, response) => response.end(SECRET + "x".repeat(1 << 20)),
  empty: (_request, response) => response.writeHead(204).end(),
  cookies: (_request, response) => response.setHeader("set-cookie", ["a=1", "b=2"]).end(),
  cut: (_request, response) => response.writeHead(200, { "content-length": 50 }).write("part", () => response.destroy()),
  hold() {},
  reset: (request) => request.socket.destroy(),
  flaky: (request, response) => (visits.get(request.url) <= 2 ? request.socket.destroy() : response.end("third time")),
  visits: (request, response) => response.end(`${visits.get(request.url.slice("/visits".length))}`),
};

const handle = (request, response) => {
  visits.set(request.url, (visits.get(request.url) ?? 0) + 1);
  routes[request.url.split(/[/?]/)[1]](request, response);
};

const handleWebSocket = (socket, request) => {
  socket.send(`hello ${request.headers.authorization === SECRET ? "secret" : request.headers.authorization}`);
  socket.on("message", (data, isBinary) => {
    if (`${data}` === "close") socket.close(4001, "as asked");
    else if (`${data}` === "vanish") socket.terminate();
    else socket.send(data, { binary: isBinary });
  });
};

const portOf = async (server) => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server.address().port;
};

/** Starts the servers. Returns their URLs and the file of the TLS certificate. Nothing listens at `urls.closed`. */
const startMocks = async (folder, { WebSocketServer }) => {
  const [key, certificate] = ["key.pem", "certificate.pem"].map((name) => path.join(folder, name));
  execFileSync("openssl", [
    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "1", "-subj", "/CN=localhost",
    "-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", certificate,
  ], { stdio: "pipe" });
  const plain = http.createServer(handle);
  const secure = https.createServer({ key: fs.readFileSync(key), cert: fs.readFileSync(certificate) }, handle);
  for (const server of [plain, secure]) new WebSocketServer({ server, path: "/ws" }).on("connection", handleWebSocket);
  const closed = http.createServer();
  const urls = {
    http: `http://127.0.0.1:${await portOf(plain)}`,
    https: `https://localhost:${await portOf(secure)}`,
    closed: `http://127.0.0.1:${await portOf(closed)}`,
  };
  closed.close();
  return { certificate, urls };
};

module.exports = { SECRET, startMocks };
