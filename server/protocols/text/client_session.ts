/**
 * One client connection: reads what has arrived, handles the requests in order, and sends the responses in one write.
 *
 * Adjacent requests from one read are handled together: `PUT`s as one batch per topic, `GET`s of one
 * topic as one consume. The next read waits for all responses. So the order needs no bookkeeping, a slow disk slows
 * down its clients, and a connection needs no more memory than its buffers.
 *
 * @module
 */

import type { NodeMetrics, TopicState } from "../../../client/wire/report_types.ts";
import {
  FrameReader,
  parseRequest,
  Request,
  type RequestKind,
  ResponseWriter,
  type TopicNames,
} from "../../../client/wire/mod.ts";
import { RecordReader } from "../../../storage/mod.ts";
import { type Clock, type Scheduler, unreachable } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { Access } from "../../auth/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import type { SharedReports } from "../../reports/mod.ts";
import {
  type BufferBudget,
  type ClientConnection,
  LongRequest,
  RetainedBuffer,
  type Session,
  type SessionBudgets,
} from "../mod.ts";
import { errorText } from "./error_text.ts";
import { logIn } from "./login.ts";
import type { PutParser } from "./put_parser.ts";
import { PutShortcut } from "./put_shortcut.ts";
import { parseTopicSettings } from "./settings_text.ts";
import { ValueAppends } from "./value_appends.ts";

/** So many bytes of responses are sent at once, even if there are more requests to handle. */
const RESPONSE_BYTES_MAX = 32 * 1024;
/** Buffer that a connection keeps for its next responses: 10,000 idle connections must be cheap. */
const KEPT_BYTES = 16 * 1024;
/** Budget for the responses to many `GET`s at once. */
const CONSUME_BYTES = READ_BYTES_MAX + RESPONSE_BYTES_MAX;
/** Estimate for a command that neither appends nor reads records, in milliseconds. */
const COMMAND_MS = 0.25;
/** Up to so many `GET`s at once need no budget. */
const SMALL_CONSUME_ENTRIES = 16;
/**
 * A `PING` that comes first, within so long, begins the connection, milliseconds. A later one tests an idle connection:
 * clients do that after 5 seconds (client/dispatcher.ts).
 */
const FIRST_PING_MS = 4_000;

/** After a frame that is too long, input is discarded until nothing has come for so long, milliseconds. */
const DISCARD_SILENCE_MS = 500;
/** Longest time to discard input, milliseconds. */
const DISCARD_MS_MAX = 30_000;

/** One per connection; `run` ends with the connection. */
export class ClientSession implements Session {
  readonly #connection: ClientConnection;
  readonly #access: Access;
  readonly #reader: FrameReader;
  readonly #retained: RetainedBuffer;
  readonly #responseBudget: BufferBudget;
  readonly #longRequest: LongRequest;
  readonly #maxFrameBytes: number;
  readonly #clock: Clock;
  readonly #turns: Scheduler;
  readonly #reports: SharedReports;
  readonly #request = new Request();
  readonly #topics: TopicNames;
  readonly #writer = new ResponseWriter();
  readonly #values = new ValueAppends();
  readonly #shortcut: PutShortcut;
  readonly #number: number;
  /** The topic of the last `PUT` of this read, and the partition that was chosen for it. */
  #lastTopic: string | null = null;
  #lastPartition = "";
  #gets: { topic: string; count: number } | null = null;
  readonly #acceptedMs: number;
  #reads = 0;
  /** Requests so far, but those of the shortcut. */
  #frames = 0;
  /** True between a read and the last of its responses. */
  #isServing = false;
  #isFinishing = false;
  /** The client began with `PING`: so it understands `unavailable`, and knows other nodes. */
  #supportsUnavailable = false;

  constructor(
    connection: ClientConnection,
    options: {
      access: Access;
      maxFrameBytes: number;
      budgets: SessionBudgets;
      topics: TopicNames;
      puts: PutParser;
      /** Differs from connection to connection, so that they use different partitions. */
      number: number;
      clock: Clock;
      acceptedMs: number;
      awaitQuota: () => Promise<void>;
    },
  ) {
    this.#connection = connection;
    this.#access = options.access;
    const { maxFrameBytes, budgets } = options;
    this.#clock = options.clock;
    this.#acceptedMs = options.acceptedMs;
    this.#turns = budgets.turns;
    this.#reports = budgets.reports;
    this.#topics = options.topics;
    this.#responseBudget = budgets.responses;
    this.#longRequest = new LongRequest(budgets, { awaitQuota: options.awaitQuota, connection });
    const retained = this.#retained = new RetainedBuffer(budgets.reads);
    const mayRetain = (bytes: number) => retained.mayRetain(bytes);
    this.#reader = new FrameReader({ maxFrameBytes, mayRetain });
    this.#number = options.number;
    this.#maxFrameBytes = maxFrameBytes;
    this.#shortcut = new PutShortcut({ ...options, connection });
  }

