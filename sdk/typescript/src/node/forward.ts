// Listens on a local port, and passes each connection to a port of a session.

import { createServer, type Server, type Socket } from "node:net";
import type { Forward, ForwardOptions } from "../sessions.ts";
import type { Endpoint } from "../transport.ts";
import { encodeFrame, MESSAGE_BYTES_MAX, OPCODE, openWebSocket, readFrames } from "./websocket.ts";

const CONNECTIONS_MAX = 512;
const FREE_PORT_ATTEMPTS = 16;
const NORMAL_CLOSURE = 1000;

/** Calls `attempt` with one node's endpoint after another, until one accepts. */
type WithEndpoint = (attempt: (endpoint: Endpoint) => Promise<Socket>) => Promise<Socket>;

export async function startForward(withEndpoint: WithEndpoint, options: ForwardOptions): Promise<Forward> {
  const { local_port = 0, on_error = (error) => console.warn(`mcp-v8: a forwarded connection failed: ${error.message}`) } = options;
  const connections = new Set<AbortController>();

  function accept(local: Socket): void {
    const connection = new AbortController();
    connections.add(connection);
    // Any ending but a complete one resets the connection, so that the client cannot mistake it for the end of the data.
    connection.signal.addEventListener("abort", () => reset(local));
    // Browsers often abandon their connections, which is not worth a report.
    local.on("error", () => connection.abort());
    withEndpoint((endpoint) => openWebSocket(endpoint, connection.signal))
      .then((remote) => relay(local, remote, connection.signal))
      .catch((error: Error) => {
        if (connection.signal.aborted) return;
        connection.abort();
        on_error(error);
      })
      .finally(() => connections.delete(connection));
  }

  const servers = await listenOnLoopback(local_port, accept);
  for (const server of servers) server.on("error", on_error);
  const { port } = servers[0].address();
  return {
    port,
    // Some development servers refuse their hot-reload socket to the origin 127.0.0.1.
    url: `http://localhost:${port}`,
    async close() {
      for (const server of servers) server.close();
      for (const connection of connections) connection.abort();
    },
  };
}

/** Listens on 127.0.0.1, and on ::1 if the machine has that address. */
async function listenOnLoopback(port: number, accept: (socket: Socket) => void): Promise<Server[]> {
  for (let attempt = 1; ; attempt++) {
    const ipv4 = await listen("127.0.0.1", port, accept);
    try {
      return [ipv4, await listen("::1", ipv4.address().port, accept)];
    } catch (error) {
      if ((error as { code?: string }).code !== "EADDRINUSE") return [ipv4];
      // `localhost` could lead to the other program.
      ipv4.close();
      if (port !== 0 || attempt === FREE_PORT_ATTEMPTS) throw error;
    }
  }
}

function listen(host: string, port: number, accept: (socket: Socket) => void): Promise<Server> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }).on("connection", accept);
  server.maxConnections = CONNECTIONS_MAX;
  return new Promise((resolve, reject) => server.on("error", reject).listen({ host, port }, () => resolve(server)));
}

function reset(socket: Socket): void {
  try {
    // A socket that is being shut down cannot be reset, and its client already has the whole response.
    if (!socket.writableEnded) return void socket.resetAndDestroy();
  } catch {
    // Not every runtime can reset a connection.
  }
  socket.destroy();
}

/** Resolves once the node has confirmed that both directions are complete. */
async function relay(local: Socket, remote: Socket, signal: AbortSignal): Promise<void> {
  signal.addEventListener("abort", () => remote.destroy());
  if (signal.aborted) return remote.destroy();
  local.on("data", (chunk: Uint8Array) => {
    for (let start = 0; start < chunk.length; start += MESSAGE_BYTES_MAX) {
      if (!remote.write(encodeFrame(OPCODE.binary, chunk.subarray(start, start + MESSAGE_BYTES_MAX)))) local.pause();
    }
  });
  remote.on("drain", () => local.resume());
  const endUpload = () => remote.write(encodeFrame(OPCODE.binary, new Uint8Array(0)));
  if (local.readableEnded) endUpload();
  else local.on("end", endUpload);

  for await (const { opcode, isFinal, payload } of readFrames(remote)) {
    if (opcode === OPCODE.binary && isFinal && payload.length === 0) {
      local.end();
    } else if (opcode === OPCODE.binary || opcode === OPCODE.continuation) {
      await new Promise((resolve) => local.write(payload, resolve));
    } else if (opcode === OPCODE.ping) {
      remote.write(encodeFrame(OPCODE.pong, payload));
    } else if (opcode === OPCODE.close) {
      if (payload[0] * 256 + payload[1] !== NORMAL_CLOSURE || !local.writableEnded) {
        throw new Error(new TextDecoder().decode(payload.subarray(2)) || "the WebSocket was closed before the end of its data");
      }
      await new Promise((resolve) => remote.write(encodeFrame(OPCODE.close, payload), resolve));
      return;
    } else if (opcode !== OPCODE.pong) {
      throw new Error(`the WebSocket has a frame with the unexpected opcode ${opcode}`);
    }
  }
  throw new Error("lost the connection to the node");
}
