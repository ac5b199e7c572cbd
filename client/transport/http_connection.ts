/**
 * The client side of a persistent HTTP/1.1 connection (RFC 9112). It works over any `Connection`:
 * TCP, TLS or simulated. Only one request is in flight at a time.
 *
 * @module
 */

import { joinBytes } from "../../world/bytes.ts";
import type { Clock } from "../../world/clock.ts";
import type { Connection } from "../../world/network.ts";
import { ProgressTimeout } from "./progress_timeout.ts";

const HEAD_BYTES_MAX = 64 * 1024;
const BODY_BYTES_MAX = 128 * 1024 * 1024;
const READ_BYTES = 64 * 1024;
/**
 * A large request is written in chunks of this size. Each chunk counts as progress for the timeout.
 */
export const WRITE_BYTES: number = 256 * 1024;
/** The search for the end of the headers decodes this much at a time. */
const SCAN_BYTES = 512;
const STATUS_LINE = /^HTTP\/1\.([01]) (\d{3})\b/;
const STATUSES_WITHOUT_BODY: readonly number[] = [204, 304];

/** A complete response. */
export interface HttpResponse {
  readonly status: number;
  /** The status line and the headers. */
  readonly head: string;
  readonly body: Uint8Array;
}

/** Options of one request-response exchange. */
export interface ExchangeOptions {
  /** Maximum time without any bytes sent or received. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Sends requests and parses responses on one connection. `HttpTransport` owns and pools these
 * connections.
 */
export class HttpConnection {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #buffer = Buffer.alloc(READ_BYTES);
  /** The received but unparsed slice of the buffer. */
  #unread: Buffer = this.#buffer.subarray(0, 0);
  /** The read that is pending while the connection is idle. It detects a close by the node. */
  #idleRead: Promise<boolean> | null = null;
  readonly #timeout: ProgressTimeout;
  #isOpen = true;

  constructor(connection: Connection, clock: Clock) {
    this.#connection = connection;
    this.#clock = clock;
    this.#timeout = new ProgressTimeout(clock, () => this.close());
  }

  /** Whether the connection can accept another request. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Time at which bytes were last sent or received. */
  get progressMs(): number {
    return this.#timeout.progressMs;
  }

  /**
   * Sends the parts of a request. Returns `null`, and closes the connection, if no complete
   * response arrives.
   */
  async exchange(
    request: readonly Uint8Array[],
    { signal, timeoutMs }: ExchangeOptions,
  ): Promise<HttpResponse | null> {
    const close = () => this.close();
    signal?.addEventListener("abort", close);
    this.#timeout.start(timeoutMs);
    // Read the response concurrently, because a node may reject a large request before reading all
    // of it.
    let isWritten = false;
    this.#write(request).then(() => isWritten = true, () => {});
    const response = await this.#readResponse().catch(() => null);
    this.#timeout.stop();
    signal?.removeEventListener("abort", close);
    if (response === null || !isWritten || this.#unread.length > 0) this.close();
    if (this.#isOpen) this.#readWhileIdle();
    return response;
  }

  close(): void {
    this.#isOpen = false;
    this.#connection.close();
  }

  async #write(parts: readonly Uint8Array[]): Promise<void> {
    for (const bytes of parts) {
      for (let at = 0; at < bytes.length; at += WRITE_BYTES) {
        if (at > 0) this.#timeout.progressMs = this.#clock.nowMs();
        await this.#connection.write(bytes.subarray(at, at + WRITE_BYTES));
      }
    }
  }

  #readWhileIdle(): void {
    const read = this.#receive().catch(() => false);
    this.#idleRead = read;
    read.then(() => this.#idleRead === read && this.close());
  }

  /** Reads more data into the buffer. Returns false at the end of the stream. */
  async #receive(buffer: Buffer = this.#buffer): Promise<boolean> {
    const count = await this.#connection.read(buffer);
    // A timeout also ends the stream. Don't mistake that for the end of a close-delimited body.
    if (!this.#isOpen) throw new Error("The connection is closed.");
    if (count === null) return false;
    this.#unread = buffer.subarray(0, count);
    this.#timeout.progressMs = this.#clock.nowMs();
    return true;
  }

  async #readResponse(): Promise<HttpResponse> {
    const idleRead = this.#idleRead;
    this.#idleRead = null;
    if (idleRead !== null && !await idleRead) throw new Error("The connection is closed.");
    const head = await this.#readUntil(/\n\r?\n/);
    const [, minorVersion, code] = STATUS_LINE.exec(head) ?? [];
    if (code === undefined) throw new Error("The response is not HTTP.");
    const status = Number(code);
    if (status < 200) return this.#readResponse();
    const body = STATUSES_WITHOUT_BODY.includes(status) ? [] : await this.#readBody(head);
    if (minorVersion === "0" || /^connection:.*close/im.test(head)) this.close();
    return { status, head, body: joinBytes(body) };
  }

