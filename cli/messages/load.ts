/**
 * Places the messages of one input in partitions, and sends them.
 *
 * @module
 */

import { BatchSender, type BatchSenderDeps } from "../../client/producer/batch_sender.ts";
import { validateHeaders } from "../../client/common/message.ts";
import type { NewRecord } from "../../client/common/message_types.ts";
import type { PartitionProducerOptions } from "../../client/producer/partition_producer.ts";
import {
  earlierCountsOf,
  initProducer,
  METADATA_AGE_MS_MAX,
  type ProducerInit,
} from "../../client/producer/producer.ts";
import { sendCopies } from "../../client/producer/tombstone_copies.ts";
import { retry } from "../../client/transport/retry.ts";
import { HASHES } from "../../server/features/compaction/key_lookup/write_order.ts";
import { MAX_FRAME_BYTES_DEFAULT, partitionOfKey } from "../../wire/mod.ts";
import { recordBytesMax } from "../../wire/record_writer.ts";
import { counted } from "../../world/units.ts";
import { FailureError } from "../common/mod.ts";
import type { InputChecksum } from "./input_checksum.ts";
import type { LineMessage } from "./json_lines.ts";
import type { Ledger } from "./ledger.ts";
import { PartitionLoad } from "./partition_load.ts";
import type { LoadFailure } from "./rejects.ts";
import type { SearchedProgress } from "./unconfirmed_batches.ts";

/** Keyless lines switch to the next partition after this many lines. */
const STICKY_LINES = 128;
/**
 * The range of the limit on unacknowledged bytes. The limit doubles when a wait for room is short,
 * and halves when it is long, so that a slow link transfers the requests within their timeout.
 */
const WINDOW_BYTES = { min: 1024 * 1024, max: 8 * 1024 * 1024 } as const;
const SHORT_WAIT_MS = 500;
/** Maximum size of the input after the first pending line. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;

/** Options of a {@link Load}. */
export interface LoadOptions
  extends
    Pick<PartitionProducerOptions, "compress" | "crc32c" | "retry" | "skipsRejected" | "topic"> {
  readonly deps: BatchSenderDeps;
  /** The partition that the command names, or `null`. */
  readonly partition: number | null;
  readonly init: ProducerInit;
  readonly input: InputChecksum;
  readonly ledger: Ledger;
  /** See `--keep-partitions`. */
  readonly keepsPartitions: boolean;
}

/** The unconfirmed lines of a partition, and their messages. */
export interface Repetition extends Pick<SearchedProgress, "isAbsent" | "partition"> {
  readonly lines: readonly number[];
  readonly messages: readonly LineMessage[];
}

/** The load can't go on, whatever `--rejects` says. */
export class LoadError extends FailureError {}

/** Owns the producers of one input. Call {@link add} for each message, and then {@link finish}. */
export class Load {
  /** Aborts at the first failure of a partition or of the ledger. */
  readonly failed: AbortSignal;
  /** By partition number. */
  readonly partitions: (PartitionLoad | undefined)[] = [];
  readonly #options: LoadOptions;
  readonly #sender: BatchSender;
  readonly #failure: AbortController = new AbortController();
  /** It spreads the keyless lines of small loads. */
  readonly #seed: number;
  /** The hashes that explain the partitions of all exported keys so far. */
  #hashes: typeof HASHES = HASHES;
  #init: ProducerInit;
  #initMs: number = performance.now();
  /** The time of the current input, for messages without a timestamp. */
  #nowMs: number = Date.now();
  #pendingBytes = 0;
  #windowBytes: number = WINDOW_BYTES.min;
  #wake = (): void => {};

