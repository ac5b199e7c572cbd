/**
 * Encodes `PUT` values as record batches, like a Kafka producer, and adds them to the accumulator.
 * Values for a partition from the same event loop turn share batches, because a batch per value
 * would add 77 bytes to each message. The timestamp is the cluster's agreed wall-clock time, so a
 * node with a slow clock doesn't backdate messages.
 *
 * No `PartitionQueue` is needed. A text session reads no further requests until it has all
 * responses, and its values for a partition form one append.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import { type Clock, listOf, ShortLivedMap } from "../../../world/mod.ts";
import { explicitValueOf, RejectedError } from "../../common/mod.ts";
import { singleValueBatchBytes, ValueBatches } from "../../records/mod.ts";
import { type PartitionInfo, TOPIC_SETTINGS } from "../../metadata/mod.ts";
import { type Accumulator, APPEND_TARGET_BYTES } from "./accumulator.ts";
import type { BatchWaiter } from "./pending_append.ts";
import type { Flow } from "../../replication/mod.ts";
import { type RuleTime, ruleTimeOf, ruleViolationOf } from "./topic_rules.ts";

/** Approximate encoding overhead per record. */
const RECORD_OVERHEAD_BYTES = 8;
/** The index of the only message in a batch. A `PUT` value has no key. */
const KEYLESS = [0];

/** Some `PUT` values break a rule of their topic. No value of their call was appended. */
export class RejectedValuesError extends RejectedError {
  /** @param errorOf Returns the error of one value, or `null` if it may be appended. */
  constructor(cause: Error, readonly errorOf: (value: Uint8Array) => Error | null) {
    super(cause.message, { cause });
  }
}

/** The sender of `PUT` values. */
export interface PutWaiter extends BatchWaiter {
  readonly flow: Flow;
}

/** Values for one partition, from one or more connections. */
class Puts implements BatchWaiter {
  readonly values: Uint8Array[] = listOf();
  lengthBytes = 0;
  /** Each waiter, with the index of its first value. */
  readonly waiters: { waiter: BatchWaiter; index: number }[] = listOf();

  constructor(readonly partition: PartitionInfo, readonly flow: Flow) {}

  resolve(firstOffset: number): void {
    for (const { index, waiter } of this.waiters) waiter.resolve(firstOffset + index);
  }

  reject(error: unknown): void {
    for (const { waiter } of this.waiters) waiter.reject(error);
  }
}

/** Owns a node's `PUT` values until the end of the event loop turn. Called by `ClusterBroker`. */
export class PutProducer {
  readonly #accumulator: Accumulator;
  readonly #clock: Clock;
  readonly #time: RuleTime;
  readonly #encoder: ValueBatches;
  /** The values that the next flush encodes. */
  #ready: Puts[] = listOf();
  /** The last entry of `#ready` for each partition. */
  readonly #open: ShortLivedMap<PartitionInfo, Puts> = new ShortLivedMap();

  constructor(accumulator: Accumulator, deps: { clock: Clock; crc32c: Crc32c }) {
    this.#accumulator = accumulator;
    this.#clock = deps.clock;
    this.#time = ruleTimeOf(deps.clock);
    this.#encoder = new ValueBatches(deps);
  }

  /**
   * Appends one or more values atomically and in order. Their bytes must not change until the
   * waiter is called. If a value breaks a rule of the topic, returns the error, and never calls
   * the waiter.
   */
  put(
    partition: PartitionInfo,
    values: readonly Uint8Array[],
    waiter: PutWaiter,
  ): RejectedValuesError | null {
    let lengthBytes = 0;
    let largestBytes = 0;
    for (const { length } of values) {
      lengthBytes += length + RECORD_OVERHEAD_BYTES;
      largestBytes = Math.max(largestBytes, length);
    }
    // The values differ only in their size, so the largest one stands for all.
    const error = this.#violationOf(partition, largestBytes);
    if (error !== null) {
      return new RejectedValuesError(error, ({ length }) => this.#violationOf(partition, length));
    }
    let puts = this.#open.get(partition);
    if (
      puts === undefined || puts.lengthBytes + lengthBytes > APPEND_TARGET_BYTES ||
      !this.#accumulator.mayShare(puts.flow, waiter.flow, puts.lengthBytes + lengthBytes)
    ) {
      puts = new Puts(partition, waiter.flow);
      this.#open.set(partition, puts);
      if (this.#ready.push(puts) === 1) queueMicrotask(this.#flush);
    }
    puts.waiters.push({ waiter, index: puts.values.length });
    puts.lengthBytes += lengthBytes;
    for (const value of values) puts.values.push(value);
    return null;
  }

  /** Checks a value as a batch of its own. The encoder splits batches to fit the topic's limit. */
  #violationOf({ topic }: PartitionInfo, valueBytes: number): Error | null {
    const batchBytes = singleValueBatchBytes(valueBytes);
    const messages = { batchBytes, keyless: KEYLESS, oldestMs: null, newestMs: null };
    return ruleViolationOf(messages, { topic, time: this.#time });
  }

  readonly #flush = (): void => {
    const ready = this.#ready;
    const nowMs = this.#clock.nowMs();
    this.#ready = listOf();
    this.#open.clear();
    for (const puts of ready) {
      try {
        this.#produce(puts, nowMs);
      } catch (error) {
        puts.reject(error);
      }
    }
  };

  #produce(puts: Puts, nowMs: number): void {
    const { name, topic } = puts.partition;
    // Use one append for all batches. Separate appends could be reordered at a segment roll.
    const append = this.#accumulator.join(name, {
      flow: puts.flow,
      isSequenced: false,
      lengthBytes: puts.lengthBytes,
    });
    append.isShared ||= puts.waiters.length > 1;
    append.addValues(puts.values, {
      batchBytesMax: explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, topic.settings) ?? Infinity,
      encoder: this.#encoder,
      nowMs,
      waiter: puts,
    });
    puts.values.length = 0; // release the views before the commit
  }
}
