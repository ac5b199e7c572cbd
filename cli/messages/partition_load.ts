/**
 * The pending lines of a load that belong to one partition.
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
import type { InputChecksum } from "./input_checksum.ts";
import type { Ledger, LineQueue } from "./ledger.ts";
import { encodeLines, type PartitionProgress } from "./progress_file.ts";
import type { LoadFailure } from "./rejects.ts";

/** Options of a {@link PartitionLoad}. */
export interface PartitionLoadOptions
  extends Omit<PartitionProducerOptions, "beforeSend" | "partition"> {
  readonly ledger: Ledger;
  readonly input: InputChecksum;
  /** Whether the unconfirmed batches are known not to be stored so far. */
  readonly isAbsent: boolean;
  readonly onSettled: (load: PartitionLoad, lengthBytes: number) => void;
}

/**
 * Owns one partition's producer. It stores its lines in order, and none after its first failure.
 */
export class PartitionLoad implements LineQueue, Waiter {
  readonly isAtomic = false;
  readonly partition: number;
  readonly producer: PartitionProducer;
  /** See `PartitionProgress`. */
  doneLine: number;
  endOffset: number;
  /** The number of messages that this process has stored. */
  storedCount = 0;
  failure: LoadFailure | null = null;
  readonly #options: PartitionLoadOptions;
  /** The pending lines. They stay after a failure. */
  readonly #lines: number[] = [];
  /** The size of each message that the producer has not settled. */
  readonly #sizes: number[] = [];
  /** See `Unconfirmed.sinceMs`. `null` while no batch is unconfirmed. */
  #sinceMs: number | null;

  /** The lines of the unconfirmed batches must be added first, and at once. */
  constructor(earlier: PartitionProgress, options: PartitionLoadOptions) {
    const { partition, unconfirmed } = earlier;
    this.partition = partition;
    this.doneLine = earlier.doneLine;
    this.endOffset = earlier.endOffset;
    this.#sinceMs = unconfirmed?.sinceMs ?? null;
    this.#options = options;
    this.producer = new PartitionProducer({
      ...options,
      partition,
      stopsAtFailure: true,
      beforeSend: () => {
        options.ledger.onChanged(this);
        return options.ledger.record();
      },
      unconfirmed: unconfirmed === null ? undefined : {
        producer: { ...unconfirmed, producerId: BigInt(unconfirmed.producerId) },
        counts: unconfirmed.counts,
        isAbsent: options.isAbsent,
      },
    });
    options.ledger.onChanged(this);
  }

  get firstLine(): number {
    return this.#lines[0] ?? Infinity;
  }

  add(line: number, record: NewRecord, lengthBytes: number): void {
    this.#lines.push(line);
    this.#sizes.push(lengthBytes);
    this.producer.add(this, record, lengthBytes);
  }

  onSettled(count: number, result: number | Error): void {
    const lengthBytes = this.#sizes.splice(0, count).reduce((sum, size) => sum + size, 0);
    if (this.failure === null) this.#settle(count, result);
    this.#options.ledger.onChanged(this);
    this.#options.onSettled(this, lengthBytes);
  }

  #settle(count: number, result: number | Error): void {
    const { input, ledger, skipsRejected } = this.#options;
    if (typeof result === "number") {
      const lines = this.#lines.splice(0, count);
      ledger.onStored(lines);
      this.storedCount += count;
      this.doneLine = Math.max(this.doneLine, lines.at(-1)!);
      this.endOffset = result + count;
    } else if (skipsRejected && rejectsRecord(result)) {
      for (const line of this.#lines.splice(0, count)) {
        ledger.maybeReject({ line, error: result }, input.lineAt(line));
      }
    } else {
      this.failure = { line: this.firstLine, error: result };
      return;
    }
    this.#sinceMs = null;
  }

  progress(): PartitionProgress {
    const { doneLine, endOffset, partition, producer: { unconfirmed: batches } } = this;
    if (batches === null) return { partition, doneLine, endOffset, unconfirmed: null };
    // The leader has seen the producer at its last acknowledgement, or will see it from now on.
    this.#sinceMs ??= Date.now();
    const { counts, producer: { baseSequence, producerEpoch, producerId } } = batches;
    const producer = { producerId: `${producerId}`, producerEpoch, baseSequence };
    const lines = encodeLines(this.#lines, counts.reduce((sum, count) => sum + count));
    const unconfirmed = { ...producer, counts, lines, sinceMs: this.#sinceMs };
    return { partition, doneLine, endOffset, unconfirmed };
  }
}
