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

/** One per request. */
export class RequestBody {
  readonly stream: ReadableStream<Uint8Array>;
  /** Why it can't be read to its end. */
  problem: unknown = null;
  readonly #room: LongRequest;
  #isReleased = false;

  constructor(incoming: IncomingMessage, session: HttpSession, bytesMax: number) {
    const { budgets, guard } = session.client;
    this.#room = new LongRequest(budgets, session.client);
    const { "content-length": length, "content-type": type } = incoming.headers;
    const isEndless = mediaTypeOf(type) === LINES_TYPE;
    const expectedBytes = () => {
      if (isEndless) return 0;
      if (length !== undefined) return Math.min(Number(length), bytesMax);
      return session.bodyBytes < LONG_REQUEST_BYTES_MIN ? 0 : bytesMax;
    };
    this.stream = new ReadableStream({
      start: (controller) => {
        incoming.on(
          "data",
          guard.wrap((chunk: Uint8Array) => {
            incoming.pause();
            session.bodyBytes += chunk.length;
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

  /** Call it when the request is answered, or the client has left. */
  release(): void {
    this.#isReleased = true;
    this.#room.arrived()?.();
  }
}

/** The media type in a `Content-Type`, without its parameters. "": there is none. */
export function mediaTypeOf(contentType: string | undefined): string {
  return (contentType ?? "").replace(/;.*/s, "").trim().toLowerCase();
}
