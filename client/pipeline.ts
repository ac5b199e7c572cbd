/**
 * One connection to a node, and the requests in flight on it. Deadlines and other addresses belong to `dispatcher.ts`.
 *
 * @module
 */

import type { Connection } from "../world/network.ts";
import { assertLocal } from "../world/assert.ts";
import { closesConnection } from "./response_values.ts";
import { ProtocolError, ServerError } from "./errors.ts";
import {
  type Command,
  FrameReader,
  parseResponse,
  RequestWriter,
  type Response,
} from "./wire/mod.ts";

/** Size of a write's buffer. Further requests wait for the next write. */
const WRITE_BYTES_MAX = 256 * 1024;

/** A request whose caller is waiting. */
export interface PendingRequest {
  readonly command: Command;
  readonly topic: string;
  /** Deadline on the client's clock. */
  readonly deadlineMs: number;
  /** The caller has a result or an error. A later answer is ignored. */
  settled: boolean;
  /** The last `unavailable` answer; `null`: there was none. */
  refusal: string | null;
  /** Number of nodes that answered `unavailable`. */
  refusals: number;
  /** Packs the request. Called each time that the request is sent. */
  write(writer: RequestWriter): void;
  /** Handles the answer. Throws {@link ProtocolError} if it can't be an answer to this command. */
  answer(response: Response): void;
  fail(error: Error): void;
}

/** Callbacks of a pipeline. */
export interface PipelineEvents {
  /** Called before a request gets its answer. Returns true if the request will be sent to another node instead. */
  maybeRetryElsewhere(request: PendingRequest, response: Response): boolean;
  /** A request was answered. */
  onResponded(): void;
  /** Bytes were received, so the node is alive. */
  onReceived(): void;
  /** Answers came, or a write has finished: there may be room for more requests. */
  onCapacity(): void;
  /**
   * The connection has ended. `unanswered` are the requests that were sent, at least in part, in this order. `isRestUndone`:
   * the node announced that it would close the connection, so these requests had no effect.
   */
  onEnd(reason: Error, unanswered: PendingRequest[], isRestUndone: boolean): void;
}

/** Sends requests in order, and passes each answer to its request. */
export class Pipeline {
  /** Requests that are sent or packed. Their answers come in the same order. */
  #inFlight: PendingRequest[] = [];
  #answered = 0;
  #filling = new RequestWriter();
  #leaving = new RequestWriter();
  #isWriting = false;
  #isEnded = false;
  #isRestUndone = false;
  /** The node has answered a request. */
  hasResponse = false;

  readonly #connection: Connection;
  readonly #reader: FrameReader;
  readonly #events: PipelineEvents;

  constructor(connection: Connection, options: { maxFrameBytes: number; events: PipelineEvents }) {
    this.#connection = connection;
    this.#reader = new FrameReader({ maxFrameBytes: options.maxFrameBytes });
    this.#events = options.events;
    this.#receive();
  }

  get inFlight(): number {
    return this.#inFlight.length - this.#answered;
  }

  /** Part of the next answer has arrived. */
  get isReceiving(): boolean {
    return this.#reader.isMidFrame;
  }

  /** Whether the write buffer has room for another request. */
  get hasWriteCapacity(): boolean {
    return this.#filling.lengthBytes < WRITE_BYTES_MAX;
  }

  /** Returns the requests that have no answer yet, in order. */
  unanswered(): PendingRequest[] {
    return this.#inFlight.slice(this.#answered);
  }

  /** Packs a request. `flush()` sends it. */
  add(request: PendingRequest): void {
    assertLocal(!this.#isEnded, "nothing is sent on an ended pipeline");
    this.#inFlight.push(request);
    request.write(this.#filling);
  }

  flush(): void {
    if (!this.#isWriting && this.#filling.lengthBytes > 0) this.#send();
  }

  /** Closes the connection, and calls `onEnd` with `reason`. Further calls do nothing. */
  end(reason: Error): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#connection.close();
    const unanswered = this.unanswered().filter((request) => !request.settled);
    this.#events.onEnd(reason, unanswered, this.#isRestUndone);
  }

  async #send(): Promise<void> {
    this.#isWriting = true;
    try {
      while (this.#filling.lengthBytes > 0 && !this.#isEnded) {
        [this.#filling, this.#leaving] = [this.#leaving, this.#filling];
        await this.#connection.write(this.#leaving.bytes);
        this.#leaving.clear();
        if (!this.#isEnded) this.#events.onCapacity();
      }
    } catch (error) {
      this.end(error as Error);
    } finally {
      this.#isWriting = false;
    }
  }

  async #receive(): Promise<void> {
    try {
      while (!this.#isEnded) {
        const count = await this.#connection.read(this.#reader.space());
        if (count === null) throw this.#closedError();
        this.#events.onReceived();
        this.#reader.filled(count);
        this.#handleFrames();
        if (!this.#isEnded) this.#events.onCapacity();
      }
    } catch (error) {
      this.end(error as Error);
    }
  }

  #handleFrames(): void {
    let status;
    while ((status = this.#reader.next()) === "frame") {
      this.hasResponse = true;
      const response = parseResponse(this.#reader.bytes, this.#reader.start, this.#reader.end);
      if (this.inFlight === 0) throw unsolicitedError(response);
      const request = this.#inFlight[this.#answered++]!;
      if (this.#answered === this.#inFlight.length) this.#inFlight.length = this.#answered = 0;
      if (!request.settled) this.#settle(request, response);
      if (response.kind === "error" && closesConnection(response.message)) {
        this.#isRestUndone = true;
        throw new ProtocolError("The node closed the connection.");
      }
    }
    if (this.#answered >= COMPACT_AT_COMPLETED) {
      this.#inFlight = this.#inFlight.slice(this.#answered);
      this.#answered = 0;
    }
    if (status === "impossible") {
      throw new ProtocolError(
        `The answer would have ${this.#reader.announcedBytes} bytes, which is too long: ` +
          `is this a Walrus client port?`,
      );
    }
  }

  #settle(request: PendingRequest, response: Response): void {
    if (this.#events.maybeRetryElsewhere(request, response)) return;
    request.settled = true;
    this.#events.onResponded();
    try {
      request.answer(response);
    } catch (error) {
      request.fail(error as Error);
      throw error; // The answers no longer match the requests, so the connection must end.
    }
  }

  #closedError(): Error {
    const when = this.#reader.isMidFrame ? " in the middle of an answer" : "";
    return new ProtocolError(`The node closed the connection${when}.`);
  }
}

/** Answered requests stay at the front of the list until there are so many. Then they are removed together. */
const COMPACT_AT_COMPLETED = 1024;

function unsolicitedError(response: Response): Error {
  // A node that has too many connections sends an error before it closes this one.
  if (response.kind === "error") return new ServerError(response.message);
  return new ProtocolError("The node sent an answer without a request.");
}
