// The virtual network (worker/src/node/internal/net/) and the parts of the prelude that it uses.

declare namespace Prelude {
  interface Host {
    createHttpParser: (isRequest: boolean, lenientFlags: number) => ArrayBuffer;
    skipHttpBody: (parser: ArrayBuffer, isUpgrade: boolean) => void;
    stepHttpParser: (parser: ArrayBuffer, input: Uint8Array | undefined) => Net.ParserStep;
    urlParse: (url: string, base: string | undefined) => string[] | undefined;
    userAgent: string;
  }

  interface Internal {
    // calls/calls
    callAnswered: (id: number, reply: string, hasPiece: boolean, piece?: Uint8Array, end?: string) => void;
    pieceCame: (id: number, piece: Uint8Array | string | undefined, end: string | undefined) => void;
    pieceWanted: (id: number) => void;
    sendPiece: (call: Call, piece: Uint8Array | string | undefined, end: object | undefined, origin?: number) => void;
    setLocalCallRouter: (router: LocalCallRouter | undefined) => void;
    wantPiece: (call: Call, isAhead: boolean) => void;

    // fetch/ and sockets/
    SocketOutbox: new () => SocketOutbox;
    failures: { toldFailure: (failure: Net.Failure) => TypeError };
    hasEvents: (reply: Net.FetchReply) => boolean;
    hasSecrets: () => boolean;
    isBadPort: (port: string) => boolean;
    outgoing: { WHOLE_BYTES_MAX: number };
  }

  /** Serves a call in place of the node. `end` is JSON. */
  interface LocalCall {
    close: () => void;
    send: (piece: Uint8Array | string | undefined, end: string | undefined) => void;
    want: () => void;
  }

  type LocalCallRouter =
    (id: number, operation: number, request: string, body: Uint8Array | boolean | undefined) => LocalCall | undefined;

  interface SocketOutbox {
    bytes: number;
    close: (code: number | undefined, reason: string) => void;
    closed: () => void;
    opened: (call: Call) => void;
    send: (message: Uint8Array | string, bytes: number) => void;
    wanted: () => void;
  }
}

declare namespace Net {
  /** A lowercase name and a value. */
  type Header = [string, string];
  /** The result of `stepHttpParser`: the outcome, the bytes consumed, details, and then the events. */
  type ParserStep = any[];
  /** Gets the error code if the write has failed. */
  type WriteCallback = (code: string | undefined) => void;

  /** internal/net/endpoint.js describes the members. */
  interface Endpoint {
    unsentBytes: number;
    attach(listener: EndpointListener): void;
    close(isReset?: boolean): void;
    pause(): void;
    resume(bytesMax?: number): void;
    setReferenced(isReferenced: boolean): void;
    shutdown(): void;
    write(chunks: Uint8Array[], onDone?: WriteCallback): string;
  }

  interface EndpointListener {
    onData(bytes: Uint8Array): void;
    /** The input has ended, with an error code if the connection was reset. */
    onEnd(code: string | undefined): void;
    /** A connection of the node has failed. */
    onError?(error: Error): void;
    /** The peer has closed its end. Called even while input is paused. */
    onPeerClosed?(): void;
  }

  interface SocketAddress {
    address: string;
    family: string;
    port: number;
  }

  /** A listening TCP socket. */
  interface Binding {
    address: string;
    port: number;
    /** The run that started listening. */
    run: number;
    isV6Only: boolean;
    sharesPort: boolean;
    accept(endpoint: Endpoint, local: SocketAddress, remote: SocketAddress): void;
    /** Closes the server. */
    evict(): void;
  }

  /** A server, and the loopback address at which a client reaches it. */
  interface Route {
    binding: Binding;
    address: string;
  }

  /** A connect, write or shutdown request of `net.Socket`. */
  interface Request {
    oncomplete?: Function;
  }

  interface Head {
    majorVersion: number;
    minorVersion: number;
    method: string;
    methodIndex: number;
    statusCode: number;
    /** The target of a request, or the reason phrase of a response. */
    startLine: string;
    /** A name, its value, the next name, and so on. */
    fields: string[];
    isUpgrade: boolean;
    keepsAlive: boolean;
  }

  interface MessageListener {
    onBegin?(): void;
    /** Returns a `BodyAction`. */
    onHead(head: Head): number;
    onBody(bytes: Uint8Array): void;
    onEnd(trailers: string[]): void;
  }

  interface ParseFailure {
    code: string;
    reason: string;
  }

  interface FrameListener {
    onMessage(message: Uint8Array | string): void;
    onPing(payload: Uint8Array): void;
    onClose(code: number | undefined, reason: string): void;
    onViolation(description: string): void;
  }

  /** Why a host call has failed. */
  interface Failure {
    code: string;
    message: string;
    host?: string;
  }

  interface FetchReply {
    error?: Failure;
    status: number;
    reason: string;
    headers: Header[];
    has_body: boolean;
    is_encoded?: boolean;
  }

  /** internal/net/outbound/bridge.js describes the members. */
  interface Bridge {
    readonly clientRequest: any;
    certificateRulesFor(url: string): CertificateRules | undefined;
    close(): void;
    endExchange(keepsAlive: boolean): void;
    fail(error: Error): void;
    shutdown(): void;
  }

  /** crates/egress/src/net/certificate_rules.rs */
  interface CertificateRules {
    __proto__: null;
    ca?: string;
    servername?: string;
  }

  /** A request that a bridge has turned into a host call. */
  interface Exchange {
    abort(): void;
    addBody(bytes: Uint8Array): void;
    endRequest(): void;
    /** Takes the input that follows an upgrade. */
    addTunnelData?(bytes: Uint8Array): void;
  }
}
