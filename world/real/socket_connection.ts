/**
 * Byte streams over sockets of `node:net` and `node:tls`, which exist in Deno and in Node.
 *
 * @module
 */

import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Address, type Connection, formatAddress, NetworkError } from "../network.ts";

/**
 * After this time without a byte, the system probes whether the other side still exists; milliseconds. Load balancers and
 * firewalls drop a connection that is idle for a few minutes, and a machine that loses power never closes its connections.
 */
export const KEEP_ALIVE_MS = 60_000;
/** How long a closed connection may take to send its remaining bytes, milliseconds. */
const CLOSE_TIMEOUT_MS = 1_000;

/** The cause may be a node without TLS, a node that has too many connections, or a proxy without a node behind it. */
const CLOSED_EARLY =
  "the other side closed the connection during the TLS handshake. Is a node with TLS running there?";

/** What OpenSSL calls a certificate whose authority it doesn't know. */
const UNTRUSTED: ReadonlySet<string> = new Set([
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);

/** How to connect. */
export interface SocketOptions {
  /** Limit for connecting, including the TLS handshake, milliseconds. */
  timeoutMs: number;
  /** How many bytes may be received but not read, before we stop receiving. */
  unreadBytesMax: number;
  /** With TLS: the trusted authorities in PEM. If empty, the runtime's public ones. `null`: no TLS. */
  authorities: readonly string[] | null;
}

/** @throws {NetworkError} also if the server's certificate is not trusted, or is for another host. */
export function connectSocket(address: Address, options: SocketOptions): Promise<Connection> {
  const { timeoutMs, unreadBytesMax, authorities } = options;
  const action = `Can't connect to ${formatAddress(address)}`;
  return new Promise((resolve, reject) => {
    const keepAlive = { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const below = connect({ ...address, noDelay: true, ...keepAlive });
    const socket = authorities === null ? below : securedSocket(below, address.host, authorities);
    const timer = setTimeout(() => {
      below.destroy();
      socket.destroy();
      reject(new NetworkError("Timeout", `${action}: no answer within ${timeoutMs} ms.`));
    }, timeoutMs);
    const fail = (error: Error) => {
      clearTimeout(timer);
      below.destroy();
      reject(networkErrorOf(error, action));
    };
    for (const one of new Set([below, socket])) one.on("error", fail);
    socket.once("close", () => fail(new Error(CLOSED_EARLY)));
    socket.once(socket === below ? "connect" : "secureConnect", () => {
      clearTimeout(timer);
      const remote = formatAddress(address);
      resolve(new SocketConnection(socket, { remote, unreadBytesMax, below }));
    });
  });
}

function securedSocket(below: Socket, host: string, authorities: readonly string[]): Socket {
  return connectTls({
    socket: below,
    host,
    ...(isIP(host) === 0 && { servername: host }),
    ...(authorities.length > 0 && { ca: [...authorities] }),
  });
}

/** {@link Connection} over a connected socket. A TLS socket may still be in its handshake. */
export class SocketConnection implements Connection {
  readonly remote: string;
  readonly #socket: Socket;
  /** With TLS: the TCP socket below. */
  readonly #below: Socket | null;
  readonly #unreadBytesMax: number;
  #chunks: Uint8Array[] = [];
  #unreadBytes = 0;
  #failure: Error | null = null;
  #isEnded = false;
  #wakeReader: (() => void) | null = null;

  /** @param options `below`: the TCP socket below a TLS socket. */
  constructor(
    socket: Socket,
    options: { remote: string; unreadBytesMax: number; below?: Socket },
  ) {
    const { remote, below = null } = options;
    this.remote = remote;
    this.#socket = socket;
    this.#below = below === socket ? null : below;
    this.#unreadBytesMax = options.unreadBytesMax;
    socket.on("data", (chunk: Uint8Array) => {
      this.#chunks.push(chunk);
      this.#unreadBytes += chunk.length;
      if (this.#unreadBytes > this.#unreadBytesMax) this.#pause();
      this.#wake();
    });
    socket.on("error", (error) => {
      this.#failure = networkErrorOf(error, `Connection with ${remote} broke`);
      this.#wake();
    });
    for (const event of ["end", "close"]) {
      socket.on(event, () => {
        this.#isEnded = true;
        this.#wake();
      });
    }
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#chunks.length === 0) {
      if (this.#failure !== null) throw this.#failure;
      if (this.#isEnded) return null;
      await new Promise<void>((resolve) => this.#wakeReader = resolve);
    }
    const chunk = this.#chunks[0]!;
    const count = Math.min(chunk.length, into.length);
    into.set(count === chunk.length ? chunk : chunk.subarray(0, count));
    if (count === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(count);
    this.#unreadBytes -= count;
    if (this.#unreadBytes === 0 && this.#socket.isPaused()) this.#resume();
    return count;
  }

  write(bytes: Uint8Array): Promise<void> {
    // Deno's TLS socket never calls back after an empty write (2.9). `node:http` ends each response with one.
    if (bytes.length === 0) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => {
        if (error) reject(networkErrorOf(error, `Connection with ${this.remote} broke`));
        else resolve();
      });
    });
  }

  close(): void {
    this.#isEnded = true;
    this.#wake();
    if (this.#socket.destroyed) return;
    const timer = setTimeout(() => this.#socket.destroy(), CLOSE_TIMEOUT_MS);
    this.#socket.once("close", () => clearTimeout(timer));
    this.#socket.destroySoon();
  }

  /** Deno's TLS socket reads on into memory while it is paused, so the TCP socket below must stop as well. */
  #pause(): void {
    this.#socket.pause();
    if (this.#below !== null) handleOf(this.#below)?.readStop();
  }

  #resume(): void {
    if (this.#below !== null) handleOf(this.#below)?.readStart();
    this.#socket.resume();
  }

  #wake(): void {
    this.#wakeReader?.();
    this.#wakeReader = null;
  }
}

/**
 * The handle can stop reading. `pause()` on a TCP socket below TLS does nothing, since TLS reads through the handle.
 */
function handleOf(socket: Socket): { readStop(): void; readStart(): void } | null {
  return (socket as Socket & { _handle: ReturnType<typeof handleOf> })._handle;
}

/** Converts a socket's error. */
function networkErrorOf(error: NodeJS.ErrnoException, action: string): NetworkError {
  if (error instanceof NetworkError) return error; // from below TLS
  // A name with several addresses has an error for each.
  const all: NodeJS.ErrnoException[] = error instanceof AggregateError ? error.errors : [];
  const [code, reason] = reasonOf(all.find(({ code }) => code !== "ECONNREFUSED") ?? error);
  const end = /[.?]$/.test(reason) ? "" : ".";
  return new NetworkError(code, `${action}: ${reason}${end}`, { cause: error });
}

function reasonOf({ code, message }: NodeJS.ErrnoException): [NetworkError["code"], string] {
  switch (code) {
    case "ECONNREFUSED":
      return ["Refused", "connection refused: nothing listens there"];
    case "ENOTFOUND":
      return ["AddressNotAvailable", "the host name is unknown"];
    case "ERR_SSL_WRONG_VERSION_NUMBER":
      return ["Other", "the other side does not speak TLS"];
  }
  if (UNTRUSTED.has(code ?? "")) {
    // Deno has the same code for both.
    const why = "its certificate has expired, or is not from an authority that is trusted here";
    return ["Other", `${why} (${code})`];
  }
  if (message.includes("before secure TLS connection")) return ["Other", CLOSED_EARLY];
  return ["Other", message || code || "unknown reason"];
}
