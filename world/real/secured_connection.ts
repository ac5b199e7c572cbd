/**
 * Server-side TLS connections, based on `node:tls`.
 *
 * `Deno.listenTls` is unsuitable: its connections stay open after `close()` until the peer has
 * completed the handshake and read everything, and they cannot disable Nagle's algorithm. A
 * `node:net` server is also unsuitable: it silently stops accepting once the process has run out of
 * file descriptors (Deno 2.9).
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import {
  type Connection,
  isHttpRequest,
  isTlsHello,
  NetworkError,
  type PeerCertificate,
} from "../network.ts";
import {
  avoidOutputCopy,
  CiphertextStream,
  freeChunk,
  READ_BYTES_MIN,
} from "./ciphertext_stream.ts";
import type { HandshakeQueue } from "./handshake_queue.ts";
import { SocketConnection } from "./socket_connection.ts";
import { type ClientAuthorities, refusalIn } from "./client_certificates.ts";

/** Timeout for the TLS handshake, in milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** Maximum unread bytes on a connection before it applies backpressure. */
const UNREAD_BYTES_MAX = 16 * 1024;
/** Number of bytes that `isTlsHello` needs to distinguish a ClientHello from a client frame. */
const HELLO_BYTES_MIN = 6;
/** Size of a TLS record header: type, version, and the length in the last two bytes. */
const RECORD_HEADER_BYTES = 5;
/**
 * A fatal `unexpected_message` alert. It signals to a plaintext peer that this port requires TLS
 * (`isTlsAlert`).
 */
const ALERT = Uint8Array.of(21, 3, 3, 0, 2, 2, 10);
/** The human-readable equivalent for browsers, which try http:// first. */
const USE_HTTPS = "This port requires TLS: use https://\n";
const HTTP_REJECTION = new TextEncoder().encode(
  "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n" +
    `Content-Length: ${USE_HTTPS.length}\r\n\r\n${USE_HTTPS}`,
);

/** A process's certificate and private key, in PEM format. */
export interface TlsIdentity {
  /** The leaf certificate, followed by any intermediate certificates. */
  certificate: string;
  /** The certificate's private key. */
  key: string;
}

/**
 * Creates the context for all {@link SecuredConnection}s.
 *
 * @throws if the certificate or key is invalid, or if they do not match.
 */
export function secureContextOf(
  { certificate: cert, key }: TlsIdentity,
  clientAuthorities?: readonly string[],
): SecureContext {
  // Validate the certificate and key here. createSecureContext() accepts anything, and only clients
  // would get errors.
  Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key }).close();
  return createSecureContext({ cert, key, ca: clientAuthorities && [...clientAuthorities] });
}

/** Options of {@link SecuredConnection}. */
export interface SecuredOptions {
  secureContext: SecureContext;
  /** If present, the client is asked for a certificate. The context must have the same CAs. */
  clients?: ClientAuthorities;
  queue: HandshakeQueue;
  /** The buffer for large reads, which all connections of a listener share. */
  sharedBuffer: Uint8Array;
  /** Called when the handshake has succeeded or failed, and again when the connection is closed. */
  onSettled?: () => void;
  handshakeTimeoutMs?: number;
}

/**
 * An accepted TLS connection. The handshake starts automatically, and reads and writes wait for it.
 */
export class SecuredConnection implements Connection {
  readonly remote: string;
  certificate: PeerCertificate | null = null;
  readonly #transport: Connection;
  readonly #handshake: Promise<SocketConnection | null>;
  readonly #queue: HandshakeQueue;
  #tls: TLSSocket | null = null;
  #isSecure = false;
  #socket: SocketConnection | null = null;

  constructor(transport: Connection, options: SecuredOptions) {
    this.remote = transport.remote;
    this.#transport = transport;
    this.#queue = options.queue;
    this.#handshake = this.#performHandshake(options);
    this.#handshake.catch(() => {}); // read() and write() report it
  }

  async read(into: Uint8Array): Promise<number | null> {
    const socket = this.#socket ?? await this.#handshake;
    return socket === null ? null : await socket.read(into);
  }

  async write(bytes: Uint8Array): Promise<void> {
    const socket = this.#socket ?? await this.#handshake;
    if (socket !== null) return await socket.write(bytes);
    throw new NetworkError("Other", `Connection with ${this.remote} failed: it is closed.`);
  }

