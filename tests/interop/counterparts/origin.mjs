// Echoes HTTP requests and WebSocket messages on port 80: origin.mjs FIXTURE
import { createServer } from "node:http";
import process from "node:process";

const { WebSocketServer } = await import(`${process.argv[2]}/node_modules/ws/wrapper.mjs`);
const server = createServer((request, response) => {
  if (request.url === "/drop") request.socket.destroy();
  else if (request.method === "POST") request.pipe(response);
  else response.end(JSON.stringify(request.headers));
}).listen(80, "127.0.0.1");
new WebSocketServer({ server }).on("connection", (socket) => socket.on("message", (data) => socket.send(String(data))));
