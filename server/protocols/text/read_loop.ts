/**
 * Reads the requests of one text connection, handles its `PUT`s, and sends the responses.
 *
 * It runs on callbacks. With many connections and one `PUT` in flight on each, promises would take
 * a third of the node's CPU time. The session gets control only for other requests.
 *
 * The next read waits for all responses. This keeps the order without bookkeeping, and applies
 * backpressure when the disk is slow. Meanwhile the socket's buffer takes the client's next
 * requests. So a busy connection's reads grow (`read_ahead.ts`), and so do its commits.
 *
 * @module
 */

import {
  FrameReader,
  parseRequest,
  Request,
  type RequestKind,
  ResponseWriter,
  type TopicNames,
} from "../../../wire/mod.ts";
import type { DirectConnection } from "../../../world/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import {
  type AcceptedClient,
  type ClientConnection,
  LargeRequest,
  RetainedBuffer,
} from "../mod.ts";
import { errorText } from "./error_text.ts";
import type { ReadAhead } from "./read_ahead.ts";
import { ValueAppends } from "./value_appends.ts";

/**
 * Maximum size of the response buffer that is reused, in bytes. 10,000 idle connections must be
 * cheap.
 */
export const REUSED_BUFFER_BYTES_MAX: number = 16 * 1024;
/** Number of reads between checks whether a quota now applies to the connection. */
const DIRECT_READS_MAX = 16;

/** Dependencies of a {@link ReadLoop}. */
export interface ReadLoopOptions extends Pick<AcceptedClient, "access" | "budgets" | "clock"> {
  readonly maxFrameBytes: number;
  readonly topics: TopicNames;
  readonly readAhead: ReadAhead;
  /** See `PartitionChooser.forConnection`. */
  readonly number: number;
}

/**
 * Why the session gets control:
 *
 * - The kind of a request that it must handle. {@link ReadLoop.request} has the details.
 * - `starting`: the next request must wait for the node to start.
 * - `pause`: many `PUT`s were handled, and more are buffered.
 * - `impossible`: a frame exceeds the limit. `{ rejection }`: there is no memory for a frame.
 * - `null`: the connection has ended, or the loop was stopped.
 */
export type ReadEvent =
  | Exclude<RequestKind, "PUT">
  | "starting"
  | "pause"
  | "impossible"
  | { rejection: string }
  | null;

/** Owns a connection's buffers. `ClientSession` calls it. */
export class ReadLoop {
  readonly reader: FrameReader;
  readonly writer: ResponseWriter = new ResponseWriter();
  /** The request that was parsed last. */
  readonly request: Request = new Request();
  reads = 0;
  /**
   * Number of requests that it has handled or passed on, except those after the first of a batch.
   */
  frames = 0;
  /** True from a read until its last response is sent. */
  isServing = false;
  /** Once it is set, the loop answers the buffered requests, and appends no later ones. */
  isStopping = false;
  readonly #connection: ClientConnection;
  readonly #options: ReadLoopOptions;
  readonly #retained: RetainedBuffer;
  readonly #largeRequest: LargeRequest;
  readonly #values: ValueAppends;
  #direct: DirectConnection | null = null;
  #event!: PromiseWithResolvers<ReadEvent>;
  /** Whether the last read has completed a frame, and whether the session has had control since. */
  #hasFrames = false;
  #hasLeft = false;
  #isFull = false;
  /** The last read whose requests have waited for the node to start. They share one timeout. */
  #waitedRead = 0;
  /** The target of the last `PUT` in the current read, and the partition chosen for it. */
  #lastTopic: string | null = null;
  #lastIndex = -1;
  #lastPartition = "";

  constructor(connection: ClientConnection, options: ReadLoopOptions) {
    const { budgets, maxFrameBytes } = options;
    this.#connection = connection;
    this.#options = options;
    this.#largeRequest = new LargeRequest({ ...options, connection });
    this.#retained = new RetainedBuffer(budgets.reads);
    const mayRetain = (bytes: number) => this.#retained.mayRetain(bytes);
    this.reader = new FrameReader({ maxFrameBytes, mayRetain });
    this.#values = new ValueAppends({ connection, writer: this.writer, onDone: this.#onAppended });
  }

  /** Runs until the session must act. Calls must not overlap. */
  next(): Promise<ReadEvent> {
    this.#event = Promise.withResolvers();
    this.#direct = this.#connection.direct;
    this.#resume();
    return this.#event.promise;
  }

  /** Consumes the next buffered request, if it is of this kind and `accepts` its topic. */
  takeAdjacent(kind: RequestKind, accepts: (topic: string) => boolean): boolean {
    const { reader } = this;
    if (reader.next() !== "frame") return false;
    const isTaken = parseRequest(reader.bytes, reader.start, reader.end, this.request) === kind &&
      accepts(this.topic);
    if (!isTaken) reader.unread();
    return isTaken;
  }

  /** The topic of {@link request}. */
  get topic(): string {
    const { topicEnd, topicStart } = this.request;
    return this.#options.topics.intern(this.reader.bytes, topicStart, topicEnd);
  }

  /** Resolves when all buffered responses are written. */
  async send(): Promise<void> {
    if (this.writer.lengthBytes > 0) await this.#connection.write(this.writer.bytes);
    this.writer.clear(REUSED_BUFFER_BYTES_MAX);
  }

