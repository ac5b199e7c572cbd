/**
 * Serves one text protocol connection: reads requests, handles them in order, and sends the
 * responses in one write.
 *
 * Adjacent requests from one read are batched: `PUT`s become one append per partition, and `GET`s
 * for one topic become one consume call. The next read waits for all responses. This keeps the
 * order without bookkeeping, applies backpressure when the disk is slow, and limits a connection's
 * memory to its buffers.
 *
 * The byte-rate quota never delays a login, only the requests after it (rule L3 in
 * docs/internals/memory.md).
 *
 * @module
 */

import type { NodeMetrics, TopicState } from "../../../wire/report_types.ts";
import {
  CLOSING_SUFFIX,
  FrameReader,
  parseRequest,
  Request,
  type RequestKind,
  ResponseWriter,
  type TopicNames,
} from "../../../wire/mod.ts";
import { RecordReader } from "../../../storage/mod.ts";
import { type Clock, hostOf, type Scheduler, unreachable } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { Access } from "../../auth/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import type { SharedReports } from "../../reports/mod.ts";
import {
  type AcceptedClient,
  type ClientConnection,
  LargeRequest,
  ResponseMemory,
  RetainedBuffer,
  type Session,
  type StartGate,
} from "../mod.ts";
import { errorText } from "./error_text.ts";
import { logIn } from "./login.ts";
import { PutFastPath, type PutFastPathDeps } from "./put_fast_path.ts";
import { parseTopicSettings } from "./settings_text.ts";
import { ValueAppends } from "./value_appends.ts";

/** Size at which buffered responses are flushed even if more requests are pending, in bytes. */
const RESPONSE_BYTES_MAX = 32 * 1024;
/**
 * Maximum size of the response buffer that is reused, in bytes. 10,000 idle connections must be
 * cheap.
 */
const REUSED_BUFFER_BYTES_MAX = 16 * 1024;
/** Memory to reserve for the responses to a large batch of `GET`s, in bytes. */
const CONSUME_BYTES = READ_BYTES_MAX + RESPONSE_BYTES_MAX;
/** Estimated CPU time of a command that neither appends nor reads records, in milliseconds. */
const COMMAND_MS = 0.25;
/** Maximum number of `GET`s in a batch that needs no reservation. */
const SMALL_GETS_MAX = 16;
/**
 * A client declares that it switches nodes on the error `unavailable` by sending `PING` as its
 * first request, within this many milliseconds of connecting. A later `PING` declares nothing. It
 * is a health check, which clients send after 5 idle seconds (client/dispatcher.ts).
 */
const FIRST_PING_MS = 4_000;

/**
 * After an oversized frame, input is discarded until the client has been idle for this many
 * milliseconds.
 */
const DISCARD_IDLE_MS = 500;
/** Maximum time to discard input, in milliseconds. */
const DISCARD_MS_MAX = 30_000;

/** Dependencies of {@link ClientSession}. */
export type TextSessionOptions =
  & Pick<AcceptedClient, "acceptedMs" | "access" | "budgets" | "clock">
  & Pick<PutFastPathDeps, "number" | "puts">
  & { maxFrameBytes: number; topics: TopicNames };

/**
 * Owns the state of one text connection. The client listener calls `run`, which returns when the
 * connection closes.
 */
export class ClientSession implements Session {
  readonly #connection: ClientConnection;
  readonly #access: Access;
  readonly #reader: FrameReader;
  readonly #retained: RetainedBuffer;
  readonly #responses: ResponseMemory;
  readonly #largeRequest: LargeRequest;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #reports: SharedReports;
  readonly #startGate: StartGate;
  readonly #request = new Request();
  readonly #topics: TopicNames;
  readonly #writer = new ResponseWriter();
  readonly #values = new ValueAppends();
  readonly #fastPath: PutFastPath;
  readonly #number: number;
  /** The topic of the last `PUT` in the current read, and the partition chosen for it. */
  #lastTopic: string | null = null;
  #lastPartition = "";
  #gets: { topic: string; count: number } | null = null;
  readonly #acceptedMs: number;
  #reads = 0;
  /**
   * The last read whose requests have waited for the node to start. Pipelined requests share one
   * timeout.
   */
  #waitedRead = 0;
  /** Number of requests received, excluding those that the fast path handled. */
  #frames = 0;
  /** True from a read until its last response is sent. */
  #isServing = false;
  #isFinishing = false;
  /**
   * Whether the client started with `PING`. Such a client handles `unavailable` by switching to
   * another node.
   */
  #supportsUnavailable = false;

