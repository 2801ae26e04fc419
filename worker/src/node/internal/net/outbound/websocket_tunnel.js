// A WebSocket of a bridged connection, as a host call. The call carries whole messages, so this class answers the
// handshake and translates frames. It is the call's listener.

const { Operation, encodeHead, headerItems, headerValue, withoutHeaders } = require("internal:net/messages");
const { callError } = require("internal:net/outbound/errors");
const {
  FrameDecoder, Opcode, acceptValue, encodeClose, encodeFrame, encodeMessage,
} = require("internal:net/websocket_frames");

const { SocketOutbox, closeCall, openCall, wantPiece } = internal;

/** The client has to wait while this much is unsent. */
const UNSENT_BYTES_MAX = 1 << 20;

/** The headers of the handshake that the node writes itself. */
const HANDSHAKE_HEADERS = [
  "connection", "content-length", "keep-alive", "sec-websocket-extensions", "sec-websocket-key",
  "sec-websocket-protocol", "sec-websocket-version", "upgrade",
];

class WebSocketTunnel {
  what = "WebSocket";
  isBackground = true;
  /** Names the connection in the message of a timeout. */
  target;
  #bridge;
  #endpoint;
  #key;
  #request;
  // The call and the outbox belong to the prelude, and must not reach user code.
  /** @type {Prelude.Call | undefined} */
  #call = undefined;
  #outbox = new SocketOutbox();
  #decoder = new FrameDecoder(true, this);

  /**
   * @param {Net.Bridge} bridge
   * @param {Net.Endpoint} endpoint
   * @param {string} url
   * @param {Net.Header[]} headers
   */
  constructor(bridge, endpoint, url, headers) {
    this.target = `WebSocket ${url.split("/")[2]}`;
    this.#bridge = bridge;
    this.#endpoint = endpoint;
    this.#key = headerValue(headers, "sec-websocket-key") ?? "";
    this.#request = {
      url: url.replace(/^http/, "ws"),
      protocols: headerItems(headers, "sec-websocket-protocol"),
      headers: withoutHeaders(headers, HANDSHAKE_HEADERS),
      certificate_rules: bridge.certificateRulesFor(url),
    };
  }

  /** A handshake has no body. */
  addBody() {}

  endRequest() {
    this.#call = openCall(Operation.WEB_SOCKET, this.#request, true, this);
    this.#outbox.opened(this.#call);
  }

  /** @param {Uint8Array} bytes */
  addTunnelData(bytes) {
    this.#decoder.push(bytes);
    if (this.#outbox.bytes > UNSENT_BYTES_MAX) this.#endpoint.pause();
  }

  abort() {
    this.#outbox.closed();
    if (this.#call !== undefined) closeCall(this.#call);
    this.#call = undefined;
  }

  /** @param {Uint8Array | string} message */
  onMessage(message) {
    this.#outbox.send(message, message.length);
  }

  /** A host call has no pings, so the tunnel answers in place of the host. @param {Uint8Array} payload */
  onPing(payload) {
    this.#endpoint.write(encodeFrame(Opcode.PONG, payload, false));
  }

  /** @param {number | undefined} code @param {string} reason */
  onClose(code, reason) {
    if (this.#call !== undefined) this.#outbox.close(code, reason);
  }

  /** @param {string} violation */
  onViolation(violation) {
    this.#bridge.fail(callError({ code: "invalid_request", message: `Cannot send on the WebSocket: ${violation}` }));
  }

  /** @param {{ error?: Net.Failure, protocol?: string }} reply */
  answered({ error, protocol }) {
    if (error !== undefined) {
      this.#bridge.fail(callError(error));
      return;
    }
    const headers = [["upgrade", "websocket"], ["connection", "Upgrade"], ["sec-websocket-accept", acceptValue(this.#key)]];
    if (protocol) headers.push(["sec-websocket-protocol", protocol]);
    this.#deliver([encodeHead("HTTP/1.1 101 Switching Protocols", headers)]);
  }

  /**
   * @param {Uint8Array | string | undefined} message
   * @param {{ error?: unknown, code?: number, reason?: string } | undefined} end
   */
  came(message, end) {
    if (end === undefined) {
      this.#deliver(encodeMessage(message ?? new Uint8Array(), false));
      return;
    }
    if (end.error === undefined) this.#endpoint.write(encodeClose(end.code, end.reason ?? "", false));
    this.#bridge.shutdown();
  }

  wanted() {
    this.#outbox.wanted();
    if (this.#outbox.bytes <= UNSENT_BYTES_MAX) this.#endpoint.resume();
  }

  ended() {
    this.#bridge.close();
  }

  /** Writes to the client, and asks for the next message once the client has room. @param {Uint8Array[]} chunks */
  #deliver(chunks) {
    const onWritten = () => {
      if (this.#call !== undefined) wantPiece(this.#call, false);
    };
    if (this.#endpoint.write(chunks, onWritten) !== "pending") onWritten();
  }
}

module.exports = { WebSocketTunnel };
