/**
 * One append: record batches for one partition, from the accumulator to their responses.
 *
 * | state | meaning | next |
 * | ----- | ------- | ---- |
 * | `accumulating` | It accepts batches, in the accumulator or behind the head of a queue. | `local`, `routed`, `early`, `done` |
 * | `local` | In flight: this node's open segment took it at once. No promise exists. | `decided` |
 * | `early` | The same, but it is not yet the head of its queue. | `local`, `held`, `done` |
 * | `held` | An early append whose outcome waits until it is the head. | `routed`, `done` |
 * | `decided` | The outcome waits for the next microtask (`completions.ts`). | `routed`, `done` |
 * | `routed` | In flight: `sendToLeader` forwards it, waits, or retries. | `done` |
 * | `done` | Its waiters have their responses, or it was merged into another append. | |
 *
 * @module
 */

import type { AppendWaiter, RecordBatchBuilder } from "../../../storage/mod.ts";
import { NO_ITEMS, withItem } from "../../../world/mod.ts";
import { OutcomeUnknownError, type TransactionalWrite } from "../../common/mod.ts";
import {
  isSequencedBatch,
  maxTimestampOf,
  recordCountOf,
  type ValueBatches,
} from "../../records/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import type { BatchesWaiter, BatchResult, OpenSegment } from "../../replication/mod.ts";
import { isNotLeading, type Routes } from "../routing/routes.ts";
import type { BufferPool } from "./buffer_pool.ts";
import type { Completions } from "./completions.ts";
import { sendToLeader } from "./forward.ts";

type AppendState = "accumulating" | "local" | "early" | "held" | "decided" | "routed" | "done";

/** Waits for a batch without a promise. ⛔ Its methods must not throw. */
export interface BatchWaiter extends AppendWaiter {
  /** `appendMs`: the batch's log append time, if the topic uses that. */
  resolve(firstOffset: number, appendMs?: number): void;
}

/** For all batches of `PUT` values but the first. They have no sequence numbers, so they share its outcome. */
const NO_WAITER: BatchWaiter = { resolve() {}, reject() {} };

/** A queue that has batches in an append. */
export interface AppendListener {
  /** Called once, after all waiters. `error`: the whole append has failed. */
  onAppendDone(error?: unknown): void;
}

/** The producer of a transactional append. */
export interface TransactionalProducer {
  readonly write: TransactionalWrite;
  /** Equal for batches that may be in one append. */
  readonly key: string;
}

/** What the appends of a node share. */
export interface AppendContext {
  readonly routes: Routes;
  readonly buffers: BufferPool;
  readonly completions: Completions;
  /** Only longer appends are sent early. */
  readonly earlyBytes: number;
}

/** Owns a copy of its batches, and their waiters. `Accumulator` creates and sends it. */
export class PendingAppend implements BatchesWaiter {
  readonly partition: string;
  /** `null`: the batches are not transactional. */
  readonly producer: TransactionalProducer | null;
  /** Whether a batch is from an idempotent producer. */
  isSequenced = false;
  /** Set by the local segment. ⛔ They count only after {@link resolve}. */
  answers: readonly BatchResult[] = NO_ITEMS;
  #state: AppendState = "accumulating";
  /** See `AppendRequest.hasPuts`. */
  #hasPuts = false;
  readonly #context: AppendContext;
  readonly #bytesMax: number;
  readonly #records: RecordBatchBuilder;
  /** One for each batch, in their order. */
  #waiters: readonly BatchWaiter[] = NO_ITEMS;
  #listeners: readonly AppendListener[] = NO_ITEMS;
  /** The local segment whose log has it, and that log's `SegmentWriter.takenBack` at the time. */
  #loggedIn: OpenSegment | null = null;
  #takenBack = 0;
  /** Why the local segment has refused it. `null`: it hasn't. */
  #error: unknown = null;

  constructor(
    context: AppendContext,
    options: { partition: string; producer: TransactionalProducer | null; bytesMax: number },
  ) {
    this.partition = options.partition;
    this.producer = options.producer;
    this.#context = context;
    this.#bytesMax = options.bytesMax;
    this.#records = context.buffers.acquire();
  }

  get lengthBytes(): number {
    return this.#records.lengthBytes;
  }

  /** Whether it was sent before it became the head of its queue. */
  get isEarly(): boolean {
    return this.#state === "early" || this.#state === "held";
  }

  /** Whether batches of this length and producer may be added. */
  accepts(lengthBytes: number, producer: TransactionalProducer | null): boolean {
    return this.#state === "accumulating" && this.lengthBytes + lengthBytes <= this.#bytesMax &&
      producer?.key === this.producer?.key;
  }

  /** Copies a batch to the end. */
  add(batch: Uint8Array, waiter: BatchWaiter): void {
    const messages = recordCountOf(batch);
    this.#records.addBatch(batch, { messages, timestampMs: maxTimestampOf(batch) });
    this.#waiters = withItem(this.#waiters, waiter);
    this.isSequenced ||= isSequencedBatch(batch, 0);
  }

