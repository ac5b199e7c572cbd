/**
 * Serves one text protocol connection. `read_loop.ts` reads its requests and handles the `PUT`s.
 * This file handles the others, in order.
 *
 * Adjacent requests from one read are batched: `PUT`s become one append per partition, `GET`s for
 * one topic become one consume call, and `REGISTER`s share a commit of the metadata.
 *
 * The byte-rate quota never delays a login, only the requests after it (rule L3 in
 * docs/internals/memory.md).
 *
 * @module
 */

import type { NodeMetrics, TopicState } from "../../../wire/report_types.ts";
import { CLOSING_SUFFIX, type RequestKind, ResponseWriter } from "../../../wire/mod.ts";
import { RecordReader } from "../../../storage/mod.ts";
import { type Clock, hostOf, type Scheduler, unreachable } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { Access } from "../../auth/mod.ts";
import { READ_BYTES_MAX, type SharedReports } from "../../common/mod.ts";
import {
  type AcceptedClient,
  type ClientConnection,
  ResponseMemory,
  type Session,
  type StartGate,
} from "../mod.ts";
import { errorText } from "./error_text.ts";
import { logIn } from "./login.ts";
import { ReadLoop, type ReadLoopOptions, REUSED_BUFFER_BYTES_MAX } from "./read_loop.ts";
import { parseTopicSettings } from "./settings_text.ts";

/** Size at which buffered responses are flushed even if more requests are pending, in bytes. */
const RESPONSE_BYTES_MAX = 32 * 1024;
/** Memory to reserve for the responses to a large batch of `GET`s, in bytes. */
const CONSUME_BYTES = READ_BYTES_MAX + RESPONSE_BYTES_MAX;
/** Estimated CPU time of a command that neither appends nor reads records, in milliseconds. */
const COMMAND_MS = 0.25;
/** Maximum number of `REGISTER`s that run at once. */
const REGISTERS_MAX = 64;
/** Maximum number of `GET`s in a batch. */
const GETS_MAX = 8192;
/** Maximum number of `GET`s in a batch that needs no reservation. */
const SMALL_GETS_MAX = 16;
/**
 * A client declares that it switches nodes on the error `unavailable` by sending `PING` as its
 * first request, within this many milliseconds of connecting. A later `PING` declares nothing. It
 * is a health check, which clients send after 5 idle seconds (client/transport/dispatcher.ts).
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
export type TextSessionOptions = ReadLoopOptions & Pick<AcceptedClient, "acceptedMs">;

/**
 * Owns the state of one text connection. The client listener calls `run`, which returns when the
 * connection closes.
 */
export class ClientSession implements Session {
  readonly #connection: ClientConnection;
  readonly #access: Access;
  readonly #loop: ReadLoop;
  readonly #writer: ResponseWriter;
  readonly #responses: ResponseMemory;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #reports: SharedReports;
  readonly #startGate: StartGate;
  readonly #acceptedMs: number;
  /**
   * Whether the client started with `PING`. Such a client handles `unavailable` by switching to
   * another node.
   */
  #supportsUnavailable = false;

  constructor(connection: ClientConnection, options: TextSessionOptions) {
    this.#connection = connection;
    this.#access = options.access;
    const { budgets } = options;
    this.#clock = options.clock;
    this.#acceptedMs = options.acceptedMs;
    this.#scheduler = budgets.scheduler;
    this.#reports = budgets.reports;
    this.#startGate = budgets.startGate;
    this.#responses = new ResponseMemory({ ...options, connection });
    this.#loop = new ReadLoop(connection, options);
    this.#writer = this.#loop.writer;
  }

  /** Total size of the session's buffers, in bytes. */
  get bufferedBytes(): number {
    return this.#loop.reader.bytes.length + this.#writer.lengthBytes;
  }

  get progress(): number {
    return this.#loop.reads;
  }

  get isMidRequest(): boolean {
    return !this.#loop.isServing && this.#loop.reader.isMidFrame;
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
    this.#loop.isStopping = true;
    if (!this.#loop.isServing) this.#connection.close();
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
      this.#loop.release();
    }
  }