  /** Returns its memory to the budgets. */
  release(): void {
    this.#retained.release();
    this.#largeRequest.detachReservation()?.();
  }

  /** An exception must close only this session, not the others that wait for the same append. */
  readonly #resume = (): void => {
    try {
      const event = this.#isFull ? "pause" : this.#handleBuffered();
      if (event === undefined) return;
      this.#isFull = false;
      this.#hasLeft = true;
      this.#event.resolve(event);
    } catch (error) {
      this.#onBroken(error);
    }
  };

  readonly #onAppended = (): void => {
    this.#options.readAhead.endAppend();
    this.#resume();
  };

  readonly #onBroken = (error: unknown): void => {
    this.isServing = false;
    this.#event.reject(error);
  };

  /** Returns `undefined` if it has started a step that calls `#resume` or ends the loop. */
  #handleBuffered(): ReadEvent | undefined {
    const { reader, request } = this;
    const values = this.#values;
    let status = reader.next();
    for (; status === "frame"; status = reader.next()) {
      if (!this.#hasFrames) this.#largeRequest.stopStallTimer();
      this.#hasFrames = true;
      const kind = parseRequest(reader.bytes, reader.start, reader.end, request);
      const mustWait = this.#mustWait(kind);
      const { payloadEnd, payloadStart } = request;
      this.#isFull = kind === "PUT" && values.isFullFor(payloadEnd - payloadStart);
      if (mustWait || this.#isFull || (kind !== "PUT" && !values.isEmpty)) {
        reader.unread();
        if (!values.isEmpty) break;
        this.#waitedRead = this.reads;
        return "starting";
      }
      this.frames++;
      if (kind !== "PUT") return kind;
      values.add(this.#partitionOfRequest(), reader.bytes.subarray(payloadStart, payloadEnd));
    }
    if (!values.isEmpty) {
      const appending = values.start(this.#options.access.broker());
      reader.readAheadBytes = this.#options.readAhead.beginAppend();
      this.#hasLeft ||= appending !== undefined;
      appending?.then(this.#onAppended).catch(this.#onBroken);
      return undefined;
    }
    if (this.#hasFrames) this.#largeRequest.detachReservation()?.();
    this.#hasFrames = false;
    if (status === "impossible") return status;
    this.#respond();
    return undefined;
  }

  /** `PING` is a health probe, and `AUTH` waits for a starting node only if it fails. */
  #mustWait(kind: RequestKind): boolean {
    if (!this.#options.budgets.startGate.isClosed) return false;
    return kind !== "PING" && kind !== "AUTH" && this.#waitedRead < this.reads;
  }

  #partitionOfRequest(): string {
    const { access, number, topics } = this.#options;
    const { index, nameEnd, topicStart } = this.request;
    const topic = topics.intern(this.reader.bytes, topicStart, nameEnd);
    if (topic !== this.#lastTopic || index !== this.#lastIndex) {
      this.#lastTopic = topic;
      this.#lastIndex = index;
      this.#lastPartition = index < 0
        ? access.broker().partitions.forConnection(topic, number)
        : partitionName(topic, index);
    }
    return this.#lastPartition;
  }

  /** Sends the responses, and then reads again. */
  #respond(): void {
    const { writer } = this;
    const direct = this.#hasLeft || writer.lengthBytes === 0 ? null : this.#direct;
    const sent = direct?.send(writer.bytes) ?? 0;
    if (sent === writer.lengthBytes && !this.#hasLeft) return this.#read();
    this.#sendRest(sent).then(() => this.#read()).catch(this.#onBroken);
  }

  /** Requests that need no I/O never yield on their own. */
  async #sendRest(sent: number): Promise<void> {
    const { bytes } = this.writer;
    if (sent < bytes.length) await this.#connection.write(bytes.subarray(sent));
    this.writer.clear(REUSED_BUFFER_BYTES_MAX);
    const { scheduler } = this.#options.budgets;
    if (scheduler.isTimeUp) await scheduler.rest();
  }

  #read(): void {
    this.writer.clear(REUSED_BUFFER_BYTES_MAX);
    this.isServing = false;
    this.#hasLeft = false;
    if (this.isStopping) return this.#event.resolve(null);
    const reserving = this.#largeRequest.begin(this.reader);
    if (reserving === undefined) return this.#receive();
    reserving.then(
      () => this.#receive(),
      (error) => this.#event.resolve({ rejection: errorText(error) }),
    ).catch(this.#onBroken);
  }

  #receive(): void {
    if (this.reads % DIRECT_READS_MAX === 0) this.#direct = this.#connection.direct;
    const into = this.reader.space();
    if (this.#direct !== null) this.#direct.receive(into, this.#onReceived);
    else this.#connection.read(into).then(this.#onReceived).catch(this.#onBroken);
  }

  readonly #onReceived = (count: number | null): void => {
    if (count === null || this.isStopping) return this.#event.resolve(null);
    this.reads++;
    this.isServing = true;
    this.#lastTopic = null;
    this.#connection.meter.onRequest(this.#options.access);
    this.reader.filled(count);
    this.#resume();
  };
}