  constructor(connection: ClientConnection, options: TextSessionOptions) {
    this.#connection = connection;
    this.#access = options.access;
    const { maxFrameBytes, budgets } = options;
    this.#clock = options.clock;
    this.#acceptedMs = options.acceptedMs;
    this.#scheduler = budgets.scheduler;
    this.#reports = budgets.reports;
    this.#startGate = budgets.startGate;
    this.#topics = options.topics;
    this.#responses = new ResponseMemory({ ...options, connection });
    this.#largeRequest = new LargeRequest({ ...options, connection });
    const retained = new RetainedBuffer(budgets.reads);
    this.#retained = retained;
    const mayRetain = (bytes: number) => retained.mayRetain(bytes);
    this.#reader = new FrameReader({ maxFrameBytes, mayRetain });
    this.#number = options.number;
    this.#fastPath = new PutFastPath({ ...options, connection });
  }

  /** Total size of the session's buffers, in bytes. */
  get bufferedBytes(): number {
    return this.#reader.bytes.length + this.#writer.lengthBytes;
  }

  get progress(): number {
    return this.#reads + this.#fastPath.completedReads;
  }

  get isMidRequest(): boolean {
    return !this.#isServing && this.#reader.isMidFrame;
  }

  /** Whether the client disconnects on its own when it receives `unavailable`. */
  get disconnectsByItself(): boolean {
    return this.#supportsUnavailable;
  }

