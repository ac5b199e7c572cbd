/**
 * Reads request bodies. Each session counts its buffered bytes, so that the listener can close the
 * sessions with the most if memory runs short. A large body waits for a memory reservation, as in
 * the other protocols (large_request.ts).
 *
 * @module
 */

import type { IncomingMessage } from "node:http";
import { concatBytes } from "../../../../world/mod.ts";
import { LARGE_REQUEST_BYTES_MIN, LargeRequest } from "../../mod.ts";
import { CHUNK_BYTES_MAX } from "./connection_stream.ts";
import type { HttpSession } from "./http_session.ts";
import { HttpError, invalidRequest } from "./problems.ts";

/** Media type of JSON. */
export const JSON_TYPE = "application/json";
/** Media type of binary data, such as a raw message value or record batches. */
export const BYTES_TYPE = "application/octet-stream";
/** Media type of a line stream, which has no size limit. */
export const LINES_TYPE = "application/x-ndjson";

const LINE_FEED = 0x0a;

const ABORTED = Object.freeze(
  invalidRequest("the connection closed before the body was complete"),
);

/** Reads the body of one request and owns its memory reservation. */
export class RequestBody {
  /** The error that prevents reading the complete body, or `null`. */
  problem: unknown = null;
  readonly isLineStream: boolean;
  readonly #incoming: IncomingMessage;
  readonly #session: HttpSession;
  readonly #bytesMax: number;
  readonly #largeRequest: LargeRequest;
  #stream: ReadableStream<Uint8Array> | null = null;
  /**
   * Size of a line stream's incomplete line. A large line needs a reservation, like a large
   * request.
   */
  #lineBytes = 0;
  /** Ends the wait for input. `null` until the first one. */
  #wake: (() => void) | null = null;
  #isComplete = false;
  #isReleased = false;

  constructor(incoming: IncomingMessage, session: HttpSession, bytesMax: number) {
    this.#incoming = incoming;
    this.#session = session;
    this.#bytesMax = bytesMax;
    this.#largeRequest = new LargeRequest(session.client);
    session.memoryGate.body = this.#largeRequest;
    this.isLineStream = mediaTypeOf(incoming.headers["content-type"]) === LINES_TYPE;
  }

  /** The body as a stream. Use either this or {@link readAll}. */
  get stream(): ReadableStream<Uint8Array> {
    return this.#stream ??= new ReadableStream(
      {
        pull: async (controller) => {
          const chunk = await this.#next();
          if (chunk === null) controller.close();
          else controller.enqueue(chunk);
        },
      },
      { highWaterMark: 0 },
    );
  }

  /** Returns the whole body, in a buffer of its own. @throws {@link problem} */
  async readAll(): Promise<Uint8Array<ArrayBuffer>> {
    const chunks = [];
    for (let chunk = await this.#next(); chunk !== null; chunk = await this.#next()) {
      chunks.push(chunk);
    }
    return concatBytes(chunks) as Uint8Array<ArrayBuffer>;
  }

  /** Returns the next chunk, or `null` at the end. */
  async #next(): Promise<Uint8Array | null> {
    const incoming = this.#incoming;
    const reserving = this.#reserve();
    if (reserving !== undefined) await this.#awaitReservation(reserving);
    this.#session.mayPause = this.isLineStream;
    while (true) {
      if (this.problem !== null) throw this.problem;
      const chunk = incoming.read(Math.min(incoming.readableLength, CHUNK_BYTES_MAX));
      if (chunk !== null) return this.#count(chunk);
      if (incoming.complete && incoming.readableLength === 0) break;
      await this.#awaitInput();
    }
    this.#largeRequest.stopStallTimer();
    this.#isComplete = true;
    return null;
  }

  #awaitInput(): Promise<void> {
    if (this.#wake === null) {
      const { guard } = this.#session.client;
      this.#incoming.on("readable", guard.wrap(() => this.#wake!()));
      this.#incoming.once("end", guard.wrap(() => this.#wake!()));
      this.#incoming.once("error", guard.wrap(() => this.abort()));
    }
    return new Promise((resolve) => this.#wake = resolve);
  }

  #count(chunk: Uint8Array): Uint8Array {
    const session = this.#session;
    session.bodyBytes += chunk.length;
    if (this.isLineStream) {
      const lineEnd = chunk.lastIndexOf(LINE_FEED);
      this.#lineBytes = lineEnd < 0 ? this.#lineBytes + chunk.length : chunk.length - lineEnd - 1;
      if (lineEnd >= 0) this.#largeRequest.detachReservation()?.();
    } else if (session.bodyBytes > this.#bytesMax) {
      this.problem = new HttpError(413, "tooLarge", `the body exceeds ${this.#bytesMax} bytes`);
      throw this.problem;
    }
    return chunk;
  }

  #reserve(): Promise<void> | undefined {
    if (this.#isReleased) return;
    // Release the state reservation. A line stream can last for days and has no per-partition
    // state.
    if (this.isLineStream) this.#session.memoryGate.releaseState();
    const bufferedBytes = this.isLineStream ? this.#lineBytes : this.#session.bodyBytes;
    const length = this.isLineStream ? undefined : this.#incoming.headers["content-length"];
    const guessedBytes = bufferedBytes < LARGE_REQUEST_BYTES_MIN ? 0 : Infinity;
    return this.#largeRequest.begin({
      pendingBytes: Math.min(Number(length ?? guessedBytes), this.#bytesMax),
      bufferedBytes,
      nextBufferBytes: bufferedBytes + CHUNK_BYTES_MAX,
    });
  }

  async #awaitReservation(reserving: Promise<void>): Promise<void> {
    try {
      await reserving;
    } catch (error) {
      this.problem = error;
      throw this.problem;
    }
    // The client may have disconnected during the wait.
    if (this.#isReleased) this.release();
  }

  /** Fails an incomplete body, so that a handler that is waiting for it gets an error. */
  abort(): void {
    if (!this.#isComplete) this.problem ??= ABORTED;
    this.#wake?.();
  }

  /**
   * Releases the reservation. Call it after the handler has returned and the response is sent or
   * dropped.
   */
  release(): void {
    this.#isReleased = true;
    this.#largeRequest.detachReservation()?.();
  }
}

/** Returns the media type of a `Content-Type` without its parameters, or "" if there is none. */
export function mediaTypeOf(contentType: string | undefined): string {
  if (contentType === JSON_TYPE || contentType === BYTES_TYPE) return contentType;
  return (contentType ?? "").replace(/;.*/s, "").trim().toLowerCase();
}
