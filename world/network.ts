/**
 * The injectable network: byte streams between addresses.
 *
 * @module
 */

/** A TCP address. */
export interface Address {
  host: string;
  /** For a listener, 0 selects an ephemeral port. */
  port: number;
}

/** The target of an outgoing connection. */
export interface DialAddress extends Address {
  /** The address of `host` to connect to, without a lookup. TLS still verifies `host`. */
  ip?: string | undefined;
  /** An address of the other IP version, for the case that `ip` doesn't respond soon (RFC 8305). */
  fallbackIp?: string | undefined;
}

/**
 * One established byte stream. It allows one read and one write at a time.
 *
 * @experimental
 */
export interface Connection {
  /** The remote address as `host:port`, for logs. */
  readonly remote: string;
  /** Fills a prefix of `into` and returns its length, or `null` at the end of the stream. */
  read(into: Uint8Array): Promise<number | null>;
  /** Resolves when the kernel has accepted all of `bytes`. Do not modify `bytes` until then. */
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Ends the outgoing direction, so that the peer reads the end of the stream. Reads continue. No
   * write may be pending or follow, and `close` is still required. Accepted connections have it.
   */
  closeWrite?(): void;
  /** Closes both directions immediately, and cancels pending reads and writes. Idempotent. */
  close(): void;
  /** A promise-free interface to the connection. `null` or absent while it is unavailable. */
  readonly direct?: DirectConnection | null;
  /**
   * The client's certificate, if the listener asked for one and got one. It is final when the first
   * read completes.
   */
  readonly certificate?: PeerCertificate | null;
}

/** A certificate whose chain the TLS library has validated, and whose key the peer has. */
export interface VerifiedCertificate {
  readonly problem?: never;
  readonly der: Uint8Array;
  /** Unix time in milliseconds. */
  readonly expiryMs: number;
  /**
   * Whether it has expired since, or a trusted CA was removed. The peer must then connect again.
   */
  isStale(): boolean;
}

/** A verified certificate, or the reason why a certificate is invalid. */
export type PeerCertificate = VerifiedCertificate | {
  readonly problem: string;
  readonly isStale?: never;
};

/**
 * Promise-free alternatives to {@link Connection}'s calls. For small requests, a promise costs more
 * than a syscall.
 */
export interface DirectConnection {
  /**
   * Calls `onReceived` once, asynchronously, with the result that `Connection.read` would have. A
   * connection error is also reported as `null`.
   */
  receive(into: Uint8Array, onReceived: (count: number | null) => void): void;
  /**
   * Reads bytes that have already arrived into `into`, without waiting, and returns their number.
   * Returns 0 if there are none, or while another read is pending. The next `Connection.read`
   * reports the end of the stream or any error.
   */
  receiveNow?(into: Uint8Array): number;
  /**
   * Sends as much as the kernel accepts without blocking, and returns the number of bytes, or 0
   * while a write is pending. Use `Connection.write` to send the remainder and to get any error.
   */
  send(bytes: Uint8Array): number;
  /**
   * A vectored `send`, which wakes the receiver only once. It may write less than the socket buffer
   * could hold.
   */
  sendParts?(parts: readonly Uint8Array[]): number;
}

/**
 * A listening socket.
 *
 * @experimental
 */
export interface Listener {
  /** The bound address, with the actual port. */
  readonly address: Address;
  /** The next connection, or `null` when the listener is closed. */
  accept(): Promise<Connection | null>;
  close(): void;
}

/**
 * The only interface to other processes. Implementations: `SimNetwork`, and `RealNetwork`, which
 * adds TLS on top of `NativeNetwork` or `TcpNetwork`.
 *
 * @experimental
 */
export interface Network {
  /** Whether connections are encrypted. Default: false. */
  readonly isEncrypted?: boolean;
  /**
   * @param options `isForClients`: ask for client certificates, if the network has a CA for them.
   * @throws {NetworkError} for example if the port is in use or the address is not available.
   */
  listen(address: Address, options?: { isForClients: boolean }): Promise<Listener>;
  /**
   * @throws {NetworkError} if the connection is refused, the host is unreachable, or `timeoutMs`
   * expires. `Refused` means that all of the host's addresses refused it.
   */
  connect(address: Address, options: ConnectOptions): Promise<Connection>;
  /**
   * Connects to another system with TLS. The network's own TLS settings don't apply. Absent if TLS
   * is unavailable.
   *
   * @throws {NetworkError}
   */
  connectTls?(address: Address, options: OutboundTls & { timeoutMs: number }): Promise<Connection>;
}

