/**
 * The lines of a load that belong to one partition.
 *
 * @module
 */

import {
  PartitionProducer,
  type PartitionProducerOptions,
  rejectsRecord,
  type Waiter,
} from "../../client/producer/partition_producer.ts";
import type { NewRecord } from "../../client/common/message_types.ts";
import type { PartitionProgress } from "./progress_file.ts";
import type { SearchedProgress } from "./unconfirmed_batches.ts";

/** A line that is not known to be stored, and why. */
export interface LoadFailure {
  readonly line: number;
  readonly error: Error;
}

/** Options of a {@link PartitionLoad}. */
export interface PartitionLoadOptions
  extends Omit<PartitionProducerOptions, "beforeSend" | "partition"> {
  readonly onSending: (load: PartitionLoad) => void;
  readonly onSettled: (load: PartitionLoad, lengthBytes: number) => void;
  /** With `skipsRejected`: receives each line that the node has rejected. */
  readonly onRejected: (rejection: LoadFailure) => void;
}

/**
 * Owns one partition's producer. It stores its lines in order, and none after its first failure.
 */
export class PartitionLoad implements Waiter {
  readonly isAtomic = false;
  readonly partition: number;
  readonly producer: PartitionProducer;
  /** See `PartitionProgress`. */
  doneLine: number;
  endOffset: number;
  /** The number of messages that this process has stored. */
  storedCount = 0;
  failure: LoadFailure | null = null;
  /** The number of messages that an earlier process has stored after `doneLine`. */
  foundCount: number;
  /**
   * The number of messages that an earlier process may have stored, and that were not added yet.
   */
  unconfirmedCount: number;
  readonly #options: PartitionLoadOptions;
  /** The line and the size of each message without an outcome. */
  readonly #lines: number[] = [];
  readonly #sizes: number[] = [];
  /** See `Unconfirmed.sinceMs`. `null` while no batch is unconfirmed. */
  #sinceMs: number | null;

  constructor(earlier: SearchedProgress, options: PartitionLoadOptions) {
    const { isAbsent, partition, unconfirmed } = earlier;
    this.partition = partition;
    this.doneLine = earlier.doneLine;
    this.endOffset = earlier.endOffset;
    this.foundCount = earlier.foundCount;
    this.unconfirmedCount = unconfirmed?.counts.reduce((sum, count) => sum + count) ?? 0;
    this.#sinceMs = unconfirmed?.sinceMs ?? null;
    this.#options = options;
    this.producer = new PartitionProducer({
      ...options,
      partition,
      stopsAtFailure: true,
      beforeSend: () => options.onSending(this),
      unconfirmed: unconfirmed === null ? undefined : {
        producer: { ...unconfirmed, producerId: BigInt(unconfirmed.producerId) },
        counts: unconfirmed.counts,
        isAbsent,
      },
    });
  }

  /** The first line that is not known to be stored, or `Infinity`. */
  get firstOpenLine(): number {
    return this.failure?.line ?? this.#lines[0] ?? Infinity;
  }

  add(line: number, record: NewRecord, lengthBytes: number): void {
    if (this.unconfirmedCount > 0) this.unconfirmedCount--;
    this.#lines.push(line);
    this.#sizes.push(lengthBytes);
    this.producer.add(this, record, lengthBytes);
  }

  onSettled(count: number, result: number | Error): void {
    const lines = this.#lines.splice(0, count);
    const lengthBytes = this.#sizes.splice(0, count).reduce((sum, size) => sum + size, 0);
    if (this.failure === null) this.#record(lines, result);
    this.#options.onSettled(this, lengthBytes);
  }

  #record(lines: readonly number[], result: number | Error): void {
    if (typeof result === "number") {
      this.storedCount += lines.length;
      this.endOffset = result + lines.length;
    } else if (this.#options.skipsRejected && rejectsRecord(result)) {
      for (const line of lines) this.#options.onRejected({ line, error: result });
    } else {
      this.failure = { line: lines[0]!, error: result };
      return;
    }
    this.doneLine = Math.max(this.doneLine, lines.at(-1)!);
    this.#sinceMs = null;
  }

  /** Returns its part of the progress file. */
  progress(nowMs: number): PartitionProgress {
    const { doneLine, endOffset, partition, producer: { unconfirmed: batches } } = this;
    if (batches === null) return { partition, doneLine, endOffset, unconfirmed: null };
    // The leader has seen the producer at its last acknowledgement, or will see it from now on.
    this.#sinceMs ??= nowMs;
    const { baseSequence, producerEpoch, producerId } = batches.producer;
    const producer = { producerId: `${producerId}`, producerEpoch, baseSequence };
    const unconfirmed = { ...producer, counts: batches.counts, sinceMs: this.#sinceMs };
    return { partition, doneLine, endOffset, unconfirmed };
  }
}
