/**
 * Sends the messages of one `put`, and tracks which lines are stored.
 *
 * Each partition stores its lines in order, and none after its first failure. The state of a load
 * is therefore one line number for each partition, which `resume_point.ts` carries to the next.
 *
 * @module
 */

import { BatchSender, type BatchSenderDeps } from "../../client/batch_sender.ts";
import {
  PartitionProducer,
  type PartitionProducerOptions,
  type Waiter,
} from "../../client/partition_producer.ts";
import {
  earlierCountsOf,
  initProducer,
  METADATA_AGE_MS_MAX,
  type ProducerInit,
} from "../../client/producer.ts";
import { validateHeaders } from "../../client/message.ts";
import { partitionOfKey } from "../../wire/mod.ts";
import { recordBytesMax } from "../../wire/record_writer.ts";
import { crc32cByTables } from "../../storage/common/crc32c.ts";
import { FailureError } from "../common/mod.ts";
import type { LineMessage } from "./json_lines.ts";
import type { PartitionOverhang, ResumePoint } from "./resume_point.ts";

/** Keyless lines switch to the next partition after this many lines. */
const STICKY_LINES = 128;
/**
 * The range of the limit on unacknowledged bytes. The limit doubles when a wait for room is short,
 * and halves when it is long, so that a slow link transfers the requests within their timeout.
 */
const WINDOW_BYTES = { min: 1024 * 1024, max: 8 * 1024 * 1024 } as const;
const SHORT_WAIT_MS = 500;
/** The checksum of a line covers at most this many bytes. */
const CHECKED_BYTES_MAX = 4096;

/** Options of a {@link Load}. */
export interface LoadOptions
  extends Pick<PartitionProducerOptions, "compress" | "crc32c" | "retry" | "topic"> {
  readonly deps: BatchSenderDeps;
  /** The partition that the command names, or `null`. */
  readonly partition: number | null;
  readonly init: ProducerInit;
  readonly resume: ResumePoint;
}

/** The first line that is not known to be stored, and why. */
export interface LoadFailure {
  readonly line: number;
  readonly error: Error;
}

/** Owns the producers of one `put`. Call {@link add} for each message, and then {@link finish}. */
export class Load {
  /** Aborts at the first failure of a partition. */
  readonly failed: AbortController = new AbortController();
  /** By partition number. */
  readonly partitions: (PartitionLoad | undefined)[] = [];
  readonly #options: LoadOptions;
  readonly #sender: BatchSender;
  readonly #seed: number;
  /** Resolves when the input has matched the overhang of `--resume`. Nothing is sent before. */
  readonly #verified: PromiseWithResolvers<void> = Promise.withResolvers();
  /** The last line of the overhang until it is verified, and then 0. */
  #unverifiedLine: number;
  #skippedCount = 0;
  readonly #topicId: string;
  #init: ProducerInit;
  #initMs: number = performance.now();
  #partitionCount: number;
  /** The time of the current input, for messages without a timestamp. */
  #nowMs: number = Date.now();
  /** The number of messages so far, and the last one. */
  #count = 0;
  #lastLine = 0;
  #lastValue: Uint8Array | null = null;
  #lastChecksum = 0;
  #pendingBytes = 0;
  #windowBytes: number = WINDOW_BYTES.min;
  #wake = (): void => {};

  constructor(options: LoadOptions) {
    const { deps, init, resume: { overhang } } = options;
    this.#options = options;
    this.#sender = new BatchSender(deps);
    this.#init = init;
    this.#topicId = overhang?.topicId ?? init.topicId;
    this.#requireSameTopic();
    this.#seed = overhang?.seed ?? Number(init.producerId.slice(-6));
    this.#partitionCount = overhang?.partitionCount ?? init.partitionCount;
    this.#unverifiedLine = overhang?.lastLine ?? 0;
    if (overhang === null) this.#verified.resolve();
    for (const earlier of overhang?.partitions ?? []) this.#open(earlier);
  }