/** The TLS settings of one connection. Certificates and keys are in PEM format. */
export interface OutboundTls {
  /** Trusted certificate authorities. If empty, the public CAs are trusted. */
  readonly authorities: readonly string[];
  /** The client certificate. `passphrase` decrypts an encrypted key. */
  readonly identity: { certificate: string; key: string; passphrase: string } | null;
  /** Whether the peer's certificate must list the host. Its chain is always verified. */
  readonly verifiesHost: boolean;
}

/** Options of {@link Network.connect}. */
export interface ConnectOptions {
  timeoutMs: number;
  /**
   * Skips TLS, for a port probe or a plaintext connection to another system. Do not send data to a
   * node this way.
   */
  isPlain?: boolean;
}

/** A failed listen or connect. `code` is machine-readable. */
export class NetworkError extends Error {
  override readonly name = "NetworkError";
  constructor(
    readonly code:
      | "AddressInUse"
      | "AddressNotAvailable"
      | "Refused"
      | "Timeout"
      | "NoTls"
      | "PeerCertificate"
      | "OwnCertificate"
      | "Other",
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The code and the reason of a {@link NetworkError}, by system error. */
const SYSTEM_ERRORS: Readonly<Record<string, readonly [NetworkError["code"], string]>> = {
  EADDRINUSE: ["AddressInUse", "the port is in use by another process"],
  EADDRNOTAVAIL: ["AddressNotAvailable", "the address is not available on this host"],
  ECONNREFUSED: ["Refused", "connection refused"],
  ENOTFOUND: ["AddressNotAvailable", "unknown host"],
  ETIMEDOUT: ["Timeout", "timed out"],
};

/**
 * Creates the error for a failed `action`. `code` is the name of the system error, such as
 * `ECONNREFUSED`. A known `code` has a fixed text. For any other, the message uses `reason`.
 */
export function networkErrorOf(
  action: string,
  { code = "", reason = code }: { code?: string | undefined; reason?: string },
  options?: ErrorOptions,
): NetworkError {
  const [kind, text] = SYSTEM_ERRORS[code] ?? ["Other", reason];
  return new NetworkError(kind, `${action}: ${text}${/[.?]$/.test(text) ? "" : "."}`, options);
}

/**
 * Whether `bytes` start with a TLS alert record of any version (RFC 8446, §5.1 and §6). A TLS
 * endpoint sends one to a plaintext peer. It can't be confused with a message of Walrus's own
 * protocols, in which a length is followed by letters or the message kind.
 */
export function isTlsAlert(bytes: Uint8Array): boolean {
  return bytes[0] === TLS_ALERT && bytes[1] === TLS_MAJOR_VERSION &&
    bytes[TLS_RECORD_HEAD_BYTES - 1] === TLS_ALERT_BYTES;
}

/**
 * Whether `bytes` start with a TLS ClientHello record (§5.1 and §4). No client frame starts like
 * this, because its length is followed by letters.
 */
export function isTlsHello(bytes: Uint8Array): boolean {
  return bytes[0] === TLS_HANDSHAKE && bytes[1] === TLS_MAJOR_VERSION &&
    bytes[TLS_RECORD_HEAD_BYTES] === TLS_CLIENT_HELLO;
}

/**
 * Whether `bytes` start with any HTTP method, including HTTP/2's `PRI`. No valid length-prefixed
 * request starts like that: read as a length, those four bytes would exceed the maximum request
 * size.
 */
export function isHttpRequest(bytes: Uint8Array): boolean {
  return HTTP_METHOD.test(String.fromCharCode(...bytes.subarray(0, HTTP_METHOD_BYTES)));
}

const HTTP_METHOD = /^[A-Z]{3}[A-Z ]$/;
const HTTP_METHOD_BYTES = 4;
const TLS_ALERT = 21;
const TLS_HANDSHAKE = 22;
const TLS_MAJOR_VERSION = 3;
const TLS_RECORD_HEAD_BYTES = 5;
const TLS_CLIENT_HELLO = 1;
const TLS_ALERT_BYTES = 2;

/** Whether `host` is a loopback address. */
export function isLoopback(host: string): boolean {
  return /^(127\.[\d.]+|::1|localhost)$/.test(host);
}

/** Formats an address as `HOST:PORT`, with brackets around an IPv6 host. */
export function formatAddress(address: Address): string {
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `${host}:${address.port}`;
}

/** Parses `HOST:PORT` or `[IPV6]:PORT`. Returns `undefined` for anything else. */
export function parseAddress(text: string): Address | undefined {
  const match = /^(?:\[([0-9a-fA-F:.%]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text);
  if (!match) return undefined;
  const port = Number(match[3]);
  if (port < 1 || port > 65535) return undefined;
  return { host: (match[1] ?? match[2])!, port };
}