  /** Bytes that this session's buffers hold. */
  get bufferedBytes(): number {
    return this.#reader.bytes.length + this.#writer.lengthBytes;
  }

  get progress(): number {
    return this.#reads + this.#shortcut.answered;
  }

  get isMidRequest(): boolean {
    return !this.#isServing && this.#reader.isMidFrame;
  }

  /** Whether the client disconnects by itself when it gets `unavailable`. */
  get disconnectsByItself(): boolean {
    return this.#supportsUnavailable;
  }

  /** Called for each request: a node that starts or stops has another broker. */
  #broker(): Broker {
    return this.#access.broker();
  }

  /** Finishes the present requests, reads nothing more, and closes the connection. */
  finish(): void {
    this.#readNoMore();
    if (!this.#isServing && !this.#shortcut.isServing) this.#connection.close();
  }

  #readNoMore(): void {
    this.#isFinishing = true;
    this.#shortcut.stop();
  }

  async run(): Promise<void> {
    try {
      if (this.#access.mustLogIn && !await logIn(this.#connection, this.#access)) return;
      await this.#serveReads();
    } finally {
      this.#connection.close();
      this.#retained.release();
      this.#longRequest.arrived()?.();
    }
  }

  /**
   * Sends the reason, if possible, and closes the connection. Not while a request is being handled: the client would
   * take the reason for its response, and a message that is about to be committed for a refused one. ⛔ For the same
   * reason, nothing that still arrives is handled.
   */
  end(reason: string): void {
    const isInFlight = this.#isServing || this.#shortcut.isServing;
    if (this.#isFinishing || isInFlight) return this.#connection.close();
    this.#readNoMore();
    const last = new ResponseWriter();
    last.error(reason);
    this.#connection.end(last.bytes);
  }

  /**
   * Handles everything in a read before the next one, until the stream ends. It waits only where it must: a call of an
   * async function for each step would be a request's largest cost.
   */
  async #serveReads(): Promise<void> {
    while (!this.#isFinishing) {
      const room = this.#longRequest.begin(this.#reader.pendingBytes, this.#reader.bufferedBytes);
      const refusal = room === undefined ? undefined : await room.catch(errorText);
      if (refusal !== undefined) return await this.#endStream(refusal);
      const count = await this.#read();
      if (count === null || this.#isFinishing) return;
      this.#reads++;
      this.#isServing = true;
      this.#reader.filled(count);
      this.#lastTopic = null;
      let status = this.#reader.next();
      const hasFrames = status === "frame";
      if (hasFrames) this.#longRequest.received();
      while (status === "frame") {
        const busy = this.#handleFrame();
        if (busy !== undefined) await busy;
        status = this.#reader.next();
      }
      const flushed = this.#flushBatches();
      if (flushed !== undefined) await flushed;
      if (hasFrames) this.#longRequest.arrived()?.();
      if (status === "impossible") return await this.#endStream(this.#tooLong());
      await this.#send();
      if (this.#turns.isTimeUp) await this.#turns.rest();
      this.#isServing = false;
    }
  }

  #read(): Promise<number | null> {
    const into = this.#reader.space();
    return (this.#reader.isMidFrame ? null : this.#shortcut.read(into)) ??
      this.#connection.read(into);
  }

  #tooLong(): string {
    return `a frame of ${this.#reader.announcedBytes} bytes was announced, the limit is ` +
      `${this.#maxFrameBytes}: closing the connection`;
  }

  /** Answers a frame that isn't read. Nothing after it can be parsed. */
  async #endStream(reason: string): Promise<void> {
    this.#isServing = true;
    this.#writer.error(reason);
    await this.#send();
    await this.#discardInput();
    this.#isServing = false;
  }

  /**
   * Reads and discards what the client still sends. If the connection were closed in the middle, the client could lose
   * the response, too.
   */
  async #discardInput(): Promise<void> {
    const scrap = this.#reader.bytes;
    const endMs = this.#clock.nowMs() + DISCARD_MS_MAX;
    for (let count: number | null = 0; count !== null && this.#clock.nowMs() < endMs;) {
      const timer = this.#clock.after(DISCARD_SILENCE_MS, () => this.#connection.close());
      count = await this.#connection.read(scrap).finally(() => timer.cancel());
    }
  }

  /**
   * Adds the request to the present batch, or flushes that and handles the request. Returns nothing if there is nothing
   * to wait for: a promise per message would be its largest cost.
   */
  #handleFrame(): Promise<void> | undefined {
    const { bytes, start, end } = this.#reader;
    const request = this.#request;
    const kind = parseRequest(bytes, start, end, request);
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

  /** Apart, since a function that makes another one saves its arguments for that at each call. */
  async #addToNextBatch(topic: string): Promise<void> {
    await this.#flushAndPause();
    await this.#addToBatch(topic);
  }

  /** The partition for messages without a key. */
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
      // Hundreds of connections may have sent one in this turn.
      const turn = this.#turns.admit("command", COMMAND_MS);
      if (turn !== undefined) await turn;
      await this.#respond(kind, topic);
      this.#turns.finish("command", COMMAND_MS);
    }
    // A short response isn't kept for a turn: others may have much to do.
    if (this.#reader.bufferedBytes === 0) return;
    // ⛔ L3: the requests behind a login were read before their user was known.
    if (kind === "AUTH") await this.#send().then(() => this.#connection.awaitQuota());
    await this.#pause();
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
          );
          return this.#writer.ok();
        case "STATE": {
          const [partition] = await broker.partitions.allOf(topic);
          return await this.#report(await broker.state(partition!));
        }
        case "METRICS":
          return await this.#report(await broker.raftReport());
        case "PING":
          // Only a first request counts: clients that know one node also send `PING`, after idle times.
          if (
            this.#frames === 1 && this.#shortcut.answered === 0 &&
            this.#clock.nowMs() - this.#acceptedMs < FIRST_PING_MS
          ) {
            this.#supportsUnavailable = true;
          }
          return this.#writer.ok();
        case "AUTH": // after the first one, or where clients needn't log in
          await this.#access.logInWith(this.#payload());
          return this.#writer.ok();
        default:
          unreachable(kind);
      }
    } catch (error) {
      this.#writer.error(errorText(error));
    }
  }

  /** Simultaneous requests share a report, and its JSON is made once. */
  async #report(report: NodeMetrics | TopicState): Promise<void> {
    this.#writer.json(await this.#reports.ask(report, () => JSON.stringify(report)));
  }

  /**
   * Call between two requests. Others get their turn: requests that need neither disk nor other nodes never wait by
   * themselves.
   */
  async #pause(): Promise<void> {
    const limited = this.#limitResponses();
    if (limited !== undefined) await limited;
    if (!this.#turns.isTimeUp) return;
    const isShort = this.#reader.bufferedBytes === 0 &&
      this.#writer.lengthBytes <= KEPT_BYTES;
    await this.#turns.next(isShort ? "short" : "request");
  }

  /** Resolves when the client has received all responses. */
  async #send(): Promise<void> {
    if (this.#writer.lengthBytes > 0) await this.#connection.write(this.#writer.bytes);
    this.#writer.clear(KEPT_BYTES);
  }

  /** Sends responses when there are many. */
  #limitResponses(): Promise<void> | undefined {
    return this.#writer.lengthBytes > RESPONSE_BYTES_MAX ? this.#send() : undefined;
  }

  #payload(): Uint8Array {
    const { payloadStart, payloadEnd } = this.#request;
    return this.#reader.bytes.subarray(payloadStart, payloadEnd);
  }

  /** Handles what was collected, which is of one kind. Returns nothing if there is nothing. */
  #flushBatches(): Promise<void> | undefined {
    if (!this.#values.isEmpty) return this.#values.finish(this.#broker(), this.#writer);
    if (this.#gets === null) return undefined;
    const { topic, count } = this.#gets;
    this.#gets = null;
    return this.#handleGets(topic, count);
  }

  async #flushAndPause(): Promise<void> {
    await this.#flushBatches();
    await this.#pause();
  }

  async #handleGets(topic: string, count: number): Promise<void> {
    const budget = this.#responseBudget;
    const isGranted = count > SMALL_CONSUME_ENTRIES && budget.take(CONSUME_BYTES);
    const mostAtOnce = isGranted ? count : SMALL_CONSUME_ENTRIES;
    try {
      for (let left = count; left > 0;) {
        left -= await this.#consume(topic, { count: Math.min(left, mostAtOnce), left });
        await this.#pause();
      }
      if (isGranted) await this.#send();
    } finally {
      if (isGranted) budget.give(CONSUME_BYTES);
    }
  }

  /**
   * Responds to at most `count` of the `left` remaining `GET`s, or to all of them if the topic has no more entries.
   * Returns how many.
   */
  async #consume(
    topic: string,
    { count, left }: { count: number; left: number },
  ): Promise<number> {
    try {
      const taken = await this.#broker().consume(topic, count);
      const writer = this.#writer;
      const entries = new RecordReader(taken.bytes);
      while (entries.next()) writer.okPayload(entries.bytes, entries.start, entries.end);
      if (!taken.isExhausted) return taken.count;
      for (let empty = left - taken.count; empty > 0; empty--) writer.empty();
    } catch (error) {
      const writer = this.#writer;
      for (let failed = left; failed > 0; failed--) writer.error(errorText(error));
    }
    return left;
  }
}