  /**
   * Must be called for each request, because the broker is replaced when the node starts or stops.
   */
  #broker(): Broker {
    return this.#access.broker();
  }

  /** Stops reading, completes the in-flight requests, and closes the connection. */
  finish(): void {
    this.#stopReading();
    if (!this.#isServing && !this.#fastPath.isServing) this.#connection.close();
  }

  #stopReading(): void {
    this.#isFinishing = true;
    this.#fastPath.stop();
  }

  async run(): Promise<void> {
    try {
      if (
        this.#access.mustLogIn &&
        !await logIn(this.#connection, { logInWith: (secret) => this.#logInWith(secret) })
      ) return;
      await this.#serveReads();
    } finally {
      this.#connection.close();
      this.#retained.release();
      this.#largeRequest.detachReservation()?.();
    }
  }

  /**
   * Sends the reason and closes the connection. The reason is omitted while a request is in flight:
   * the client would mistake it for the response, and assume that a message was rejected although
   * it may still commit. For the same reason, requests that arrive later are not handled.
   */
  end(reason: string): void {
    const isInFlight = this.#isServing || this.#fastPath.isServing;
    if (this.#isFinishing || isInFlight) return this.#connection.close();
    this.#stopReading();
    const last = new ResponseWriter();
    last.error(reason);
    this.#connection.end(last.bytes);
  }

  /**
   * The read loop. Handles all buffered requests before the next read. It awaits only when
   * necessary, because an async call per step would dominate the cost of a request.
   */
  async #serveReads(): Promise<void> {
    while (!this.#isFinishing) {
      const reserving = this.#largeRequest.begin(this.#reader);
      const rejection = reserving === undefined ? undefined : await reserving.catch(errorText);
      if (rejection !== undefined) return await this.#endStream(rejection);
      const count = await this.#read();
      if (count === null || this.#isFinishing) return;
      this.#reads++;
      this.#isServing = true;
      this.#connection.meter.onRequest(this.#access);
      this.#reader.filled(count);
      this.#lastTopic = null;
      let status = this.#reader.next();
      const hasFrames = status === "frame";
      if (hasFrames) this.#largeRequest.stopStallTimer();
      while (status === "frame") {
        const busy = this.#handleFrame();
        if (busy !== undefined) await busy;
        status = this.#reader.next();
      }
      const flushed = this.#flushBatches();
      if (flushed !== undefined) await flushed;
      if (hasFrames) this.#largeRequest.detachReservation()?.();
      if (status === "impossible") return await this.#endStream(this.#tooLargeMessage());
      await this.#send();
      if (this.#scheduler.isTimeUp) await this.#scheduler.rest();
      this.#isServing = false;
    }
  }

  #read(): Promise<number | null> {
    const into = this.#reader.space();
    return (this.#reader.isMidFrame ? null : this.#fastPath.read(into)) ??
      this.#connection.read(into);
  }

  #tooLargeMessage(): string {
    return `a frame of ${this.#reader.announcedBytes} bytes exceeds the limit of ` +
      `${this.#reader.maxFrameBytes}${CLOSING_SUFFIX}`;
  }

  /** Rejects a frame without reading it. The remaining input cannot be parsed after that. */
  async #endStream(reason: string): Promise<void> {
    this.#isServing = true;
    this.#writer.error(reason);
    await this.#send();
    await this.#discardInput();
    this.#isServing = false;
  }

  /**
   * Reads and discards the remaining input. Closing with unread input resets the connection, and
   * the client could lose the error response.
   */
  async #discardInput(): Promise<void> {
    const scratch = this.#reader.bytes;
    const endMs = this.#clock.nowMs() + DISCARD_MS_MAX;
    for (let count: number | null = 0; count !== null && this.#clock.nowMs() < endMs;) {
      const timer = this.#clock.after(DISCARD_IDLE_MS, () => this.#connection.close());
      count = await this.#connection.read(scratch).finally(() => timer.cancel());
    }
  }

  /**
   * Handles one request. A `PUT` or `GET` is batched with adjacent ones where possible. Any other
   * request first flushes the batch. Returns `undefined` if there is nothing to wait for, because a
   * promise would dominate the cost per message.
   */
  #handleFrame(): Promise<void> | undefined {
    const { bytes, start, end } = this.#reader;
    const request = this.#request;
    const kind = parseRequest(bytes, start, end, request);
    if (this.#startGate.isClosed && this.#mustWait(kind)) return this.#handleAfterStart();
    this.#frames++;
    if (kind === "PUT") {
      return this.#addToBatch(this.#topics.intern(bytes, request.topicStart, request.nameEnd));
    }
    const topic = this.#topics.intern(bytes, request.topicStart, request.topicEnd);
    if (kind === "GET" && this.#gets?.topic === topic) {
      this.#gets.count++;
      return undefined;
    }
    return this.#flushAndHandle(kind, topic);
  }

  /**
   * Whether a request waits for a starting node. `PING` is a health probe, and `AUTH` waits only if
   * it fails.
   */
  #mustWait(kind: RequestKind): boolean {
    return kind !== "PING" && kind !== "AUTH" && this.#waitedRead < this.#reads;
  }

  async #handleAfterStart(): Promise<void> {
    this.#waitedRead = this.#reads;
    await this.#send();
    await this.#startGate.wait();
    await this.#handleFrame();
  }

  #addToBatch(topic: string): Promise<void> | undefined {
    const { payloadStart: start, payloadEnd: end } = this.#request;
    if (this.#gets || this.#values.isFullFor(end - start)) {
      return this.#addToNextBatch(topic);
    }
    const { index } = this.#request;
    const partition = index < 0 ? this.#partitionFor(topic) : partitionName(topic, index);
    this.#values.add(partition, this.#reader.bytes.subarray(start, end));
    return undefined;
  }

  /**
   * A separate method, because a closure in `#addToBatch` would allocate a context on every call.
   */
  async #addToNextBatch(topic: string): Promise<void> {
    await this.#flushBatches();
    await this.#maybeYield();
    await this.#addToBatch(topic);
  }

  /** Returns the partition for messages without a key. */
  #partitionFor(topic: string): string {
    if (this.#lastTopic !== topic) {
      this.#lastPartition = this.#broker().partitions.forConnection(topic, this.#number);
      this.#lastTopic = topic;
    }
    return this.#lastPartition;
  }

  async #flushAndHandle(
    kind: Exclude<RequestKind, "PUT">,
    topic: string,
  ): Promise<void> {
    const flushed = this.#flushBatches();
    if (flushed !== undefined) await flushed;
    if (kind === "GET") this.#gets = { topic, count: 1 };
    else {
      // Hundreds of connections may have sent a command in this event loop turn.
      const turn = this.#scheduler.admit("command", COMMAND_MS);
      if (turn !== undefined) await turn;
      await this.#respond(kind, topic);
      this.#scheduler.finish("command", COMMAND_MS);
    }
    // Don't yield before sending a small final response, because other clients may keep the node
    // busy.
    if (this.#reader.bufferedBytes === 0) return;
    // L3: throttle here, because the requests pipelined after `AUTH` were read before the user was
    // known.
    if (kind === "AUTH") await this.#send().then(() => this.#connection.awaitQuota());
    await this.#maybeYield();
  }

  async #respond(
    kind: Exclude<RequestKind, "PUT" | "GET">,
    topic: string,
  ): Promise<void> {
    const broker = this.#broker();
    try {
      switch (kind) {
        case "error":
          return this.#writer.error(this.#request.error);
        case "REGISTER":
          await broker.register(
            topic,
            parseTopicSettings(new TextDecoder().decode(this.#payload())),
            { client: hostOf(this.#connection) },
          );
          return this.#writer.ok();
        case "STATE": {
          const [partition] = await broker.partitions.allOf(topic);
          return await this.#report(await broker.state(partition!));
        }
        case "METRICS":
          return await this.#report(await broker.raftReport());
        case "PING":
          // Only a first request is a handshake. Clients with a single address also send `PING`
          // after being idle.
          if (
            this.#frames === 1 && this.#fastPath.completedReads === 0 &&
            this.#clock.nowMs() - this.#acceptedMs < FIRST_PING_MS
          ) {
            this.#supportsUnavailable = true;
          }
          return this.#writer.ok();
        case "AUTH": // reauthentication, or authentication is optional
          await this.#logInWith(this.#payload());
          return this.#writer.ok();
        default:
          unreachable(kind);
      }
    } catch (error) {
      this.#writer.error(this.#connection.meter.onError(errorText(error)));
    }
  }

  /**
   * A starting node can verify the cluster password and the owner token at once, but may not know
   * its users yet.
   */
  async #logInWith(secret: Uint8Array): Promise<void> {
    const isStarting = this.#startGate.isClosed;
    try {
      await this.#access.logInWith(secret);
    } catch (error) {
      if (!isStarting) throw error;
      await this.#startGate.wait();
      await this.#access.logInWith(secret);
    }
  }

  /** Writes a status report. Concurrent requests share one report, which is serialized once. */
  async #report(report: NodeMetrics | TopicState): Promise<void> {
    this.#writer.json(await this.#reports.request(report, () => JSON.stringify(report)));
  }

  /**
   * Flushes large responses and yields to the event loop if the time slice is used up. Call it
   * between requests, because requests that need no I/O never yield on their own.
   */
  async #maybeYield(): Promise<void> {
    if (this.#writer.lengthBytes > RESPONSE_BYTES_MAX) await this.#send();
    if (!this.#scheduler.isTimeUp) return;
    const isShort = this.#reader.bufferedBytes === 0 &&
      this.#writer.lengthBytes <= REUSED_BUFFER_BYTES_MAX;
    await this.#scheduler.next(isShort ? "short" : "request");
  }

  /** Resolves when all buffered responses are written. */
  async #send(): Promise<void> {
    if (this.#writer.lengthBytes > 0) await this.#connection.write(this.#writer.bytes);
    this.#writer.clear(REUSED_BUFFER_BYTES_MAX);
  }

  #payload(): Uint8Array {
    const { payloadStart, payloadEnd } = this.#request;
    return this.#reader.bytes.subarray(payloadStart, payloadEnd);
  }

  /** Handles the current batch of either `PUT`s or `GET`s. Returns `undefined` if it is empty. */
  #flushBatches(): Promise<void> | undefined {
    if (!this.#values.isEmpty) {
      return this.#values.finish(this.#broker(), this.#writer, this.#connection);
    }
    if (this.#gets === null) return undefined;
    const { topic, count } = this.#gets;
    this.#gets = null;
    return this.#handleGets(topic, count);
  }

  async #handleGets(topic: string, count: number): Promise<void> {
    const responses = this.#responses;
    // `consume` has no size limit, so a smaller reservation is of no use.
    const isGranted = count > SMALL_GETS_MAX && responses.limitOf(CONSUME_BYTES) === CONSUME_BYTES;
    if (isGranted) responses.reserve(CONSUME_BYTES);
    const countMax = isGranted ? count : SMALL_GETS_MAX;
    try {
      for (let left = count; left > 0;) {
        left -= await this.#consume(topic, { count: Math.min(left, countMax), left });
        await this.#maybeYield();
      }
      if (isGranted) await this.#send();
    } finally {
      responses.shrink(0);
    }
  }

  /**
   * Answers some of the `left` pipelined `GET`s for one topic, and returns how many. It consumes up
   * to `count` messages, and writes one response for each. If the topic then has no more messages,
   * the remaining `GET`s get an empty response. After a failure, all get the error.
   */
  async #consume(
    topic: string,
    { count, left }: { count: number; left: number },
  ): Promise<number> {
    try {
      const consumed = await this.#broker().consume(topic, count);
      this.#responses.countSent(consumed.bytes.length);
      this.#connection.meter.onConsumed(topic, consumed.bytes.length);
      const writer = this.#writer;
      const entries = new RecordReader(consumed.bytes);
      while (entries.next()) writer.okPayload(entries.bytes, entries.start, entries.end);
      if (!consumed.isExhausted) return consumed.count;
      for (let empty = left - consumed.count; empty > 0; empty--) writer.empty();
    } catch (error) {
      const writer = this.#writer;
      const text = this.#connection.meter.onError(errorText(error));
      for (let failed = left; failed > 0; failed--) writer.error(text);
    }
    return left;
  }
}