  /** Like {@link add} for the batches of `PUT` values. They are encoded in place, which saves a copy. */
  addValues(
    values: readonly Uint8Array[],
    { encoder, nowMs, waiter }: { encoder: ValueBatches; nowMs: number; waiter: BatchWaiter },
  ): void {
    const batches = encoder.encodeBatchesInto(this.#records, values, encoder.dateMs(nowMs));
    for (let index = 0; index < batches; index++) {
      this.#waiters = withItem(this.#waiters, index === 0 ? waiter : NO_WAITER);
    }
    this.#hasPuts = true;
  }

  /** Moves the batches of an append without listeners to the end. */
  merge(other: PendingAppend): void {
    const { bytes, count } = other.#records;
    this.#records.addPacked(bytes, 0, bytes.length, count);
    for (const waiter of other.#waiters) this.#waiters = withItem(this.#waiters, waiter);
    other.#becomeDone();
  }

  addListener(listener: AppendListener): void {
    this.#listeners = withItem(this.#listeners, listener);
  }

  /** Makes the first attempt. */
  send(): void {
    const led = this.#context.routes.segments.led(this.partition);
    if (led !== undefined && this.#maySkipRouting(led) && this.#maybeAppendTo(led, "local")) return;
    this.#route();
  }

  /** Sends a long append now, if it comes right behind `previous` in the local log. */
  maybeSendEarly(previous: PendingAppend): void {
    const led = previous.#loggedIn;
    if (led === null || this.producer !== null) return;
    if (this.lengthBytes <= this.#context.earlyBytes) return;
    this.#maybeAppendTo(led, "early", previous.#takenBack);
  }

  /** For an early append. It completes at once if it can, so the appends of one commit share a write to the client. */
  becomeHead(): void {
    if (this.#state === "held") this.complete();
    else this.#state = "local";
  }

  /** Only routing joins a transaction, and notes that an unavailable segment is back. */
  #maySkipRouting(led: OpenSegment): boolean {
    const { routes } = this.#context;
    if (this.producer !== null || routes.hasUnavailable) return false;
    const known = routes.partitionNow(this.partition);
    // ⛔ Metadata may name the next segment before this one is closed.
    return known !== undefined && openSegmentOf(known).number === led.number;
  }

  /** Returns false, and does nothing, if the segment can't take it at once. */
  #maybeAppendTo(led: OpenSegment, state: "local" | "early", takenBack?: number): boolean {
    const endBefore = led.writer.log.endOffset;
    if (this.#hasPuts) led.writer.applyPutLimit();
    this.#state = state; // the segment may reject it within the call
    const isTaken = led.batches.maybeAppendFor(this, this.#records, takenBack);
    if (isTaken) this.#noteLogged(led, endBefore);
    else this.#state = "accumulating";
    return isTaken;
  }

  /** ⛔ Each retry comes here: only routing has one time limit for all attempts. */
  #route(): void {
    const { routes } = this.#context;
    const { partition, producer } = this;
    const led = routes.segments.led(partition);
    const endBefore = led?.writer.log.endOffset ?? Infinity;
    this.#state = "routed";
    const write = producer?.write ?? null;
    sendToLeader(routes, { partition, batch: this.#records, write, hasPuts: this.#hasPuts })
      .then((answers) => this.#succeed(answers), (error) => this.fail(error));
    this.#noteLogged(led, endBefore);
  }

  #noteLogged(led: OpenSegment | undefined, endBefore: number): void {
    this.#loggedIn = led !== undefined && led.writer.log.endOffset > endBefore ? led : null;
    this.#takenBack = this.#loggedIn?.writer.takenBack ?? 0;
  }

  /** For the local segment: the append is committed. */
  resolve(): void {
    this.#decide(null);
  }

  /** For the local segment. */
  reject(error: unknown): void {
    this.#decide(error);
  }

  /** ⛔ A segment may report several outcomes. Only the first one counts. */
  #decide(error: unknown): void {
    if (this.#state !== "local" && this.#state !== "early") return;
    this.#error = error;
    this.#state = this.#state === "early" ? "held" : "decided";
    if (this.#state === "decided") this.#context.completions.defer(this);
  }

  /** Acts on the outcome from the local segment. */
  complete(): void {
    if (this.#error === null) this.#succeed(this.answers);
    else if (isNotLeading(this.#error)) this.#route();
    else this.fail(this.#error);
  }

  #succeed(answers: readonly BatchResult[]): void {
    this.#becomeDone();
    for (let index = 0; index < this.#waiters.length; index++) {
      const waiter = this.#waiters[index]!;
      const answer = answers[index] ?? new OutcomeUnknownError("its leader's answer is missing");
      if (typeof answer === "number") waiter.resolve(answer);
      else if ("appendMs" in answer) waiter.resolve(answer.offset, answer.appendMs);
      else waiter.reject(answer);
    }
    for (const listener of this.#listeners) listener.onAppendDone();
  }

  /** Rejects all batches. */
  fail(error: unknown): void {
    this.#becomeDone();
    for (const waiter of this.#waiters) waiter.reject(error);
    for (const listener of this.#listeners) listener.onAppendDone(error);
  }

  #becomeDone(): void {
    this.#state = "done";
    this.#context.buffers.release(this.#records);
  }
}