  constructor(options: LoadOptions) {
    const { deps, init, ledger } = options;
    const signal = AbortSignal.any([options.retry.signal!, ledger.broken.signal]);
    this.#options = { ...options, retry: { ...options.retry, signal } };
    this.failed = AbortSignal.any([this.#failure.signal, ledger.broken.signal]);
    this.#sender = new BatchSender(deps);
    this.#init = init;
    this.#seed = Number(init.producerId.slice(-6));
  }

  /** Call it before the messages of each part of the input. It picks up added partitions. */
  async begin(): Promise<void> {
    if (performance.now() - this.#initMs > METADATA_AGE_MS_MAX) {
      const { deps, retry, topic } = this.#options;
      const init = await initProducer(topic, { ...deps, ...retry });
      if (init.topicId !== this.#init.topicId) throw this.#recreatedError();
      // A key's last value must reach its old partition before the copy of its tombstone does.
      if (init.partitionCount !== this.#init.partitionCount) await this.drain();
      this.#init = init;
      this.#initMs = performance.now();
      for (const each of this.partitions) if (each !== undefined) this.#setLeader(each);
    }
    this.failed.throwIfAborted();
    this.#nowMs = Date.now();
  }

  /** Copies the message of a line. @throws {FailureError | ServerError} if it is invalid. */
  add(line: number, message: LineMessage): void {
    const { fields } = message;
    const partition = this.#partitionOf(line, message);
    const record = this.#recordOf(message);
    if (fields.length > 2) {
      validateHeaders([record], { dateMs: this.#nowMs, retentionMs: this.#init.retentionMs });
    }
    if (fields[0] === null && this.#init.isCompacted) {
      throw new FailureError(`${this.#options.topic} is compacted, so each message needs a key`);
    }
    if ((fields[1]?.length ?? 0) > MAX_FRAME_BYTES_DEFAULT) {
      throw new FailureError(`the message exceeds the limit of ${MAX_FRAME_BYTES_DEFAULT} bytes`);
    }
    const target = this.partitions[partition] ?? this.#open(partition, { isAbsent: false });
    this.#send(target, { line, record });
  }

  /** Sends the unconfirmed batches of an earlier run again. Only the node may reject them. */
  repeat({ isAbsent, lines, messages, partition }: Repetition): void {
    const target = this.#open(partition, { isAbsent });
    for (const [index, line] of lines.entries()) {
      this.#send(target, { line, record: this.#recordOf(messages[index]!) });
    }
  }

  /** Sends the copies of the tombstones that an earlier run has stored in a partition. */
  async copy(partition: number, tombstones: readonly LineMessage[]): Promise<void> {
    const deletions = tombstones.map((each) => this.#recordOf(each)).flatMap((
      { earlierCounts, fields, timestampMs },
    ) => earlierCounts === null ? [] : { earlierCounts, key: fields[0]!, timestampMs });
    const target = { partition, sender: this.#sender, topic: this.#options.topic };
    await retry(() => sendCopies(deletions, target), this.#options.retry);
  }

  /** Call it after each part of the input. It waits for room. */
  async end(): Promise<void> {
    const { input, ledger } = this.#options;
    if (input.keptBytes > KEPT_BYTES_MAX) await this.drain();
    if (this.#pendingBytes === 0) return await ledger.record();
    if (this.#pendingBytes <= this.#windowBytes) return;
    const startMs = performance.now();
    await this.#awaitPending(this.#windowBytes);
    const factor = performance.now() - startMs < SHORT_WAIT_MS ? 2 : 0.5;
    const { max, min } = WINDOW_BYTES;
    this.#windowBytes = Math.min(max, Math.max(min, factor * this.#windowBytes));
  }

  /** Waits for the outcomes of all messages. */
  drain(): Promise<void> {
    return this.#awaitPending(0);
  }

  /**
   * Waits for all outcomes, and records them. Returns the first failure.
   *
   * @param stop Why the input was not read to its end, or `null`.
   * @throws {LoadError} if the topic was deleted. To say "stored" would then be wrong.
   */
  async finish(stop: LoadFailure | null): Promise<LoadFailure | null> {
    const { deps, ledger, partition, topic } = this.#options;
    await this.drain();
    const failures = this.partitions.flatMap((each) => each?.failure ?? []);
    if (stop !== null && stop.error !== this.failed.reason) failures.push(stop);
    const isUnknown = ({ name }: Error) => name === "UnknownTopicError";
    const hasExisted = (partition ?? 0) < this.#init.partitionCount;
    // The lines are stored, even if no node responds any more.
    const isGone = (hasExisted && failures.some(({ error }) => isUnknown(error))) ||
      (ledger.takenLine > 1 && await initProducer(topic, { ...deps, timeoutMs: 0 })
        .then(({ topicId }) => topicId !== this.#init.topicId, isUnknown));
    if (isGone) throw this.#recreatedError();
    const failure = failures.sort((a, b) => a.line - b.line)[0] ?? null;
    ledger.stop(failure);
    const { aborted, reason } = ledger.broken.signal;
    return aborted ? { line: ledger.fields.line + 1, error: reason } : failure;
  }

  #recreatedError(): Error {
    return new LoadError(
      `The topic ${this.#options.topic} was deleted during the load, with the lines so far. ` +
        "Make sure that it exists and is empty, and load all lines again with --restart.",
    );
  }

  #recordOf({ fields, partition, timestampMs = this.#nowMs }: LineMessage): NewRecord {
    const isPinned = partition !== undefined || this.#options.partition !== null;
    const earlierCounts = isPinned ? null : earlierCountsOf(fields, this.#init);
    return { fields, timestampMs, earlierCounts };
  }

  #send(target: PartitionLoad, { line, record }: { line: number; record: NewRecord }): void {
    const lengthBytes = recordBytesMax(record.fields);
    this.#pendingBytes += lengthBytes;
    target.add(line, record, lengthBytes);
  }

  #partitionOf(line: number, message: LineMessage): number {
    const count = this.#init.partitionCount;
    const { partition: named, topic } = this.#options;
    const { fields: [key], partition: own } = message;
    if (own === undefined) {
      if (named !== null || count === 1) return named ?? 0;
      return key
        ? partitionOfKey(key, count)
        : Math.floor(this.#seed + line / STICKY_LINES) % count;
    }
    if (named === null && !this.#options.keepsPartitions) this.#requireSamePlace(message);
    if ((named === null || own === named) && own < count) return own;
    const conflict = named === null
      ? `${topic} has no such partition. Add partitions, or pass`
      : `the target is ${topic}/${named}. Pass`;
    throw new LoadError(
      `the field "partition" has the value ${own}, but ${conflict} --repartition to ignore that field`,
    );
  }

  /** Otherwise a key's later messages, its lookups and its deletes would miss this message. */
  #requireSamePlace({ fields, isExported, partition, partitionCount }: LineMessage): void {
    const { earlierCounts, isCompacted, partitionCount: count } = this.#init;
    const { topic } = this.#options;
    const [key, value] = fields;
    if (partitionCount !== undefined && partitionCount !== count) {
      throw new LoadError(
        `the source has ${counted(partitionCount, "partition")}, but ${topic} has ${count}. ` +
          "Pass --repartition to place the messages by key, or --keep-partitions",
      );
    }
    // The copy of a tombstone may be in any partition.
    if (!isExported || !key || value === null) return;
    if (partitionCount !== undefined && !isCompacted) return;
    this.#hashes = this.#hashes.filter((hashOf) =>
      [count, ...earlierCounts].some((each) => hashOf(key) % each === partition)
    );
    if (this.#hashes.length > 0) return;
    throw new LoadError(
      `the key belongs to another partition of ${topic}. ` +
        (isCompacted
          ? "If the source has grown, create the copy with the source's first partition count, " +
            "and add partitions in the same steps. If its producers choose the partitions, pass"
          : "Pass --repartition to place the messages by key, or") +
        " --keep-partitions",
    );
  }

  #open(partition: number, { isAbsent }: { isAbsent: boolean }): PartitionLoad {
    const { ledger } = this.#options;
    const earlier = ledger.partitions.get(partition) ??
      { partition, doneLine: 0, endOffset: 0, unconfirmed: null };
    const load = new PartitionLoad(earlier, {
      ...this.#options,
      isAbsent,
      sender: this.#sender,
      producerId: BigInt(this.#init.producerId),
      batchBytesMax: this.#init.batchBytesMax,
      onSettled: (own, lengthBytes) => {
        this.#pendingBytes -= lengthBytes;
        if (own.failure !== null) this.#failure.abort();
        // The next batch of a stream may come much later.
        if (this.#pendingBytes === 0) void ledger.record();
        this.#wake();
      },
    });
    this.#setLeader(load);
    this.partitions[partition] = load;
    return load;
  }

  #setLeader({ partition, producer }: PartitionLoad): void {
    producer.leader = this.#init.leaders[partition] ?? null;
  }

  async #awaitPending(bytesMax: number): Promise<void> {
    while (this.#pendingBytes > bytesMax) await new Promise<void>((wake) => this.#wake = wake);
  }
}
