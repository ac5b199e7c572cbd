/**
 * A pipelined text protocol connection to one node. `dispatcher.ts` handles deadlines and failover.
 *
 * @module
 */

import type { Connection } from "../../world/network.ts";
import { assertLocal } from "../../world/assert.ts";
import { closesConnection } from "./response_values.ts";
import { ProtocolError, ServerError } from "../common/errors.ts";
import {
  type Command,
  FrameReader,
  parseResponse,
  RequestWriter,
  type Response,
} from "../../wire/mod.ts";

/** Size limit of the write buffer. Further requests wait for the next write. */
const WRITE_BYTES_MAX = 256 * 1024;

/** A request that is queued or in flight. */
export interface PendingRequest {
  readonly command: Command;
  readonly topic: string;
  /** Deadline on the client's clock. */
  readonly deadlineMs: number;
  /** Whether the caller has received a result or an error. A later response is ignored. */
  settled: boolean;
  /** Message of the last `unavailable` response, or `null` if there was none. */
  rejection: string | null;
  /** Number of nodes that responded `unavailable`. */
  rejectionCount: number;
  /** Encodes the request. Called for each attempt. */
  write(writer: RequestWriter): void;
  /**
   * Handles the response. Throws {@link ProtocolError} if it is not a valid response to this
   * command.
   */
  onResponse(response: Response): void;
  fail(error: Error): void;
}

/** Callbacks of a pipeline. */
export interface PipelineEvents {
  /**
   * Called before a response is delivered. Returns true if the request will be retried on another
   * node instead.
   */
  maybeRetryElsewhere(request: PendingRequest, response: Response): boolean;
  /** Called when a request receives its response. */
  onResponded(): void;
  /** Called when bytes arrive, which shows that the node is alive. */
  onReceived(): void;
  /**
   * Called after responses arrive or a write completes, when there may be capacity for more
   * requests.
   */
  onCapacity(): void;
  /**
   * Called when the connection closes. `pendingRequests` lists, in order, the requests that were at
   * least partly sent but got no response. If `isRemainderUnprocessed`, the node announced the
   * close, so those requests had no effect.
   */
  onEnd(reason: Error, pendingRequests: PendingRequest[], isRemainderUnprocessed: boolean): void;
}

/** Sends requests in order, and matches each response to its request. `Dispatcher` owns it. */
export class Pipeline {
  /** Requests that have been sent or buffered. Responses arrive in the same order. */
  #inFlight: PendingRequest[] = [];
  #responseCount = 0;
  #nextWrite = new RequestWriter();
  #currentWrite = new RequestWriter();
  #isWriting = false;
  #isEnded = false;
  #isRemainderUnprocessed = false;
  /** Whether the node has responded to any request on this connection. */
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

  get connection(): Connection {
    return this.#connection;
  }

  get inFlight(): number {
    return this.#inFlight.length - this.#responseCount;
  }

  /** Whether a response has been partly received. */
  get isReceiving(): boolean {
    return this.#reader.isMidFrame;
  }

  /** Whether the write buffer can accept another request. */
  get hasWriteCapacity(): boolean {
    return this.#nextWrite.lengthBytes < WRITE_BYTES_MAX;
  }

  /** Returns the requests that are awaiting a response, in order. */
  pendingRequests(): PendingRequest[] {
    return this.#inFlight.slice(this.#responseCount);
  }

  /** Buffers a request. `flush()` sends it. */
  add(request: PendingRequest): void {
    assertLocal(!this.#isEnded, "the pipeline must be open");
    this.#inFlight.push(request);
    request.write(this.#nextWrite);
  }

  flush(): void {
    if (!this.#isWriting && this.#nextWrite.lengthBytes > 0) this.#send();
  }

  /** Closes the connection, and calls `onEnd` with `reason`. Subsequent calls have no effect. */
  end(reason: Error): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#connection.close();
    const pendingRequests = this.pendingRequests().filter((request) => !request.settled);
    this.#events.onEnd(reason, pendingRequests, this.#isRemainderUnprocessed);
  }

  async #send(): Promise<void> {
    this.#isWriting = true;
    try {
      while (this.#nextWrite.lengthBytes > 0 && !this.#isEnded) {
        [this.#nextWrite, this.#currentWrite] = [this.#currentWrite, this.#nextWrite];
        await this.#connection.write(this.#currentWrite.bytes);
        this.#currentWrite.clear();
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
    while (true) {
      status = this.#reader.next();
      if (status !== "frame") break;
      this.hasResponse = true;
      const response = parseResponse(this.#reader.bytes, this.#reader.start, this.#reader.end);
      if (this.inFlight === 0) throw unsolicitedError(response);
      const request = this.#inFlight[this.#responseCount++]!;
      if (this.#responseCount === this.#inFlight.length) {
        this.#inFlight.length = 0;
        this.#responseCount = 0;
      }
      if (!request.settled) this.#settle(request, response);
      if (response.kind === "error" && closesConnection(response.message)) {
        this.#isRemainderUnprocessed = true;
        throw new ProtocolError("The node closed the connection.");
      }
    }
    if (this.#responseCount >= COMPACTION_THRESHOLD) {
      this.#inFlight = this.#inFlight.slice(this.#responseCount);
      this.#responseCount = 0;
    }
    if (status === "impossible") {
      throw new ProtocolError(
        `The announced response size of ${this.#reader.announcedBytes} bytes exceeds the limit: ` +
          `is this a Walrus client port?`,
      );
    }
  }

  #settle(request: PendingRequest, response: Response): void {
    if (this.#events.maybeRetryElsewhere(request, response)) return;
    request.settled = true;
    this.#events.onResponded();
    try {
      request.onResponse(response);
    } catch (error) {
      request.fail(error as Error);
      throw error; // Responses are out of sync with requests, so close the connection.
    }
  }

  #closedError(): Error {
    const when = this.#reader.isMidFrame ? " in the middle of a response" : "";
    return new ProtocolError(`The node closed the connection${when}.`);
  }
}

/** Completed requests are removed from the front of the list in batches of this size. */
const COMPACTION_THRESHOLD = 1024;

function unsolicitedError(response: Response): Error {
  // A node at its connection limit sends an error before it closes the connection.
  if (response.kind === "error") return new ServerError(response.message);
  return new ProtocolError("The node sent an unsolicited response.");
}
