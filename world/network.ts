/**
 * Byte streams between addresses, as an argument.
 *
 * @module
 */

/** Where to listen or to connect to. */
export interface Address {
  host: string;
  /** When listening, 0 lets the system choose a port. */
  port: number;
}

/** One established byte stream. It allows one read and one write at a time. */
export interface Connection {
  /** The other side, for logs: `host:port`. */
  readonly remote: string;
  /** Fills a prefix of `into` and returns its length, or `null` at the end of the stream. */
  read(into: Uint8Array): Promise<number | null>;
  /** Resolves when the system has taken all of `bytes`. Don't change `bytes` before that. */
  write(bytes: Uint8Array): Promise<void>;
  /** Ends both directions at once, with their pending reads and writes. Calling it again does nothing. */
  close(): void;
  /** The same without promises. `null` or missing: this connection has none, at the moment. */
  readonly direct?: DirectConnection | null;
}

/** For short requests a promise costs more than the system call. Such calls take the place of {@link Connection}'s. */
export interface DirectConnection {
  /**
   * Calls `onReceived` once, later, with what `Connection.read` would resolve with. It gets `null` if the connection
   * breaks, too.
   */
  receive(into: Uint8Array, onReceived: (count: number | null) => void): void;
  /**
   * Sends as much as the system takes at once, and returns the number of bytes: 0 while a write is waiting.
   * `Connection.write` sends the rest, and reports what is wrong.
   */
  send(bytes: Uint8Array): number;
  /** The same for several parts, which wakes the other side only once. It may leave some, though there is room. */
  sendParts?(parts: readonly Uint8Array[]): number;
}

/**
 * Writes the MAC of AEGIS-128L (RFC 10032) of `bytes[start, end)` to `mac`, 16 bytes.
 *
 * @param key 16 bytes of the key, and 16 of the nonce.
 */
export type PacketMac = (
  key: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
  mac: Uint8Array,
) => void;

/** A listening socket. */
export interface Listener {
  /** The address it listens on, with the port that the system chose. */
  readonly address: Address;
  /** The next connection, or `null` when the listener is closed. */
  accept(): Promise<Connection | null>;
  close(): void;
}

/**
 * The only access to other processes. Implementations: `SimNetwork`, and `RealNetwork`, which adds TLS to the TCP of
 * `NativeNetwork` or `TcpNetwork`.
 */
export interface Network {
  /** Whether connections are encrypted. Default: false. */
  readonly isEncrypted?: boolean;
  /** `null` or missing: this machine has no fast one. */
  readonly packetMac?: PacketMac | null;
  /** @throws {NetworkError} for example if the port is in use or the address is not available. */
  listen(address: Address): Promise<Listener>;
  /**
   * @throws {NetworkError} if refused, unreachable, or not established within `timeoutMs`. `Refused` means that nothing
   * listens at any of the host's addresses.
   */
  connect(address: Address, options: ConnectOptions): Promise<Connection>;
}

/** How to connect. */
export interface ConnectOptions {
  timeoutMs: number;
  /** Only TCP, also if the network is encrypted: the other machine accepts that without its process. Send nothing on it. */
  isPlain?: boolean;
}

/** A failed listen or connect. `code` is for programs, `message` for people. */
export class NetworkError extends Error {
  override readonly name = "NetworkError";
  constructor(
    readonly code:
      | "AddressInUse"
      | "AddressNotAvailable"
      | "Refused"
      | "Timeout"
      | "NoTls"
      | "Other",
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

const REASONS = {
  AddressInUse: "the port is in use by another process. Stop that process or choose another port",
  AddressNotAvailable: "this machine has no such address",
  Refused: "refused, nothing listens there",
} as const;

/** The error for a reason that the system has for `action`. */
export function networkErrorOf(
  code: keyof typeof REASONS,
  action: string,
  options?: ErrorOptions,
): NetworkError {
  return new NetworkError(code, `${action}: ${REASONS[code]}.`, options);
}

/**
 * Whether `bytes` begin with a TLS alert record of any version (RFC 8446, §5.1 and §6). A TLS endpoint sends one to a
 * peer that does not speak TLS. No frame of Walrus begins like this: after its length come letters or the frame's kind.
 */
export function isTlsAlert(bytes: Uint8Array): boolean {
  return bytes[0] === TLS_ALERT && bytes[1] === TLS_MAJOR_VERSION &&
    bytes[TLS_RECORD_HEAD_BYTES - 1] === TLS_ALERT_BYTES;
}

/**
 * Whether `bytes` begin with a TLS ClientHello record (§5.1 and §4). No client frame begins like this, whatever its
 * length: after the length come letters.
 */
export function isTlsHello(bytes: Uint8Array): boolean {
  return bytes[0] === TLS_HANDSHAKE && bytes[1] === TLS_MAJOR_VERSION &&
    bytes[TLS_RECORD_HEAD_BYTES] === TLS_CLIENT_HELLO;
}

/**
 * Whether `bytes` begin with an HTTP method, also one of the future; `PRI` begins a connection of HTTP/2. As the length of
 * a frame, a method would be longer than any.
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

/** Whether `host` can be reached only from this machine. */
export function isLoopback(host: string): boolean {
  return /^(127\.[\d.]+|::1|localhost)$/.test(host);
}

/** `HOST:PORT` for messages. An IPv6 host gets brackets. */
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
