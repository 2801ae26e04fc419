// Types for node:crypto (worker/src/node/internal/crypto/) and Web Crypto (worker/src/prelude/js/crypto/).

declare namespace NodeCrypto {
  type HostArgument = ArrayBufferView | string | number | undefined;
  type StreamCallback = (error: unknown, output?: Uint8Array) => void;

  interface HashFunction {
    name: string;
    hostName: string;
    /** For an extendable-output function, the default length. */
    digestBytes: number;
    isExtendable: boolean;
  }

  interface CipherSpec {
    algorithm: string;
    mode: string;
    keyBytes: number;
    ivBytes: number;
    /** The unit in which the mode processes input. */
    blockBytes: number;
    nid: number;
    names: string[];
  }

  interface CipherSettings {
    cipher: CipherSpec;
    key: Uint8Array;
    iv: Uint8Array;
    /** Present only for authenticated modes. */
    tagBytes?: number;
    isDecrypting: boolean;
  }

  /** The curve y^2 = x^3 + ax + b over the field of the prime p. */
  interface Curve {
    kind: string;
    name: string;
    oid: string;
    coordinateBytes: number;
    p: bigint;
    a: bigint;
  }

  /** The group of a DSA or Diffie-Hellman key. Only DSA has `q`. */
  interface Domain {
    p: bigint;
    q?: bigint;
    g: bigint;
    isSafePrime?: boolean;
  }

  interface PssParameters {
    hash: HashFunction;
    mgf1Hash: HashFunction;
    saltBytes: number;
  }

  interface KeyAlgorithm {
    /** The host's name for the kind of key, or "secret", "RSA-PSS", "DSA" or "DH". */
    kind: string;
    domain?: Domain;
    /** The restrictions of an RSA-PSS key. */
    pss?: PssParameters;
    /** Whether an EC key is encoded with its curve's parameters instead of its name. */
    isExplicit?: boolean;
  }

  /** The bytes are in the host's form (host/crypto/pair.rs). For DSA and Diffie-Hellman they are big-endian integers. */
  interface Key extends KeyAlgorithm {
    type: "secret" | "private" | "public";
    bytes: Uint8Array;
    /** The public key that belongs to a private key. */
    publicBytes?: Uint8Array;
  }

  interface SignatureOptions {
    padding?: number;
    saltLength?: number;
    isDer?: boolean;
    context?: Uint8Array;
  }

  interface PemEncryption {
    cipher: string;
    iv: Uint8Array;
  }

  interface PemBlock {
    label: string;
    der: Uint8Array;
    encryption?: PemEncryption;
  }

  interface DerReader {
    readonly nextTag: number | undefined;
    element(expectedTag?: number): { tag: number; contents: Uint8Array; encoded: Uint8Array };
    enter(tag?: number): DerReader;
    optionalField(number: number): DerReader | undefined;
    rest<T>(read: (reader: DerReader) => T): T[];
    integer(): bigint;
    octets(): Uint8Array;
    bits(): Uint8Array;
    oid(): string;
  }

  interface SignedData {
    contents: Uint8Array;
    algorithm: Uint8Array;
    algorithmOid: string;
    algorithmName?: string;
    signature: Uint8Array;
  }

  type GeneralName = { type: string; value: string };
  /** A sequence of sets of attributes. */
  type DistinguishedName = { type: string; value: string }[][];

  interface Certificate {
    raw: Uint8Array;
    signed: SignedData;
    serialNumber: bigint;
    issuer: DistinguishedName;
    subject: DistinguishedName;
    spki: Uint8Array;
    notBefore: Date;
    notAfter: Date;
    isAuthority: boolean;
    maySignCertificates: boolean;
    alternativeNames?: GeneralName[];
    extendedUsages?: string[];
    accessDescriptions?: { method: string; location: GeneralName }[];
    keyIdentifier?: Uint8Array;
    issuerKeyIdentifier?: Uint8Array;
  }
}

declare namespace Prelude {
  /** The contents of a CryptoKey. */
  interface WebCryptoKey {
    type: "secret" | "private" | "public";
    isExtractable: boolean;
    algorithm: { name: string; namedCurve?: string; length?: number };
    usages: number;
    bytes: Uint8Array;
    publicBytes: Uint8Array | undefined;
  }

  interface Host {
    authenticateCipher(handle: unknown, data: Uint8Array): void;
    cipherTag(handle: unknown): Uint8Array;
    copyHash(handle: unknown): unknown;
    cryptography(operation: string, ...args: NodeCrypto.HostArgument[]): ArrayBuffer[] | undefined;
    fillRandom(bytes: Uint8Array): void;
    finishHash(handle: unknown, outputBytes?: number, encoding?: number): ArrayBuffer | string;
    hashOnce(name: string, data: ArrayBufferView | string, outputBytes: number, encoding?: number): ArrayBuffer | string;
    openCipher(algorithm: string, mode: string, key: Uint8Array, iv: Uint8Array, tagBytes: number | undefined, isDecrypting: boolean): unknown;
    openHash(name: string, hmacKey?: Uint8Array): unknown;
    randomUint48(): number;
    randomUuid(): string;
    stepCipher(handle: unknown, data: Uint8Array): Uint8Array | undefined;
    updateHash(handle: unknown, data: ArrayBufferView | string): void;
  }

  /** `announcement` in crates/egress/src/secrets/hmac_keys.rs. The variable is `prefix + placeholder`. */
  interface Secret {
    name: string;
    prefix: string;
    placeholder: string;
    sign: "hmac" | "aws4" | null;
    is_in_bodies: boolean;
  }

  interface Secrets {
    /** Every secret that this heap has had. */
    known: { [placeholder: string]: Secret };
    /** The secrets of this run. */
    announced: Secret[] | undefined;
  }

  interface Features {
    secrets?: Secret[];
  }

  interface Internal {
    // crypto/secrets
    secrets: Secrets | undefined;
    secretRules: () => any;
    /** Returns the environment variables of the HMAC keys. */
    setSecrets: (announced: Secret[] | undefined) => { [name: string]: string };

    // The files that define these tables are not typed.
    algorithms: any;
    bytes: any;
    jwk: any;
    keyPairs: any;
    keys: any;
    secretKeys: any;
    /** The synchronous part of `crypto.subtle.importKey`. */
    importKey(format: string, data: Uint8Array, algorithm: unknown, extractable: unknown, usages: unknown): CryptoKey;
  }
}
