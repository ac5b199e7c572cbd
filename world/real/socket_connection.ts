/**
 * Connections over `node:net` and `node:tls` sockets, which work in both Deno and Node.js.
 *
 * @module
 */

import { connect, isIP, type OnReadOpts, type Socket, type TcpNetConnectOpts } from "node:net";
import { checkServerIdentity, connect as connectTls } from "node:tls";
import {
  type Connection,
  type DialAddress,
  formatAddress,
  NetworkError,
  networkErrorOf,
} from "../network.ts";
import { pinErrorOf, tolerateMalformedChains } from "./server_certificates.ts";
import { clearTimeout, setImmediate, setTimeout } from "./timers.ts";

const READ_BYTES = 64 * 1024;
/**
 * Idle time before TCP keepalive probes start, in milliseconds. Load balancers and firewalls drop
 * connections that are idle for a few minutes, and a host that loses power never closes its
 * connections.
 */
export const KEEP_ALIVE_MS = 60_000;
/** Maximum time for a closed connection to flush its remaining bytes, in milliseconds. */
const CLOSE_TIMEOUT_MS = 1_000;

/**
 * Possible causes are a node without TLS, a node at its connection limit, or a proxy without a
 * backend.
 */
export const CLOSED_EARLY =
  "the peer closed the connection during the TLS handshake. Is a node with TLS running there?";

/** The peer has responded with something other than a TLS record. */
export const NO_TLS = "the peer does not use TLS";

