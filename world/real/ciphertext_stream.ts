/**
 * The stream between a TCP connection and `node:tls`.
 *
 * @module
 */

import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Connection } from "../network.ts";

/**
 * Size of the buffer in which a connection waits for data. It is small because most connections are
 * idle.
 */
export const READ_BYTES_MIN: number = 2 * 1024;
/** Size of the reads that follow a full one. */
export const READ_BYTES_MAX: number = 64 * 1024;
/** Maximum number of bytes that a connection decrypts before other connections get a turn. */
const BURST_READ_BYTES_MAX = 1024 * 1024;
/**
 * Maximum number of writes that bypass the connection's limit per turn. TLS writes up to 48 KiB at
 * a time.
 */
const BURST_WRITES_MAX = 32;
/**
 * Minimum size of a chunk that is part of a bulk transfer, in bytes. It is the size of a full TLS
 * record.
 */
const LARGE_CHUNK_BYTES_MIN = 16 * 1024;
/** The version of Deno whose internals {@link avoidOutputCopy} was checked against. */
export const DENO_CHECKED = "2.9.11";

/** The TLS socket above a {@link CiphertextStream}. */
export interface TlsLayer {
  /**
   * Resolves to true when TLS may receive more, or to false if the peer has ended the TLS stream.
   */
  awaitDemand(): Promise<boolean>;
  /** Returns the free space in the buffer of the pending plaintext read, in bytes. */
  wantedBytes(): number;
  /** Called before each write. It may close the connection. */
  onWrite(): void;
  onFailed(error: Error): void;
}

/** Carries the TLS records of one connection, and closes the connection when it is destroyed. */
export class CiphertextStream extends Duplex {
  readonly #connection: Connection;
  readonly #tls: TlsLayer;
  /**
   * ⛔ Other connections use this buffer too, so its content is valid only until the next `await`.
   */
  readonly #sharedBuffer: Uint8Array;
  #hello: Uint8Array | null;
  #burstWritesLeft = 0;

  /** @param options `hello` holds the bytes that were already read. */
  constructor(
    connection: Connection,
    { hello, sharedBuffer, tls }: { hello: Uint8Array; sharedBuffer: Uint8Array; tls: TlsLayer },
  ) {
    super();
    this.#connection = connection;
    this.#hello = hello;
    this.#sharedBuffer = sharedBuffer;
    this.#tls = tls;
  }

  /** The stream calls this only once, because nothing is pushed before the end. */
  override _read(): void {
    this.#receiveAll().then(() => this.push(null), this.#tls.onFailed);
  }

  async #receiveAll(): Promise<void> {
    await this.#tls.awaitDemand();
    this.#decrypt(this.#hello!);
    this.#hello = null;
    const small = new Uint8Array(READ_BYTES_MIN);
    let buffer = small;
    while (await this.#tls.awaitDemand()) {
      const count = await this.#connection.read(buffer);
      if (count === null) return;
      this.#decrypt(buffer.subarray(0, count));
      if (count < buffer.length) {
        freeChunk(buffer);
        buffer = small;
      } else if (this.#connection.direct?.receiveNow !== undefined) this.#receiveBurst();
      else if (buffer === small) buffer = new Uint8Array(READ_BYTES_MAX);
    }
  }

  /**
   * Decrypts what has already arrived. It counts ciphertext, because records may contain almost no
   * plaintext.
   */
  #receiveBurst(): void {
    let leftBytes = Math.min(this.#tls.wantedBytes(), BURST_READ_BYTES_MAX);
    for (; leftBytes > 0; leftBytes -= this.#sharedBuffer.length) {
      const count = this.#connection.direct!.receiveNow!(this.#sharedBuffer);
      if (count === 0) return;
      this.#decrypt(this.#sharedBuffer.subarray(0, count));
    }
  }

  /**
   * Passes received bytes to the TLS socket. ⛔ It emits `data` directly, because TLS then copies
   * the bytes at once, even while it is paused. `push()` could queue them instead, and the next
   * read into the same buffer would overwrite them.
   */
  #decrypt(bytes: Uint8Array): void {
    if (!this.destroyed) this.emit("data", bytes);
  }

  override _write(bytes: Uint8Array, _encoding: string, done: (error?: Error) => void): void {
    this.#tls.onWrite();
    const onSent = () => {
      freeChunk(bytes);
      done();
    };
    const sent = this.#sendInBurst(bytes);
    if (sent === bytes.length) onSent();
    else this.#connection.write(bytes.subarray(sent)).then(onSent, done);
  }

  /**
   * Speeds up large responses, which `Connection.write` would spread over many event loop turns.
   * After a large chunk, the next {@link BURST_WRITES_MAX} chunks (a *burst*) go directly to the
   * socket. Returns the number of bytes sent, which is 0 outside a burst.
   */
  #sendInBurst(bytes: Uint8Array): number {
    if (this.#burstWritesLeft > 0) {
      this.#burstWritesLeft--;
      return this.#connection.direct?.send(bytes) ?? 0;
    }
    if (bytes.length >= LARGE_CHUNK_BYTES_MIN) this.#burstWritesLeft = BURST_WRITES_MAX;
    return 0;
  }

  override _final(done: () => void): void {
    this.#connection.closeWrite?.();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#connection.close();
    done(error);
  }
}

/**
 * Frees a large chunk's memory at once, unless the chunk is only a part of its `ArrayBuffer`. TLS
 * allocates a buffer for every chunk. Left to the garbage collector, these buffers cause full
 * collections and CPU cache misses.
 */
export function freeChunk(chunk: Uint8Array): void {
  if (chunk.length < LARGE_CHUNK_BYTES_MIN || chunk.length !== chunk.buffer.byteLength) return;
  (chunk.buffer as ArrayBuffer).transfer(0);
}

/**
 * Keeps Deno from copying each encrypted chunk, so that {@link freeChunk} frees the original. Deno
 * calls `new Uint8Array(handle.drainEncOut())`, which copies a typed array but only wraps an
 * `ArrayBuffer`. So this patches `drainEncOut` to return the latter. That is a private API, so it
 * is patched only in the Deno version that we have checked.
 */
export function avoidOutputCopy(socket: TLSSocket): void {
  if (Deno.version.deno !== DENO_CHECKED) return;
  const handle = (socket as TLSSocket & { _handle: { drainEncOut(): unknown } })._handle;
  const drain = handle.drainEncOut.bind(handle);
  handle.drainEncOut = () => (drain() as Uint8Array).buffer;
}
