// The client's side of RFC 6455, as far as a forwarded connection needs it. The built-in WebSocket has no backpressure.
// `ws` would be this package's only dependency, and Deno could then no longer import the sources without an installation.

import { randomBytes } from "node:crypto";
import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";
import { UnavailableError } from "../errors.ts";
import { certificateError } from "../tls.ts";
import { type Endpoint, failure, POLL_TIMEOUT_MS } from "../transport.ts";

export const MESSAGE_BYTES_MAX = 65536;
export const OPCODE = { continuation: 0, binary: 2, close: 8, ping: 9, pong: 10 };
const PROBLEM_CHARS_MAX = 65536;

export interface Frame {
  opcode: number;
  isFinal: boolean;
  payload: Uint8Array;
}

/** Makes the opening handshake, without a proxy. */
export function openWebSocket({ url, key, ca }: Endpoint, signal: AbortSignal): Promise<Socket> {
  const { request, Agent } = url.protocol === "https:" ? https : http;
  const headers = {
    Connection: "upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": randomBytes(16).toString("base64"),
    ...(key ? { Authorization: `Bearer ${key}` } : {}),
  };
  let timer: ReturnType<typeof setTimeout> | undefined;
  const opened = new Promise<Socket>((resolve, reject) => {
    function fail(cause: unknown): void {
      const detail = `the connection to ${url.origin} failed`;
      reject(certificateError(url, cause) ?? new UnavailableError({ code: "unavailable", detail }, { cause }));
      handshake.destroy();
    }
    const agent = new Agent({ keepAlive: false, proxyEnv: {} });
    const handshake = request(url, { headers, ca, agent, signal }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("error", fail);
      response.on("data", (part: string) => {
        text = (text + part).slice(0, PROBLEM_CHARS_MAX);
      });
      response.on("end", () => {
        const head = { status: response.statusCode ?? 0, headers: new Headers(response.headers as Record<string, string>) };
        try {
          reject(failure(url, head, text));
        } catch (cause) {
          fail(cause);
        }
      });
    });
    handshake.on("error", fail).on("upgrade", (_response: unknown, socket: Socket, head: Uint8Array) => {
      // The reader of the frames gets the errors.
      socket.on("error", () => {}).setNoDelay(true);
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    });
    timer = setTimeout(() => fail(new Error("no response")), POLL_TIMEOUT_MS);
    handshake.end();
  });
  return opened.finally(() => clearTimeout(timer));
}

/** Encodes a masked frame. */
export function encodeFrame(opcode: number, payload: Uint8Array): Uint8Array {
  const size = payload.length;
  const extraBytes = size < 126 ? 0 : size < 65536 ? 2 : 8;
  const frame = new Uint8Array(6 + extraBytes + size);
  const view = new DataView(frame.buffer);
  frame[0] = 0x80 | opcode;
  frame[1] = 0x80 | (extraBytes === 0 ? size : extraBytes === 2 ? 126 : 127);
  if (extraBytes === 2) view.setUint16(2, size);
  if (extraBytes === 8) view.setUint32(6, size);
  const mask = crypto.getRandomValues(frame.subarray(2 + extraBytes, 6 + extraBytes));
  for (let index = 0; index < size; index++) frame[6 + extraBytes + index] = payload[index] ^ mask[index & 3];
  return frame;
}

/** Yields the server's frames. The socket is read only as fast as they are consumed. */
export async function* readFrames(socket: Socket): AsyncGenerator<Frame> {
  let unread = new Uint8Array(0);
  for await (const chunk of socket) {
    const joined = new Uint8Array(unread.length + chunk.length);
    joined.set(unread);
    joined.set(chunk, unread.length);
    unread = joined;
    while (unread.length >= 2) {
      const start = unread[1] < 126 ? 2 : unread[1] === 126 ? 4 : 10;
      if (unread.length < start) break;
      const size = start === 2 ? unread[1] : unread.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0);
      if (size > MESSAGE_BYTES_MAX) throw new Error(`a frame has more than ${MESSAGE_BYTES_MAX} bytes`);
      if (unread.length < start + size) break;
      yield { opcode: unread[0] & 0x0f, isFinal: unread[0] >= 0x80, payload: unread.subarray(start, start + size) };
      unread = unread.subarray(start + size);
    }
  }
}