  /** Sends TLS's `close_notify`, and then ends the outgoing direction of the transport. */
  closeWrite(): void {
    if (this.#isSecure) this.#tls!.end();
  }

  close(): void {
    this.#queue.leave(this);
    if (this.#isSecure) this.#socket!.close();
    else if (this.#tls !== null) this.#tls.destroy();
    else this.#transport.close();
  }

  /**
   * Resolves once TLS has processed the ClientHello, or with `null` if the connection was closed
   * before that.
   */
  async #performHandshake(options: SecuredOptions): Promise<SocketConnection | null> {
    const { onSettled, handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS } = options;
    const timer = setTimeout(() => this.close(), handshakeTimeoutMs);
    const settle = () => {
      clearTimeout(timer);
      onSettled?.();
    };
    try {
      // Start TLS only after the ClientHello has arrived, so that an idle client is cheap.
      const hello = await readHello(this.#transport);
      const isDone = hello !== null && await this.#queue.run(this, async () => {
        const responded = this.#begin(hello, options);
        this.#tls!.once("secure", () => {
          this.#isSecure = true;
          this.certificate = options.clients?.verdictOn(this.#tls!) ?? null;
          settle();
        });
        this.#tls!.once("close", settle);
        await responded;
      });
      if (!isDone) settle();
      return this.#socket;
    } catch (error) {
      settle();
      this.#transport.close();
      throw error;
    }
  }

  /**
   * Resolves after the expensive part of the handshake: when the server's response is written, or
   * on failure.
   */
  #begin(
    hello: Uint8Array,
    { clients, secureContext, sharedBuffer }: SecuredOptions,
  ): Promise<void> {
    return new Promise((resolve) => {
      const stream: Duplex = new CiphertextStream(this.#transport, {
        hello,
        sharedBuffer,
        tls: {
          awaitDemand: () => awaitDemand(tls),
          wantedBytes: () => this.#socket!.wantedBytes,
          onWrite: () => {
            if (!this.#isSecure && clients?.mayAnswer(tls) === false) this.#transport.close();
            resolve();
          },
          onFailed: (error) => tls.destroy(error),
        },
      });
      const tls: TLSSocket = new TLSSocket(stream as Socket, {
        isServer: true,
        secureContext,
        requestCert: clients !== undefined,
        rejectUnauthorized: false,
      });
      // Without a `tls.Server`, only this event reports an invalid record. TLS would buffer all
      // later input.
      tls.once("_tlsError", (error: Error) => tls.destroy(error));
      tls.once("error", (error: Error) => {
        if (clients !== undefined && !this.#isSecure) this.certificate = refusalIn(error);
      });
      avoidOutputCopy(tls);
      this.#tls = tls;
      const options = { remote: this.remote, unreadBytesMax: UNREAD_BYTES_MAX, freeChunk };
      this.#socket = new SocketConnection(tls, options);
      tls.once("close", () => resolve());
    });
  }
}

/**
 * Waits until the TLS socket is no longer paused, and returns false if its input has ended. Call it
 * before passing it more ciphertext. While paused, or after the peer's `close_notify`, the socket
 * would buffer that input without limit.
 */
async function awaitDemand(socket: Socket): Promise<boolean> {
  if (socket.isPaused()) await new Promise((resolve) => socket.once("resume", resolve));
  return !socket.readableEnded;
}

/**
 * Reads the ClientHello, or returns `null` if the client disconnects. It waits for the complete
 * record. Otherwise a client that sends a partial one would occupy the handshake queue and delay
 * all other handshakes.
 *
 * @throws {NetworkError} if it is not TLS.
 */
async function readHello(connection: Connection): Promise<Uint8Array | null> {
  let buffer = Buffer.allocUnsafeSlow(READ_BYTES_MIN);
  let filled = 0;
  for (let neededBytes = HELLO_BYTES_MIN; filled < neededBytes;) {
    const count = await connection.read(buffer.subarray(filled));
    if (count === null) return null;
    filled += count;
    if (filled < HELLO_BYTES_MIN) continue;
    if (!isTlsHello(buffer)) return await rejectPlaintext(connection, buffer);
    neededBytes = RECORD_HEADER_BYTES + buffer.readUInt16BE(RECORD_HEADER_BYTES - 2);
    // Grow the buffer only as bytes arrive, regardless of the declared length.
    if (filled === buffer.length) buffer = Buffer.concat([buffer], 2 * filled);
  }
  return buffer.subarray(0, filled);
}

/**
 * Responds directly, because TLS would interpret the frame as a large record and wait for the
 * remainder.
 */
async function rejectPlaintext(connection: Connection, first: Uint8Array): Promise<never> {
  const isHttp = isHttpRequest(first);
  await connection.write(isHttp ? HTTP_REJECTION : ALERT);
  if (isHttp) {
    // Discard the rest of the request, because a close with unread data resets the connection. The
    // handshake timeout bounds the wait.
    connection.closeWrite?.();
    while (await connection.read(first).catch(() => null) !== null);
  }
  const reason = "the peer does not use TLS";
  throw new NetworkError("NoTls", `Connection with ${connection.remote} failed: ${reason}.`);
}
