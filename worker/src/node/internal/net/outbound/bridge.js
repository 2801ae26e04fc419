// The far end of a socket that connects to another host. There is no such connection: the bridge parses the client's
// HTTP requests and makes a host call for each, so the node applies the same rules and secrets as for `fetch`.

const { clearTimeout, setTimeout } = require("node:timers");
const { BodyAction, MessageParser } = require("internal:net/message_parser");
const { HEADER_BYTES_MAX, headerValue, toHeaders } = require("internal:net/messages");
const { callError, rawConnectionError } = require("internal:net/outbound/errors");
const { HttpExchange } = require("internal:net/outbound/http_exchange");

const { isBadPort } = internal;
const { urlParse } = host;

/** A client that sends nothing for this long is taken to wait for a greeting, as in SMTP or MySQL. */
const FIRST_REQUEST_MS_MAX = 3000;

class Bridge {
  #endpoint;
  #socket;
  #authority;
  /** @type {Net.CertificateRules | undefined} */
  #certificateRules = undefined;
  #parser = new MessageParser({ isRequest: true, headerBytesMax: HEADER_BYTES_MAX }, this);
  /** The request in progress. @type {Net.Exchange | undefined} */
  #exchange = undefined;
  /** Input that follows the request in progress. @type {Uint8Array | undefined} */
  #pipelined = undefined;
  #isRequestComplete = false;
  #hasSeenRequest = false;
  #hasInputEnded = false;
  #isClosing = false;
  /** @type {unknown} */
  #silenceTimer = undefined;

  /**
   * @param {Net.Endpoint} endpoint
   * @param {any} socket the client's `net.Socket`
   * @param {string} hostname
   * @param {number} port
   */
  constructor(endpoint, socket, hostname, port) {
    this.#endpoint = endpoint;
    this.#socket = socket;
    this.#authority = `${hostname.includes(":") ? `[${hostname}]` : hostname}:${port}`;
    if (socket._tlsOptions !== undefined) {
      this.#certificateRules = require("internal:net/outbound/options").certificateRulesOf(socket._tlsOptions, hostname);
    }
    endpoint.attach({
      onData: (bytes) => this.#parse(bytes),
      onEnd: () => this.#endInput(),
      onPeerClosed: () => this.close(),
    });
    endpoint.resume();
    // A request of `node:http` may take any time before it sends its headers.
    if (!socket._httpMessage) {
      this.#silenceTimer = setTimeout(() => this.#rejectProtocol(), FIRST_REQUEST_MS_MAX).unref();
    }
  }

  /** The `http.ClientRequest` that uses the connection, unless the client is another library. */
  get clientRequest() {
    return this.#socket._httpMessage;
  }

  /** The socket's options do not concern the target of a request for a proxy. @param {string} url */
  certificateRulesFor(url) {
    const rules = this.#certificateRules;
    return rules && new URL(url).host === new URL(`https://${this.#authority}`).host ? rules : undefined;
  }

  /** @param {Net.Head} head */
  onHead(head) {
    clearTimeout(this.#silenceTimer);
    this.#hasSeenRequest = true;
    const headers = toHeaders(head.fields);
    const isWebSocket = head.isUpgrade && headerValue(headers, "upgrade")?.toLowerCase() === "websocket";
    const url = this.#urlOf(head.startLine);
    if (head.majorVersion !== 1 || (head.isUpgrade && !isWebSocket)) {
      this.#rejectProtocol();
    } else if (url === undefined) {
      const message = `The request for ${head.startLine} at ${this.#authority} has no valid URL`;
      this.fail(callError({ code: "invalid_request", message }));
    } else if (isBadPort(new URL(url).port)) {
      const message = `The port of ${this.#authority} is reserved for another protocol, so requests to it are blocked`;
      this.fail(callError({ code: "bad_port", message }));
    } else if (isWebSocket) {
      const { WebSocketTunnel } = require("internal:net/outbound/websocket_tunnel");
      this.#exchange = new WebSocketTunnel(this, this.#endpoint, url, headers);
    } else {
      this.#exchange = new HttpExchange(this, this.#endpoint, url, head, headers);
    }
    if (this.#isClosing) this.#parser.stop();
    return isWebSocket ? BodyAction.UPGRADE : BodyAction.READ;
  }

  /** @param {Uint8Array} bytes */
  onBody(bytes) {
    this.#exchange?.addBody(bytes);
  }

  onEnd() {
    this.#parser.stop();
    this.#isRequestComplete = true;
    this.#exchange?.endRequest();
  }

  /** Called when a response is complete. @param {boolean} keepsAlive whether another request may follow */
  endExchange(keepsAlive) {
    const pipelined = this.#pipelined;
    this.#exchange = this.#pipelined = undefined;
    if (!keepsAlive || (this.#hasInputEnded && pipelined === undefined)) {
      this.shutdown();
      return;
    }
    this.#isRequestComplete = false;
    this.#endpoint.resume();
    if (pipelined !== undefined) this.#parse(pipelined);
  }

  /** Ends the connection after the output so far, and discards further input. */
  shutdown() {
    this.#stop();
    this.#endpoint.shutdown();
    this.#endpoint.resume();
  }

  /** Destroys the client's socket with an error. @param {Error} error */
  fail(error) {
    this.close();
    this.#socket.destroy(error);
  }

  close() {
    this.#stop();
    this.#endpoint.close();
  }

  #stop() {
    clearTimeout(this.#silenceTimer);
    this.#isClosing = true;
    this.#exchange?.abort();
    this.#exchange = undefined;
  }

  /** @param {string} target of a request @returns {string | undefined} */
  #urlOf(target) {
    const origin = `${this.#socket.encrypted ? "https" : "http"}://${this.#authority}`;
    // A request for a proxy goes straight to its target. Only the operator chooses proxies.
    const isAbsolute = /^https?:\/\//i.test(target);
    if (!isAbsolute && !target.startsWith("/")) return undefined;
    // Bytes that the client has not escaped are sent as they are, whatever their encoding.
    const escaped = target.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`);
    return urlParse(isAbsolute ? escaped : origin + escaped, undefined)?.[0].split("#")[0];
  }

  /** @param {Uint8Array} bytes */
  #parse(bytes) {
    if (this.#isClosing) return;
    const rest = this.#isRequestComplete ? bytes : bytes.subarray(this.#parser.execute(bytes));
    if (this.#isClosing) return;
    const { failure } = this.#parser;
    if (failure === undefined) {
      if (rest.length > 0) this.#receiveAfterRequest(rest);
    } else if (this.#hasSeenRequest || this.clientRequest) {
      const message = `The request to ${this.#authority} is not valid HTTP/1.1: ${failure.reason}`;
      this.fail(callError({ code: "invalid_request", message }));
    } else {
      this.#rejectProtocol();
    }
  }

  /** @param {Uint8Array} bytes */
  #receiveAfterRequest(bytes) {
    if (this.#exchange?.addTunnelData !== undefined) {
      this.#exchange.addTunnelData(bytes);
    } else {
      this.#pipelined = bytes;
      this.#endpoint.pause();
    }
  }

  #endInput() {
    this.#hasInputEnded = true;
    if (this.#isClosing) return;
    const awaitsResponse = this.#isRequestComplete && this.#exchange?.addTunnelData === undefined;
    if (!this.#hasSeenRequest && !this.clientRequest) this.#rejectProtocol();
    else if (!awaitsResponse) this.shutdown();
  }

  #rejectProtocol() {
    this.fail(rawConnectionError(this.#authority));
  }
}

module.exports = { Bridge };
