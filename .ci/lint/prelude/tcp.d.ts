// The node's TCP connections (worker/src/node/internal/net/tcp/) and the parts of the prelude that they use.

declare namespace Prelude {
  interface Features {
    /** `variables` has the URL of each login. */
    tcp?: { variables: { [name: string]: string }; idle_ms: number };
  }

  interface Host {
    untrackedNowMs: () => number;
  }

  /** internal/net/tcp/lifetime.js implements these. */
  interface ConnectionHooks {
    /** Adds what the connections wait for to the bits of `internal.pending`. */
    addPending(bits: number): number;
    cancel(): void;
    /** Returns whether the run must go on for an answer or further input. */
    delayEnd(isTopLevelAsync: boolean): boolean;
    leave(isEnd: boolean): void;
    /** Returns whether a connection was lost. */
    resume(): boolean;
    reviewTimers(): void;
    /** Returns the function that ends this. */
    tolerateErrorEvents(): () => void;
  }

  interface Internal {
    // calls/calls
    countKeptCalls: (change: number) => void;

    // run/connections
    awaitsAnswers: () => boolean;
    awaitsSilence: () => boolean;
    endLossReports: () => void;
    leaveConnections: () => void;
    pauseConnections: () => void;
    resumeConnections: () => boolean;
    setConnectionHooks: (hooks: ConnectionHooks | undefined) => void;

    // run/process_env
    setLoginUrls: (urls: { [name: string]: string }) => void;

    // time/timers
    keepTimers: (isKept: (id: number, isReferenced: boolean) => boolean) => void;
    resumeKeptTimers: () => void;
    suspendKeptTimers: () => boolean;
  }
}

declare namespace Net {
  /** internal/net/tcp/connection.js describes the members. */
  interface TcpConnection extends Endpoint {
    readonly expectsFrame: boolean;
    readonly hasOutput: boolean;
    readonly isNew: boolean;
    readonly isUnanswered: boolean;
    hasBacklog: boolean;
    isAwaited: boolean;
    isReferenced: boolean;
    isUsed: boolean;
    lastTrafficMs: number | undefined;
    continueWith(resumption: Resumption, remainder: Uint8Array): void;
    describe(): object;
    ensureCall(): void;
    fail(error: Error): void;
    leave(): object;
    reconcile(accepted: number | null, isUnanswered: boolean): void;
    setKeepalive(settings: Keepalive): void;
    startTls(options: TlsOptions, onSecured: (session: TlsSession) => void): void;
  }

  // crates/tcp/src/control.rs and tls.rs describe the fields of the types below.

  interface Resumption {
    state: "open" | "ended" | "lost";
    has_input?: boolean;
    bytes?: number;
    error?: Failure;
  }

  /** crates/common/src/net/keepalive.rs */
  interface Keepalive {
    is_on?: boolean;
    idle_secs?: number;
    interval_secs?: number;
    probes?: number;
    user_timeout_ms?: number;
  }

  interface TlsOptions {
    servername?: string;
    ca?: string;
    keeps_roots?: boolean;
    alpn?: string[];
  }

  interface TlsSession {
    certificate: string;
    problem: { code: string; message: string } | null;
    has_other_name: boolean;
    protocol: string;
    cipher: string;
    alpn: string | null;
  }
}
