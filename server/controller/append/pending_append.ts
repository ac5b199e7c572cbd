/**
 * The life cycle of an append, which is a group of record batches for one partition.
 *
 * | state | meaning | next |
 * | ----- | ------- | ---- |
 * | `accumulating` | Accepts batches, in the accumulator or in a queue, and then waits for flow control. | `local`, `routed`, `early`, `done` |
 * | `local` | In flight on the local segment. This fast path allocates no promise. | `decided` |
 * | `early` | Like `local`, but not yet at the head of its queue. | `local`, `held`, `done` |
 * | `held` | An early append that has an outcome and waits to reach the head. | `routed`, `done` |
 * | `decided` | Has an outcome and waits for the next microtask. | `routed`, `done` |
 * | `routed` | In flight in `sendToLeader`, which forwards, waits or retries. | `done` |
 * | `done` | Its waiters were notified, or it was merged into another append. | |
 *
 * @module
 */

import { type AppendWaiter, type RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { NO_ITEMS, withItem } from "../../../world/mod.ts";
import {
  errorCodeOf,
  explicitValueOf,
  OutcomeUnknownError,
  type SettingValues,
  type TransactionalWrite,
  UnavailableError,
  wireMessage,
} from "../../common/mod.ts";
import {
  isSequencedBatch,
  maxTimestampOf,
  recordCountOf,
  type ValueBatches,
} from "../../records/mod.ts";
import { openSegmentOf, TOPIC_SETTINGS, type TopicInfo } from "../../metadata/mod.ts";
import {
  type BatchesWaiter,
  type BatchResult,
  type Flow,
  type FlowControl,
  type OpenSegment,
  SMALL_BYTES_MAX,
  type Ticket,
} from "../../replication/mod.ts";
import { isNotLeading, type Routes } from "../routing/routes.ts";
import { BatchChecks } from "./batch_checks.ts";
import type { AppendBuffers } from "./append_buffers.ts";
import { sendToLeader } from "./forward.ts";
import { PutValues } from "./put_values.ts";
import type { RejectedBatches } from "./rejected_batches.ts";

/** Selects the window for partitions that local metadata lacks. */
const NO_LEADER = 0;
/** The age from which an append in flight is slow, in milliseconds. */
const SLOW_MS = 10;
const OVERLOADED = "the node is overloaded, and has appended nothing; retry, or send less";
const HUNG_UP = "the connection was closed while the append waited, so nothing was appended";

type AppendState = "accumulating" | "local" | "early" | "held" | "decided" | "routed" | "done";

/** Callbacks for the outcome of a batch, which avoid a promise. They must not throw. */
export interface BatchWaiter extends AppendWaiter {
  /** `appendMs` is the batch's timestamp if the topic uses `LogAppendTime`. */
  resolve(firstOffset: number, appendMs?: number): void;
}

/**
 * No-op waiter for all batches of a `PUT` except the first. These batches have no sequence numbers,
 * so they always have the same outcome as the first batch.
 */
const NO_WAITER: BatchWaiter = { resolve() {}, reject() {} };

/** A queue that has batches in an append. */
export interface AppendListener {
  /**
   * Called once, after all waiters. `error` is set if the entire append failed, and `hasRejections`
   * if any batch did.
   */
  onAppendDone(error: unknown, hasRejections: boolean): void;
  /** Called when the append was sent, or flow control has admitted it. */
  maybeSendEarly(): void;
}

/** The producer of a transactional append. */
export interface TransactionalProducer {
  readonly write: TransactionalWrite;
  /** Batches with the same key can share an append. */
  readonly key: string;
}

/** State shared by the appends of a node. */
export interface AppendContext {
  readonly routes: Routes;
  readonly buffers: AppendBuffers;
  readonly encoder: ValueBatches;
  readonly flowControl: FlowControl;
  /** Calls {@link PendingAppend.send} in a microtask. */
  readonly schedule: (append: PendingAppend) => void;
  readonly rejected: RejectedBatches;
  /** Only appends above this size are sent early. */
  readonly earlyBytes: number;
}

/** Owns a copy of an append's batches, and their waiters. `Accumulator` creates and sends it. */
export class PendingAppend implements BatchesWaiter {
  readonly partition: string;
  /** `null` if the batches are not transactional. */
  readonly producer: TransactionalProducer | null;
  /** Whether any batch is from an idempotent producer. */
  isSequenced = false;
  /** The result of each batch, set by the local segment. Valid only after {@link resolve}. */
  results: readonly BatchResult[] = NO_ITEMS;
  #state: AppendState = "accumulating";
  /** See `AppendRequest.hasPuts`. */
  #hasPuts = false;
  /** The values that are not encoded yet. */
  #puts: PutValues | null = null;
  readonly #context: AppendContext;
  /** The flow of the connection that has sent the first batch. */
  readonly flow: Flow;
  /** Whether it also has batches of other flows. */
  isShared = false;
  readonly #arrivedMs: number;
  #ticket: Ticket | null = null;
  readonly #bytesMax: number;
  readonly #records: RecordBatchBuilder;
  /** One waiter per batch, in order. */
  #waiters: readonly BatchWaiter[] = NO_ITEMS;
  #listeners: readonly AppendListener[] = NO_ITEMS;
  /**
   * The local segment to whose log this append was written, committed or not. `null` if there is
   * none.
   */
  #loggedIn: OpenSegment | null = null;
  /**
   * How often the writer of `#loggedIn` had undone appends when this append was written. If the
   * writer's count is now higher, this append may no longer be in the log.
   */
  #rollbacks = 0;
  /** The error from the local segment, or `null`. */
  #error: unknown = null;
  /**
   * The versions of the topic and of its settings against which all batches were checked.
   * `undefined` if they must be checked again.
   */
  #checkedTopic: TopicInfo | undefined;
  #checkedSettings: SettingValues | undefined;
  /**
   * The checks of the connection, if the append has a single batch that was not checked on arrival.
   */
  #deferredChecks: BatchChecks | null = null;

  constructor(
    context: AppendContext,
    options: {
      partition: string;
      producer: TransactionalProducer | null;
      flow: Flow;
      bytesMax: number;
      topic: TopicInfo | undefined;
    },
  ) {
    this.partition = options.partition;
    this.producer = options.producer;
    this.#context = context;
    this.flow = options.flow;
    this.#arrivedMs = context.routes.clock.nowMs();
    this.#bytesMax = options.bytesMax;
    this.#records = context.buffers.acquire();
    this.#checkedTopic = options.topic;
    this.#checkedSettings = options.topic?.settings;
  }

  get lengthBytes(): number {
    return this.#records.lengthBytes + (this.#puts?.lengthBytes ?? 0);
  }

  /** Whether the append was sent before it reached the head of its queue. */
  get isEarly(): boolean {
    return this.#state === "early" || this.#state === "held";
  }

  /** Whether batches of this size and producer can be added. */
  accepts(lengthBytes: number, producer: TransactionalProducer | null): boolean {
    return this.#state === "accumulating" && this.lengthBytes + lengthBytes <= this.#bytesMax &&
      producer?.key === this.producer?.key && !this.isCheckDeferred && this.#ticket === null;
  }

  get isCheckDeferred(): boolean {
    return this.#deferredChecks !== null;
  }

  /** Makes the first attempt check the append's batch. The append accepts no further batches. */
  deferCheck(checks: BatchChecks): void {
    this.#deferredChecks = checks;
    this.#checkedTopic = undefined;
  }

  /** Adds a copy of a batch. */
  add(batch: Uint8Array, waiter: BatchWaiter): void {
    const messages = recordCountOf(batch);
    this.#records.addBatch(batch, { messages, timestampMs: maxTimestampOf(batch) });
    this.#waiters = withItem(this.#waiters, waiter);
    this.isSequenced ||= isSequencedBatch(batch, 0);
  }

  /** Adds `PUT` values. Their bytes must not change until the waiter is called. */
  addValues(values: readonly Uint8Array[], waiter: BatchWaiter): void {
    this.isShared ||= this.#puts !== null;
    this.#puts ??= new PutValues();
    this.#puts.add(values, waiter);
  }

  /**
   * Encodes the values in place, which saves a copy. The timestamp is the cluster's agreed
   * wall-clock time, so a node with a slow clock doesn't backdate messages.
   */
  #encode(puts: PutValues): void {
    const { encoder, routes } = this.#context;
    const settings = routes.partitionNow(this.partition)?.topic.settings ?? {};
    this.#puts = null;
    this.#hasPuts = true;
    this.#waiters = withItem(this.#waiters, puts);
    const batches = encoder.encodeBatchesInto(this.#records, puts.values, {
      timestampMs: encoder.dateMs(this.#arrivedMs),
      batchBytesMax: explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings) ?? Infinity,
    });
    for (let index = 1; index < batches; index++) {
      this.#waiters = withItem(this.#waiters, NO_WAITER);
    }
    puts.values.length = 0; // release the views before the commit
  }

  /** Moves the batches of `other` into this append. `other` must have no listeners. */
  merge(other: PendingAppend): void {
    const { bytes, count } = other.#records;
    this.#records.addPacked(bytes, 0, bytes.length, count);
    for (const waiter of other.#waiters) this.#waiters = withItem(this.#waiters, waiter);
    if (!other.#isCheckedFor(this.#checkedTopic)) this.#checkedTopic = undefined;
    this.isShared ||= other.flow !== this.flow;
    other.#markDone();
  }

  addListener(listener: AppendListener): void {
    this.#listeners = withItem(this.#listeners, listener);
  }

  /** Makes the first attempt, as soon as flow control admits it. */
  send(): void {
    const { flow } = this;
    if (this.#puts !== null) this.#encode(this.#puts);
    const ticket = this.#requestAdmission();
    if (flow.isGone && !this.isShared && (ticket.hasWaited || flow.sender === "dropped")) {
      flow.sender = "dropped";
      return this.fail(new UnavailableError(HUNG_UP));
    }
    if (ticket.state.name === "waiting") {
      ticket.onAdmitted = () => this.#context.schedule(this);
      ticket.onExpired = () => this.fail(new UnavailableError(OVERLOADED));
      return;
    }
    const led = this.#context.routes.segments.leaderSegment(this.partition);
    const isLocal = led !== undefined && this.#maySkipRouting(led) &&
      this.#maybeAppendTo(led, "local");
    if (!isLocal) this.#route();
    for (const listener of this.#listeners) listener.maybeSendEarly();
  }

  /**
   * Asks flow control, which limits the bytes in flight to each leader, to admit this append. Call
   * it only after the connection's earlier appends to the partition are admitted. Otherwise this
   * one could use up the limit while it waits for a predecessor, which then could never be
   * admitted.
   */
  #requestAdmission(): Ticket {
    if (this.#ticket !== null) return this.#ticket;
    const { flowControl, routes } = this.#context;
    const info = routes.partitionNow(this.partition);
    const window = flowControl.windowOf(
      info === undefined ? NO_LEADER : openSegmentOf(info).leader,
    );
    // The first of many senders must not pay for all of them.
    const payer = this.isShared && this.lengthBytes > SMALL_BYTES_MAX
      ? this.flow.standIn()
      : this.flow;
    this.#ticket = window.request(payer, {
      key: this.producer?.key ?? this.partition,
      lengthBytes: this.lengthBytes,
    });
    return this.#ticket;
  }

  /** Sends a large append immediately if it can directly follow `previous` in the local log. */
  maybeSendEarly(previous: PendingAppend, queue: AppendListener): void {
    const led = previous.#loggedIn;
    if (led === null || this.producer !== null || this.flow.isGone) return;
    if (this.lengthBytes <= this.#context.earlyBytes && !previous.#isLightAndSlow) return;
    if (!this.#isCheckedFor(this.#context.routes.partitionNow(this.partition)?.topic)) return;
    const ticket = this.#requestAdmission();
    if (ticket.state.name === "waiting") ticket.onAdmitted ??= () => queue.maybeSendEarly();
    else this.#maybeAppendTo(led, "early", previous.#rollbacks);
  }

  /**
   * Whether this append has been pending for at least `SLOW_MS`, although its sender is within its
   * fair share of flow control ("light"). That happens while a bulk load slows all commits. The
   * sender's next append is then written without waiting for this one's commit, even if it is
   * small, so that it doesn't wait for two slow commits.
   */
  get #isLightAndSlow(): boolean {
    const ticket = this.#ticket;
    return ticket?.state.name === "light" &&
      this.#context.routes.clock.nowMs() - ticket.requestedMs >= SLOW_MS;
  }

  /**
   * Promotes an early append. It completes synchronously if possible, so one commit needs one
   * socket write.
   */
  becomeHead(): void {
    if (this.#state === "held") this.#complete();
    else this.#state = "local";
  }

  /**
   * Whether the append can go straight to the local segment `led`, without the retry loop of
   * `Routes.callLeader`. It can't in these cases:
   *
   * - It is transactional, and must first join its transaction.
   * - Any segment is marked as unavailable. Only `callLeader` clears such a mark early.
   * - Metadata has another open segment, or the append wasn't validated for the topic as it is now.
   */
  #maySkipRouting(led: OpenSegment): boolean {
    const { routes } = this.#context;
    if (this.producer !== null || routes.hasUnavailable) return false;
    const info = routes.partitionNow(this.partition);
    // Metadata may already have the next segment while this one is not yet closed.
    return info !== undefined && openSegmentOf(info).number === led.number &&
      this.#isCheckedFor(info.topic);
  }

  #isCheckedFor(topic: TopicInfo | undefined): boolean {
    return topic === this.#checkedTopic && topic?.settings === this.#checkedSettings;
  }

  /**
   * Validates the batches, unless that was already done with the topic's current settings. The
   * topic may have been created, altered or re-created while the append waited.
   *
   * If several senders' batches fail together, all get a retriable error, because only one may be
   * at fault. Each retry is validated alone when it arrives, and gets its own result.
   */
  #maybeCheck(): Promise<void> | undefined {
    const topic = this.#context.routes.partitionNow(this.partition)?.topic;
    return topic === undefined || this.#isCheckedFor(topic) ? undefined : this.#check(topic);
  }

  async #check(topic: TopicInfo): Promise<void> {
    const { routes } = this.#context;
    const { settings } = topic;
    const checks = this.#deferredChecks ?? new BatchChecks(routes);
    try {
      for (const reader = new RecordReader(this.#records.bytes); reader.next();) {
        const batch = reader.payload();
        const isChecked = checks.maybeCheck(batch, topic, { isDeferred: this.isCheckDeferred });
        if (!isChecked) await checks.checkInSlices(batch, topic);
        reader.largestTimestampMs = maxTimestampOf(batch);
      }
    } catch (error) {
      if (this.#waiters.length === 1) throw error;
      const text = `nothing was appended, because ${topic.name} has changed: ${wireMessage(error)}`;
      throw new UnavailableError(text);
    }
    this.#checkedTopic = topic;
    this.#checkedSettings = settings;
  }

  /** Returns false, without side effects, if the segment can't accept the append immediately. */
  #maybeAppendTo(led: OpenSegment, state: "local" | "early", rollbacks?: number): boolean {
    const endBefore = led.writer.log.endOffset;
    if (this.#hasPuts) led.writer.applyPutLimit();
    this.#state = state; // set first, because the segment may reject it synchronously
    const isAccepted = led.batches.maybeAppendFor(this, this.#records, rollbacks);
    if (isAccepted) this.#recordAppended(led, endBefore);
    else this.#state = "accumulating";
    return isAccepted;
  }

  /**
   * All retries must use this method, because only `Routes.callLeader` enforces one deadline across
   * attempts.
   */
  #route(): void {
    const { routes } = this.#context;
    const { partition, producer } = this;
    const led = routes.segments.leaderSegment(partition);
    const endBefore = led?.writer.log.endOffset ?? Infinity;
    this.#state = "routed";
    const write = producer?.write ?? null;
    const request = { partition, batch: this.#records, write, hasPuts: this.#hasPuts };
    sendToLeader(routes, request, () => this.#maybeCheck())
      .then((results) => this.#succeed(results), (error) => this.fail(error));
    this.#recordAppended(led, endBefore);
  }

  #recordAppended(led: OpenSegment | undefined, endBefore: number): void {
    this.#loggedIn = led !== undefined && led.writer.log.endOffset > endBefore ? led : null;
    this.#rollbacks = this.#loggedIn?.writer.rollbacks ?? 0;
  }

  /** Called by the local segment when the append is committed. */
  resolve(): void {
    this.#decide(null);
  }

  /** Called by the local segment when the append fails. */
  reject(error: unknown): void {
    this.#decide(error);
  }

  /** A segment may report more than one outcome. Only the first is used. */
  #decide(error: unknown): void {
    if (this.#state !== "local" && this.#state !== "early") return;
    this.#error = error;
    this.#state = this.#state === "early" ? "held" : "decided";
    // The segment writer reports outcomes in the middle of an operation, and is not reentrant.
    if (this.#state === "decided") Promise.resolve().then(() => this.#complete());
  }

  /** Handles the outcome from the local segment. */
  #complete(): void {
    if (this.#error === null) this.#succeed(this.results);
    else if (isNotLeading(this.#error)) this.#route();
    else this.fail(this.#error);
  }

  #succeed(results: readonly BatchResult[]): void {
    const hasRejections = results.some(isError);
    if (hasRejections) this.#recordRejected(results);
    this.#markDone({ isCommitted: !hasRejections });
    for (let index = 0; index < this.#waiters.length; index++) {
      const waiter = this.#waiters[index]!;
      const result = results[index] ??
        new OutcomeUnknownError("the leader's response has no result for this batch");
      if (typeof result === "number") waiter.resolve(result);
      else if ("appendMs" in result) waiter.resolve(result.offset, result.appendMs);
      else waiter.reject(result);
    }
    for (const listener of this.#listeners) listener.onAppendDone(undefined, hasRejections);
  }

  /** Records the batches that the leader wants to have resent (`ProducerTable.accept`). */
  #recordRejected(results: readonly BatchResult[]): void {
    const reader = new RecordReader(this.#records.bytes);
    for (const result of results) {
      if (!reader.next()) return;
      if (!isError(result) || errorCodeOf(result) !== "unavailable") continue;
      this.#context.rejected.add(this.partition, reader.payload());
    }
  }

  /** Rejects all batches. */
  fail(error: unknown): void {
    this.#markDone();
    for (const waiter of this.#waiters) waiter.reject(error);
    for (const listener of this.#listeners) listener.onAppendDone(error, true);
  }

  #markDone({ isCommitted = false } = {}): void {
    this.#state = "done";
    if (isCommitted) this.#context.flowControl.onCommitted(this.flow, this.#arrivedMs);
    this.#ticket?.window.release(this.#ticket, isCommitted);
    this.#ticket = null;
    this.#context.buffers.release(this.#records);
  }
}

function isError(result: BatchResult): result is Error {
  return result instanceof Error;
}
