/**
 * Reads request bodies. Buffered bytes are charged to the session, so that the listener can close the largest sessions.
 * A large body waits for a memory reservation, as in the other protocols (large_request.ts).
 *
 * @module
 */

import type { IncomingMessage } from "node:http";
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

/** Streams the body of one request and owns its memory reservation. */
export class RequestBody {
  readonly stream: ReadableStream<Uint8Array>;
  /** The error that prevents reading the complete body, or `null`. */
  problem: unknown = null;
  readonly isLineStream: boolean;
  readonly #largeRequest: LargeRequest;
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  #isComplete = false;
  #isReleased = false;

  constructor(incoming: IncomingMessage, session: HttpSession, bytesMax: number) {
    const { guard } = session.client;
    session.memoryGate.body = new LargeRequest(session.client);
    this.#largeRequest = session.memoryGate.body;
    const { "content-length": length, "content-type": type } = incoming.headers;
    const isLineStream = mediaTypeOf(type) === LINES_TYPE;
    this.isLineStream = isLineStream;
    /** Size of a line stream's incomplete line. A large line needs a reservation, like a large request. */
    let lineBytes = 0;
    const expectedBytes = () => {
      if (isLineStream) return lineBytes < LARGE_REQUEST_BYTES_MIN ? 0 : bytesMax;
      if (length !== undefined) return Math.min(Number(length), bytesMax);
      return session.bodyBytes < LARGE_REQUEST_BYTES_MIN ? 0 : bytesMax;
    };
    this.stream = new ReadableStream({
      start: (controller) => {
        this.#controller = controller;
        incoming.on(
          "data",
          guard.wrap((chunk: Uint8Array) => {
            incoming.pause();
            if (this.problem !== null) return;
            session.bodyBytes += chunk.length;
            const lineEnd = isLineStream ? chunk.lastIndexOf(LINE_FEED) : -1;
            lineBytes = lineEnd < 0 ? lineBytes + chunk.length : chunk.length - lineEnd - 1;
            if (lineEnd >= 0) this.#largeRequest.detachReservation()?.();
            if (isLineStream || session.bodyBytes <= bytesMax) return controller.enqueue(chunk);
            this.problem = new HttpError(
              413,
              "tooLarge",
              `the body exceeds ${bytesMax} bytes`,
            );
            controller.error(this.problem);
          }),
        );
        incoming.pause();
        incoming.once(
          "end",
          guard.wrap(() => {
            this.#largeRequest.stopStallTimer();
            this.#isComplete = true;
            if (this.problem === null) controller.close();
          }),
        );
        incoming.once("error", guard.wrap((error) => this.problem ?? controller.error(error)));
      },
      pull: async () => {
        // Release the state reservation. A line stream can last for days and has no per-partition state.
        if (isLineStream) session.memoryGate.releaseState();
        const bufferedBytes = isLineStream ? lineBytes : session.bodyBytes;
        const reserving = this.#isReleased ? undefined : this.#largeRequest.begin({
          pendingBytes: expectedBytes(),
          bufferedBytes,
          nextBufferBytes: bufferedBytes + CHUNK_BYTES_MAX,
        });
        if (reserving !== undefined) await this.#awaitReservation(reserving);
        session.mayPause = isLineStream;
        incoming.resume();
      },
    }, { highWaterMark: 0 });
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
    if (!this.#isComplete) this.#controller.error(this.problem ??= ABORTED);
  }

  /** Releases the reservation. Call it after the handler has returned and the response is sent or dropped. */
  release(): void {
    this.#isReleased = true;
    this.#largeRequest.detachReservation()?.();
  }
}

/** Returns the media type of a `Content-Type` without its parameters, or "" if there is none. */
export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? "").replace(/;.*/s, "").trim().toLowerCase();
}