/** OpenSSL's error codes for a certificate from an unknown authority. */
const UNTRUSTED_CERT_CODES: ReadonlySet<string> = new Set([
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);

/** The TLS settings of an outgoing connection. */
export interface TlsOptions {
  /** Trusted CA certificates in PEM format. If empty, the public CAs are trusted. */
  authorities: readonly string[];
  /** The client certificate and its unencrypted key, in PEM format. */
  identity?: { cert: string; key: string };
  /** The only certificates that `node:tls` accepts on Deno. Default: `authorities`. */
  pins?: readonly string[];
  /** Default: true. */
  verifiesHost?: boolean;
}

/** Options of {@link connectSocket}. */
export interface SocketOptions {
  /** Timeout for connecting, including the TLS handshake, in milliseconds. */
  timeoutMs: number;
  /** Maximum unread bytes before the connection applies backpressure. */
  unreadBytesMax: number;
  /** `null` disables TLS. */
  tls: TlsOptions | null;
}

/**
 * Opens a TCP connection through `node:net`, with `node:tls` on top if `options.tls` is set. ⛔ On
 * Deno, `node:tls` doesn't validate certificate chains reliably. The server's certificate must
 * therefore be identical to one in `tls.pins`. `TlsDialer` handles all other servers.
 *
 * @throws {NetworkError} on any failure, including an untrusted certificate or a host name
 * mismatch.
 */
export function connectSocket(address: DialAddress, options: SocketOptions): Promise<Connection> {
  const { timeoutMs, unreadBytesMax, tls } = options;
  const action = `Can't connect to ${formatAddress(address)}`;
  return new Promise((resolve, reject) => {
    const keepAlive = { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    // In Cloudflare Workers, a socket with `onread` stops after its first read.
    const areChunksLent = tls === null && globalThis.navigator?.userAgent !== "Cloudflare-Workers";
    const tcp: Socket = connect({
      ...targetOf(address),
      port: address.port,
      noDelay: true,
      ...keepAlive,
      ...areChunksLent && { onread: readsIntoOneBuffer(() => tcp) },
    });
    let socket = tcp;
    const timer = setTimeout(() => {
      tcp.destroy();
      socket.destroy();
      reject(new NetworkError("Timeout", `${action}: timed out after ${timeoutMs} ms.`));
    }, timeoutMs);
    const fail = (error: Error) => {
      clearTimeout(timer);
      tcp.destroy();
      reject(socketErrorOf(error, action));
    };
    const succeed = () => {
      clearTimeout(timer);
      const remote = formatAddress(address);
      resolve(new SocketConnection(socket, { remote, unreadBytesMax, tcp, areChunksLent }));
    };
    tcp.on("error", fail).once("connect", () => {
      if (tls === null) return succeed();
      // TLS starts only now. Node.js 20 crashes if it tries a second address below a TLS socket.
      try {
        socket = securedSocket(tcp, address.host, tls);
      } catch (error) {
        return fail(error as Error);
      }
      socket.on("error", fail).once("secureConnect", succeed);
      socket.once("close", () => fail(new Error(CLOSED_EARLY)));
    });
  });
}

/**
 * Makes a socket read into one buffer, and emit views of it. By default, each read allocates 64
 * KiB, which a bulk consumer must then collect.
 */
function readsIntoOneBuffer(socket: () => Socket): OnReadOpts {
  const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
  const callback = (count: number) => {
    socket().emit("data", buffer.subarray(0, count));
    return true;
  };
  return { buffer, callback };
}

/** With two addresses, the runtime's Happy Eyeballs chooses between them. */
function targetOf({ fallbackIp, host, ip }: DialAddress): Omit<TcpNetConnectOpts, "port"> {
  if (ip === undefined || fallbackIp === undefined) return { host: ip ?? host };
  const addresses = [ip, fallbackIp].map((address) => ({ address, family: isIP(address) }));
  return {
    host,
    autoSelectFamily: true,
    lookup: (_host, _options, done) => setImmediate(done, null, addresses),
  };
}

function securedSocket(tcp: Socket, host: string, tls: TlsOptions): Socket {
  const { authorities, identity, pins = authorities, verifiesHost = true } = tls;
  const socket = connectTls({
    ...identity,
    socket: tcp,
    host,
    ...(isIP(host) === 0 && { servername: host }),
    ...(authorities.length > 0 && { ca: [...authorities] }),
    rejectUnauthorized: true,
    checkServerIdentity(name, peer) {
      const pinError = "Deno" in globalThis ? pinErrorOf(peer, pins) : undefined;
      return pinError ?? (verifiesHost ? checkServerIdentity(name, peer) : undefined);
    },
  });
  tolerateMalformedChains(socket);
  return socket;
}

/** {@link Connection} over a connected socket. A TLS socket may still be in its handshake. */
export class SocketConnection implements Connection {
  readonly remote: string;
  readonly #socket: Socket;
  /** The underlying TCP socket of a TLS connection. */
  readonly #tcp: Socket | null;
  readonly #unreadBytesMax: number;
  readonly #freeChunk: ((chunk: Uint8Array) => void) | undefined;
  #chunks: Uint8Array[] = [];
  /** Index of the first unread byte in the first chunk. */
  #chunkAt = 0;
  /**
   * The buffer of the pending read. Chunks are copied to it as they arrive, so they don't count as
   * unread.
   */
  #into: Uint8Array | null = null;
  #filledBytes = 0;
  #unreadBytes = 0;
  #failure: Error | null = null;
  #isEnded = false;
  #closeTimer: ReturnType<typeof setTimeout> | undefined;
  #wakeReader: (() => void) | null = null;

  /**
   * @param options `tcp` is the underlying TCP socket of a TLS socket. `freeChunk` gets each chunk
   * once it is read. With `areChunksLent`, a chunk is valid only during its event.
   */
  constructor(
    socket: Socket,
    options: {
      remote: string;
      unreadBytesMax: number;
      tcp?: Socket;
      areChunksLent?: boolean;
      freeChunk?: (chunk: Uint8Array) => void;
    },
  ) {
    const { remote, tcp = null } = options;
    this.remote = remote;
    this.#socket = socket;
    this.#tcp = tcp === socket ? null : tcp;
    this.#unreadBytesMax = options.unreadBytesMax;
    this.#freeChunk = options.freeChunk;
    socket.on("data", (chunk: Uint8Array) => {
      this.#chunks.push(chunk);
      this.#unreadBytes += chunk.length;
      this.#fill();
      if (options.areChunksLent && this.#chunks.length > 0) {
        this.#chunks.push(Buffer.from(this.#chunks.pop()!));
      }
      if (this.#unreadBytes > this.#unreadBytesMax) this.#pause();
      this.#wake();
    });
    socket.on("error", (error) => {
      this.#failure = socketErrorOf(error, `Connection with ${remote} failed`);
      this.#wake();
    });
    for (const event of ["end", "close"]) {
      socket.on(event, () => {
        this.#isEnded = true;
        this.#wake();
      });
    }
  }

  /** Free space in the buffer of the pending read, in bytes. 0 if no read is pending. */
  get wantedBytes(): number {
    return this.#into === null ? 0 : this.#into.length - this.#filledBytes;
  }

  async read(into: Uint8Array): Promise<number | null> {
    this.#into = into;
    this.#filledBytes = 0;
    try {
      this.#fill();
      while (this.#filledBytes === 0 && this.#unreadBytes === 0) {
        if (this.#failure !== null) throw this.#failure;
        if (this.#isEnded) return null;
        await new Promise<void>((resolve) => this.#wakeReader = resolve);
      }
    } finally {
      this.#into = null;
    }
    if (this.#unreadBytes === 0 && this.#socket.isPaused()) this.#resume();
    return this.#filledBytes;
  }

  /** Moves unread bytes to the buffer of the pending read. */
  #fill(): void {
    while (this.#chunks.length > 0 && this.wantedBytes > 0) {
      const chunk = this.#chunks[0]!;
      const at = this.#chunkAt;
      const count = Math.min(chunk.length - at, this.wantedBytes);
      const part = count === chunk.length ? chunk : chunk.subarray(at, at + count);
      this.#into!.set(part, this.#filledBytes);
      this.#filledBytes += count;
      this.#unreadBytes -= count;
      this.#chunkAt += count;
      if (this.#chunkAt < chunk.length) return;
      this.#chunkAt = 0;
      this.#chunks.shift();
      this.#freeChunk?.(chunk);
    }
  }

  write(bytes: Uint8Array): Promise<void> {
    // Deno's TLS socket never calls back after an empty write (2.9), and `node:http` ends each
    // response with one.
    if (bytes.length === 0) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => {
        if (error) reject(socketErrorOf(error, `Connection with ${this.remote} failed`));
        else resolve();
      });
    });
  }

  close(): void {
    this.#isEnded = true;
    this.#wake();
    if (this.#socket.destroyed || this.#closeTimer !== undefined) return;
    this.#closeTimer = setTimeout(() => this.#socket.destroy(), CLOSE_TIMEOUT_MS);
    this.#socket.once("close", () => clearTimeout(this.#closeTimer));
    this.#socket.destroySoon();
  }

  /**
   * Deno's TLS socket keeps buffering input while it is paused, so the underlying TCP socket must
   * stop too.
   */
  #pause(): void {
    this.#socket.pause();
    if (this.#tcp !== null) handleOf(this.#tcp)?.readStop();
  }

  #resume(): void {
    if (this.#tcp !== null) handleOf(this.#tcp)?.readStart();
    this.#socket.resume();
  }

  #wake(): void {
    this.#wakeReader?.();
    this.#wakeReader = null;
  }
}

/**
 * Returns the low-level handle. TLS reads through it directly, so `pause()` on the underlying TCP
 * socket has no effect.
 */
function handleOf(socket: Socket): { readStop(): void; readStart(): void } | null {
  return (socket as Socket & { _handle: ReturnType<typeof handleOf> })._handle;
}

/** Converts a socket error to a `NetworkError`. */
function socketErrorOf(error: NodeJS.ErrnoException, action: string): NetworkError {
  if (error instanceof NetworkError) return error; // from the underlying connection
  // A host name with several addresses yields one error per address.
  const all: NodeJS.ErrnoException[] = error instanceof AggregateError ? error.errors : [];
  const worst = all.find(({ code }) => code !== "ECONNREFUSED") ?? error;
  return networkErrorOf(action, { code: worst.code, reason: reasonOf(worst) }, { cause: error });
}

function reasonOf({ code = "", message }: NodeJS.ErrnoException): string {
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return NO_TLS;
  if (UNTRUSTED_CERT_CODES.has(code)) {
    // Deno reports the same code for both cases.
    return `the peer's certificate has expired or is not signed by a trusted CA (${code})`;
  }
  if (message.includes("before secure TLS connection")) return CLOSED_EARLY;
  return message || code || "unknown reason";
}
