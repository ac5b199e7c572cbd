/**
 * The body of a request. What is in memory of it counts for the session, so that the listener can end the largest ones. A
 * long one waits for room, as in the other protocols (long_request.ts).
 *
 * @module
 */

import type { IncomingMessage } from "node:http";
import { LONG_REQUEST_BYTES_MIN, LongRequest } from "../mod.ts";
import type { HttpSession } from "./http_session.ts";
import { HttpError } from "./problems.ts";

/** The type of JSON. */
export const JSON_TYPE = "application/json";
/** The type of bodies that are used line by line. They may be endless. */
export const LINES_TYPE = "application/x-ndjson";

const LINE_FEED = 0x0a;

const ABORTED = Object.freeze(
  new HttpError(400, "invalidRequest", "the connection has ended before the body"),
);

/** Reads the body of one request as a stream, and owns its reservation. */
export class RequestBody {
  readonly stream: ReadableStream<Uint8Array>;
  /** Why it can't be read to its end. */
  problem: unknown = null;
  readonly #room: LongRequest;
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  #isComplete = false;
  #isReleased = false;

  constructor(incoming: IncomingMessage, session: HttpSession, bytesMax: number) {
    const { budgets, guard } = session.client;
    this.#room = new LongRequest(budgets, session.client);
    const { "content-length": length, "content-type": type } = incoming.headers;
    const isEndless = mediaTypeOf(type) === LINES_TYPE;
    /** Length of the unfinished line of an endless body. A long line counts as a long request. */
    let lineBytes = 0;
    const expectedBytes = () => {
      if (isEndless) return lineBytes < LONG_REQUEST_BYTES_MIN ? 0 : bytesMax;
      if (length !== undefined) return Math.min(Number(length), bytesMax);
      return session.bodyBytes < LONG_REQUEST_BYTES_MIN ? 0 : bytesMax;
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
            const lineEnd = isEndless ? chunk.lastIndexOf(LINE_FEED) : -1;
            lineBytes = lineEnd < 0 ? lineBytes + chunk.length : chunk.length - lineEnd - 1;
            if (lineEnd >= 0) this.#room.arrived()?.();
            if (isEndless || session.bodyBytes <= bytesMax) return controller.enqueue(chunk);
            this.problem = new HttpError(
              413,
              "tooLarge",
              `the body has more than ${bytesMax} bytes`,
            );
            controller.error(this.problem);
          }),
        );
        incoming.pause();
        incoming.once(
          "end",
          guard.wrap(() => {
            this.#room.received();
            this.#isComplete = true;
            if (this.problem === null) controller.close();
          }),
        );
        incoming.once("error", guard.wrap((error) => this.problem ?? controller.error(error)));
      },
      pull: async () => {
        // A stream of lines may last for days, and holds nothing for each partition.
        if (isEndless) session.admission.releaseState();
        const room = this.#isReleased
          ? undefined
          : this.#room.begin(expectedBytes(), session.bodyBytes);
        if (room !== undefined) await this.#take(room);
        session.mayPause = isEndless;
        incoming.resume();
      },
    }, { highWaterMark: 0 });
  }

  async #take(room: Promise<void>): Promise<void> {
    try {
      await room;
    } catch (error) {
      throw this.problem = error;
    }
    // The client has left while it waited.
    if (this.#isReleased) this.release();
  }

  /** The rest of the body never comes. A handler that waits for it gets an error. */
  abort(): void {
    if (!this.#isComplete) this.#controller.error(this.problem ??= ABORTED);
  }

  /** Returns the reservation. Call it when the handler has ended, and the response is sent or dropped. */
  release(): void {
    this.#isReleased = true;
    this.#room.arrived()?.();
  }
}

/** The media type in a `Content-Type`, without its parameters. "": there is none. */
export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? "").replace(/;.*/s, "").trim().toLowerCase();
}