  /**
   * Sends the reason and closes the connection. The reason is omitted while a request is in flight:
   * the client would mistake it for the response, and assume that a message was rejected although
   * it may still commit. For the same reason, requests that arrive later are not handled.
   */
  end(reason: string): void {
    if (this.#loop.isStopping || this.#loop.isServing) return this.#connection.close();
    this.#loop.isStopping = true;
    const last = new ResponseWriter();
    last.error(reason);
    this.#connection.end(last.bytes);
  }

  async #serveReads(): Promise<void> {
    const loop = this.#loop;
    for (let event = await loop.next(); event !== null; event = await loop.next()) {
      if (typeof event === "object") return await this.#endStream(event.rejection);
      if (event === "impossible") return await this.#endStream(this.#tooLargeMessage());
      if (event === "starting") await loop.send().then(() => this.#startGate.wait());
      else if (event === "pause") await this.#maybeYield();
      else if (event === "GET") await this.#handleGets();
      else await this.#handleCommand(event);
    }
  }

  #tooLargeMessage(): string {
    const { announcedBytes, maxFrameBytes } = this.#loop.reader;
    return `a frame of ${announcedBytes} bytes exceeds the limit of ${maxFrameBytes}${CLOSING_SUFFIX}`;
  }

  /** Rejects a frame without reading it. The remaining input cannot be parsed after that. */
  async #endStream(reason: string): Promise<void> {
    this.#loop.isServing = true;
    this.#writer.error(reason);
    await this.#loop.send();
    await this.#discardInput();
    this.#loop.isServing = false;
  }

  /**
   * Reads and discards the remaining input. Closing with unread input resets the connection, and
   * the client could lose the error response.
   */
  async #discardInput(): Promise<void> {
    const scratch = this.#loop.reader.bytes;
    const endMs = this.#clock.nowMs() + DISCARD_MS_MAX;
    for (let count: number | null = 0; count !== null && this.#clock.nowMs() < endMs;) {
      const timer = this.#clock.after(DISCARD_IDLE_MS, () => this.#connection.close());
      count = await this.#connection.read(scratch).finally(() => timer.cancel());
    }
  }

  async #handleCommand(kind: Exclude<RequestKind, "PUT" | "GET">): Promise<void> {
    const loop = this.#loop;
    // Hundreds of connections may have sent a command in this event loop turn.
    const turn = this.#scheduler.admit("command", COMMAND_MS);
    if (turn !== undefined) await turn;
    await (kind === "REGISTER" ? this.#registerAdjacent() : this.#respond(kind, loop.topic));
    this.#scheduler.finish("command", COMMAND_MS);
    // Don't yield before sending a small final response, because other clients may keep the node
    // busy.
    if (loop.reader.bufferedBytes === 0) return;
    // L3: throttle here, because the requests pipelined after `AUTH` were read before the user was
    // known.
    if (kind === "AUTH") await loop.send().then(() => this.#connection.awaitQuota());
    await this.#maybeYield();
  }

  /** A second request for a topic starts a new batch, because it depends on the first. */
  async #registerAdjacent(): Promise<void> {
    const started = new Map<string, Promise<void>>();
    const isNew = (topic: string) => started.size < REGISTERS_MAX && !started.has(topic);
    do started.set(this.#loop.topic, this.#register(this.#loop.topic)); while (
      this.#loop.takeAdjacent("REGISTER", isNew)
    );
    for (const result of await Promise.allSettled(started.values())) {
      if (result.status === "fulfilled") this.#writer.ok();
      else this.#writer.error(this.#connection.meter.onError(errorText(result.reason)));
    }
  }

  async #register(topic: string): Promise<void> {
    const spec = parseTopicSettings(new TextDecoder().decode(this.#payload()));
    await this.#broker().register(topic, spec, { client: hostOf(this.#connection) });
  }

  async #respond(
    kind: Exclude<RequestKind, "PUT" | "GET" | "REGISTER">,
    topic: string,
  ): Promise<void> {
    const broker = this.#broker();
    try {
      switch (kind) {
        case "error":
          return this.#writer.error(this.#loop.request.error);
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
            this.#loop.frames === 1 &&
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
    if (this.#writer.lengthBytes > RESPONSE_BYTES_MAX) await this.#loop.send();
    if (!this.#scheduler.isTimeUp) return;
    const isShort = this.#loop.reader.bufferedBytes === 0 &&
      this.#writer.lengthBytes <= REUSED_BUFFER_BYTES_MAX;
    await this.#scheduler.next(isShort ? "short" : "request");
  }

  #payload(): Uint8Array {
    const { payloadStart, payloadEnd } = this.#loop.request;
    return this.#loop.reader.bytes.subarray(payloadStart, payloadEnd);
  }

  async #handleGets(): Promise<void> {
    const { topic } = this.#loop;
    const isSame = (next: string) => next === topic;
    let count = 1;
    while (count < GETS_MAX && this.#loop.takeAdjacent("GET", isSame)) count++;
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
      if (isGranted) await this.#loop.send();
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