  /** Call it before the messages of each part of the input. It picks up added partitions. */
  async begin(): Promise<void> {
    if (this.#unverifiedLine === 0 && performance.now() - this.#initMs > METADATA_AGE_MS_MAX) {
      const { deps, retry, topic } = this.#options;
      this.#init = await initProducer(topic, { ...deps, ...retry });
      this.#initMs = performance.now();
      this.#requireSameTopic();
      for (const each of this.partitions) each?.setLeader(this.#init);
    }
    if (this.#unverifiedLine === 0 && this.#partitionCount !== this.#init.partitionCount) {
      // A resume point has one partition count, so no earlier line may still fail.
      await this.#awaitPending(0);
      if (!this.failed.signal.aborted) this.#partitionCount = this.#init.partitionCount;
    }
    this.#nowMs = Date.now();
  }

  /** Copies the message of a line. @throws {FailureError | ServerError} if it is invalid. */
  add(line: number, { fields, partition: own, timestampMs = this.#nowMs }: LineMessage): void {
    const partition = this.#partitionOf(line, fields[0]!, own);
    const isPinned = own !== undefined || this.#options.partition !== null;
    const earlierCounts = isPinned ? null : earlierCountsOf(fields, this.#init);
    const record = { fields, timestampMs, earlierCounts };
    if (fields.length > 2) validateHeaders([record], this.#nowMs);
    const target = this.partitions[partition] ?? this.#open([partition, 0]);
    this.#count++;
    this.#lastLine = line;
    this.#lastValue = fields[1]!;
    // The first line has failed. Its correction may belong to another partition.
    if (line <= target.storedLine && line > this.#options.resume.line + 1) this.#skippedCount++;
    else {
      const lengthBytes = recordBytesMax(fields);
      this.#pendingBytes += lengthBytes;
      target.pending.push(line, this.#count, lengthBytes);
      target.producer.add(target, record, lengthBytes);
    }
    if (this.#unverifiedLine > 0 && line >= this.#unverifiedLine) this.#verify();
  }

  /** Call it after each part of the input, while its bytes are valid. It waits for room. */
  async end(): Promise<void> {
    this.#updateChecksum();
    if (this.#unverifiedLine > 0 || this.#pendingBytes <= this.#windowBytes) return;
    const startMs = performance.now();
    await this.#awaitPending(this.#windowBytes);
    const factor = performance.now() - startMs < SHORT_WAIT_MS ? 2 : 0.5;
    const { max, min } = WINDOW_BYTES;
    this.#windowBytes = Math.min(max, Math.max(min, factor * this.#windowBytes));
  }

  /**
   * Waits for all outcomes. Returns `null` if all input is stored.
   *
   * @param stop Why the input was not read to its end, or `null`.
   * @throws {FailureError} if the topic was re-created.
   */
  async finish(stop: LoadFailure | null): Promise<LoadFailure & { resume: ResumePoint } | null> {
    const { deps, resume, topic } = this.#options;
    if (this.#unverifiedLine > 0) {
      return { ...stop ?? { line: this.#lastLine, error: changedInputError() }, resume };
    }
    this.#updateChecksum();
    await this.#awaitPending(0);
    const all = this.partitions.filter((each) => each !== undefined);
    const failures = all.flatMap(({ failure }) => failure ?? []);
    if (this.#count > 1 && failures.length === 0) {
      // The lines are stored, even if no node responds any more.
      this.#init = await initProducer(topic, { ...deps, timeoutMs: 0 }).catch(() => this.#init);
    }
    this.#requireSameTopic();
    if (failures.length === 0) {
      const line = Math.max(resume.line, (stop?.line ?? 0) - 1);
      return stop && { ...stop, resume: { line, overhang: null } };
    }
    const first = failures.reduce((a, b) => a.line < b.line ? a : b);
    const line = first.line - 1;
    const partitions = all.map((each) => each.overhang())
      .filter(([, storedLine, unconfirmed]) => storedLine > line || unconfirmed !== undefined);
    const failedCount = failures.reduce((sum, { count }) => sum + count, 0);
    const overhang = {
      topic,
      topicId: this.#topicId,
      seed: this.#seed,
      partitionCount: this.#partitionCount,
      lastLine: this.#lastLine,
      checksum: this.#lastChecksum,
      storedCount: this.#count - first.ordinal + 1 - failedCount,
      timeMs: Date.now(),
      partitions,
    };
    return { ...first, resume: { line, overhang: partitions.length > 0 ? overhang : null } };
  }

  #requireSameTopic(): void {
    if (this.#init.topicId === this.#topicId) return;
    throw new FailureError(
      `The topic ${this.#options.topic} was deleted and created again, so it lacks the first lines: ` +
        "create it once more, and load all lines without --resume.",
    );
  }

  #partitionOf(line: number, key: Uint8Array | null, own: number | undefined): number {
    const { partition: named, topic } = this.#options;
    const count = this.#partitionCount;
    if (own === undefined) {
      if (named !== null || count === 1) return named ?? 0;
      return key
        ? partitionOfKey(key, count)
        : Math.floor(this.#seed + line / STICKY_LINES) % count;
    }
    if (own === (named ?? own) && own < this.#init.partitionCount) return own;
    const conflict = named === null
      ? `${topic} has no such partition. Add partitions, or pass`
      : `the target is ${topic}/${named}. Pass`;
    throw new FailureError(
      `the field "partition" has the value ${own}, but ${conflict} --repartition to ignore that field`,
    );
  }

  #open(earlier: PartitionOverhang): PartitionLoad {
    const load = new PartitionLoad(earlier, {
      ...this.#options,
      sender: this.#sender,
      producerId: BigInt(this.#init.producerId),
      ready: this.#verified.promise,
      onSettled: (lengthBytes, hasFailed) => {
        this.#pendingBytes -= lengthBytes;
        if (hasFailed) this.failed.abort();
        this.#wake();
      },
    });
    load.setLeader(this.#init);
    this.partitions[earlier[0]] = load;
    return load;
  }

  /** ⛔ With other lines, the load would skip some that were never stored. */
  #verify(): void {
    const { checksum, lastLine, storedCount } = this.#options.resume.overhang!;
    this.#updateChecksum();
    const isSame = this.#lastLine === lastLine && this.#lastChecksum === checksum &&
      this.#skippedCount === storedCount &&
      this.partitions.every((each) => each === undefined || each.hasUnconfirmedLines);
    if (!isSame) throw changedInputError();
    this.#unverifiedLine = 0;
    this.#verified.resolve();
  }

  #updateChecksum(): void {
    const value = this.#lastValue;
    if (value === null) return;
    this.#lastChecksum = crc32cByTables(value, 0, Math.min(value.length, CHECKED_BYTES_MAX), 0);
    this.#lastValue = null;
  }

  async #awaitPending(bytesMax: number): Promise<void> {
    while (this.#pendingBytes > bytesMax) await new Promise<void>((wake) => this.#wake = wake);
  }
}

function changedInputError(): FailureError {
  return new FailureError(
    "the input or the flags differ from those of the interrupted put. Change only the line that " +
      "failed, and don't add or remove lines",
  );
}

type PartitionLoadOptions = Omit<PartitionProducerOptions, "partition"> & {
  onSettled(lengthBytes: number, hasFailed: boolean): void;
};

/** The lines of one partition. */
class PartitionLoad implements Waiter {
  readonly isAtomic = false;
  readonly partition: number;
  readonly producer: PartitionProducer;
  /** For each message without an outcome: its line, its ordinal in the load, and its size. */
  readonly pending: number[] = [];
  /** All lines of the partition up to this one are stored. */
  storedLine: number;
  /** The number of messages that this load has stored, and the offset of the last one. */
  storedCount = 0;
  lastOffset = -1;
  /** The first message that failed. `count` includes those after it. */
  failure: LoadFailure & { readonly ordinal: number; count: number } | null = null;
  readonly #unconfirmedCount: number;
  readonly #onSettled: PartitionLoadOptions["onSettled"];

  constructor([partition, storedLine, batches]: PartitionOverhang, options: PartitionLoadOptions) {
    this.partition = partition;
    this.storedLine = storedLine;
    this.#onSettled = options.onSettled;
    this.#unconfirmedCount = batches?.[3].reduce((sum, count) => sum + count) ?? 0;
    const unconfirmed = batches && {
      producer: {
        producerId: BigInt(batches[0]),
        producerEpoch: batches[1],
        baseSequence: batches[2],
      },
      counts: batches[3],
    };
    const policy = { partition, unconfirmed, stopsAtFailure: true };
    this.producer = new PartitionProducer({ ...options, ...policy });
  }

  /** Whether the lines that wait to be sent fill the batches that `--resume` repeats. */
  get hasUnconfirmedLines(): boolean {
    return this.pending.length / 3 >= this.#unconfirmedCount;
  }

  setLeader({ leaders }: ProducerInit): void {
    this.producer.leader = leaders[this.partition] ?? null;
  }

  onSettled(count: number, result: number | Error): void {
    const settled = this.pending.splice(0, 3 * count);
    let lengthBytes = 0;
    for (let at = 2; at < settled.length; at += 3) lengthBytes += settled[at]!;
    if (this.failure !== null) this.failure.count += count;
    else if (typeof result === "number") {
      this.storedLine = Math.max(this.storedLine, settled.at(-3)!);
      this.storedCount += count;
      this.lastOffset = result + count - 1;
    } else this.failure = { line: settled[0]!, ordinal: settled[1]!, count, error: result };
    this.#onSettled(lengthBytes, this.failure !== null);
  }

  overhang(): PartitionOverhang {
    const { partition, producer: { unconfirmed }, storedLine } = this;
    if (unconfirmed === null) return [partition, storedLine];
    const { counts, producer: { baseSequence, producerEpoch, producerId } } = unconfirmed;
    return [partition, storedLine, [`${producerId}`, producerEpoch, baseSequence, counts]];
  }
}