  /**
   * Reads the body. Nodes always send `Content-Length`, but proxies may send chunked or
   * close-delimited bodies.
   */
  async #readBody(head: string): Promise<Uint8Array[]> {
    if (/^transfer-encoding:.*chunked/im.test(head)) return this.#readChunks();
    const [, length] = /^content-length:[ \t]*(\d+)/im.exec(head) ?? [];
    if (length !== undefined) return [await this.#readBytes(Number(length), BODY_BYTES_MAX)];
    const chunks: Uint8Array[] = [];
    for (let capacity = BODY_BYTES_MAX; this.#unread.length > 0 || await this.#receive();) {
      chunks.push(await this.#readBytes(this.#unread.length, capacity));
      capacity -= chunks.at(-1)!.length;
    }
    this.close();
    return chunks;
  }

  async #readChunks(): Promise<Uint8Array[]> {
    const chunks: Uint8Array[] = [];
    for (let capacity = BODY_BYTES_MAX;; capacity -= chunks.at(-1)!.length) {
      const length = parseInt(await this.#readUntil(/\n/), 16);
      if (length === 0) break;
      chunks.push(await this.#readBytes(length, capacity));
      await this.#readUntil(/\n/);
    }
    await this.#readUntil(/(^|\n)\r?\n/); // trailers
    return chunks;
  }

  /** Reads text up to the end of the first match of `end`. */
  async #readUntil(end: RegExp): Promise<string> {
    for (let text = ""; text.length <= HEAD_BYTES_MAX;) {
      if (this.#unread.length === 0) await this.#receiveOrThrow();
      const scanned = text + this.#unread.toString("latin1", 0, SCAN_BYTES);
      const match = end.exec(scanned);
      const length = match === null ? scanned.length : match.index + match[0].length;
      this.#consume(length - text.length);
      text = scanned.slice(0, length);
      if (match !== null) return text;
    }
    throw new Error("The response headers are too large.");
  }

  async #readBytes(length: number, lengthMax: number): Promise<Uint8Array> {
    if (!(length >= 0 && length <= lengthMax)) {
      throw new Error("The response body has an invalid length.");
    }
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      const rest = length - at >= READ_BYTES ? Buffer.from(bytes.buffer, at) : undefined;
      if (this.#unread.length === 0) await this.#receiveOrThrow(rest);
      const chunk = this.#consume(length - at);
      if (chunk.buffer !== bytes.buffer) bytes.set(chunk, at);
      at += chunk.length;
    }
    return bytes;
  }

  async #receiveOrThrow(buffer?: Buffer): Promise<void> {
    if (!await this.#receive(buffer)) throw new Error("The response is incomplete.");
  }

  #consume(lengthMax: number): Uint8Array {
    const bytes = this.#unread.subarray(0, lengthMax);
    this.#unread = this.#unread.subarray(bytes.length);
    return bytes;
  }
}
