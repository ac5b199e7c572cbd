/**
 * Encodes the values of `PUT` as record batches, as a Kafka producer would, and adds them to the accumulator. The values that
 * a partition gets in one event loop turn share their batches: a batch for each would add 77 bytes to each message. Their
 * timestamp is the cluster's date, so a node with a wrong clock doesn't date them in the past.
 *
 * They need no `PartitionQueue`. A text session reads nothing before it has all responses, and its values for a partition are
 * one append.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import { type Clock, listOf, ShortLivedMap } from "../../../world/mod.ts";
import { RejectedError } from "../../common/mod.ts";
import { ValueBatches } from "../../records/mod.ts";
import { isCompacted, type PartitionInfo } from "../../metadata/mod.ts";
import { type Accumulator, APPEND_TARGET_BYTES } from "./accumulator.ts";
import type { BatchWaiter } from "./pending_append.ts";

/** About how much a record adds to its value. */
const RECORD_OVERHEAD_BYTES = 8;

/** Values for one partition, from one or more connections. */
class Puts implements BatchWaiter {
  readonly values: Uint8Array[] = listOf();
  lengthBytes = 0;
  /** `index`: of the waiter's first value. */
  readonly waiters: { waiter: BatchWaiter; index: number }[] = listOf();

  constructor(readonly partition: PartitionInfo) {}

  resolve(firstOffset: number): void {
    for (const { index, waiter } of this.waiters) waiter.resolve(firstOffset + index);
  }

  reject(error: unknown): void {
    for (const { waiter } of this.waiters) waiter.reject(error);
  }
}

/** Owns the values of a node's `PUT`s until the end of the turn. `ClusterBroker` calls it. */
export class PutProducer {
  readonly #accumulator: Accumulator;
  readonly #clock: Clock;
  readonly #encoder: ValueBatches;
  /** What the next flush encodes. */
  #ready: Puts[] = listOf();
  /** By partition: the last of those. */
  readonly #open: ShortLivedMap<PartitionInfo, Puts> = new ShortLivedMap();

  constructor(accumulator: Accumulator, parts: { clock: Clock; crc32c: Crc32c }) {
    this.#accumulator = accumulator;
    this.#clock = parts.clock;
    this.#encoder = new ValueBatches(parts);
  }

  /** Appends at least one value, in order, all or none. ⛔ Their bytes must not change before the waiter is called. */
  put(partition: PartitionInfo, values: readonly Uint8Array[], waiter: BatchWaiter): void {
    let lengthBytes = 0;
    for (const { length } of values) lengthBytes += length + RECORD_OVERHEAD_BYTES;
    let puts = this.#open.get(partition);
    if (puts === undefined || puts.lengthBytes + lengthBytes > APPEND_TARGET_BYTES) {
      this.#open.set(partition, puts = new Puts(partition));
      if (this.#ready.push(puts) === 1) queueMicrotask(this.#flush);
    }
    puts.waiters.push({ waiter, index: puts.values.length });
    puts.lengthBytes += lengthBytes;
    for (const value of values) puts.values.push(value);
  }

  readonly #flush = (): void => {
    const ready = this.#ready, nowMs = this.#clock.nowMs();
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
    if (isCompacted(topic)) {
      const advice = "send messages with a key, by HTTP or a Kafka client";
      throw new RejectedError(`${name} is compacted: ${advice}`);
    }
    // ⛔ One append for all batches. Several could overtake each other when a segment ends.
    const append = this.#accumulator.join(name, puts.lengthBytes, false);
    append.addValues(puts.values, { encoder: this.#encoder, nowMs, waiter: puts });
    puts.values.length = 0; // the views need not live until the commit
  }
}
