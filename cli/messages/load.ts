/**
 * Sends the messages of one input, and tracks which lines are stored.
 *
 * Partitions are written concurrently, so some are ahead of others. For example, partition 0
 * rejects line 101, and partition 1 has stored its lines up to 180. The next load skips lines 1 to
 * 100, and the lines up to 180 that belong to partition 1. It sends nothing before it has read line
 * 180, and has found the input unchanged.
 *
 * @module
 */

import { BatchSender, type BatchSenderDeps } from "../../client/producer/batch_sender.ts";
import { validateHeaders } from "../../client/common/message.ts";
import type { PartitionProducerOptions } from "../../client/producer/partition_producer.ts";
import {
  earlierCountsOf,
  initProducer,
  METADATA_AGE_MS_MAX,
  type ProducerInit,
} from "../../client/producer/producer.ts";
import { MAX_FRAME_BYTES_DEFAULT, partitionOfKey } from "../../wire/mod.ts";
import { recordBytesMax } from "../../wire/record_writer.ts";
import { getInt32 } from "../../world/big_endian.ts";
import { counted } from "../../world/units.ts";
import { FailureError } from "../common/mod.ts";
import { ChangedInputError, type InputChecksum } from "./input_checksum.ts";
import type { LineMessage } from "./json_lines.ts";
import type { LoadRecorder } from "./load_recorder.ts";
import { type LoadFailure, PartitionLoad } from "./partition_load.ts";
import type { Progress } from "./progress_file.ts";
import type { SearchedProgress } from "./unconfirmed_batches.ts";

/** Keyless lines switch to the next partition after this many lines. */
const STICKY_LINES = 128;
/**
 * The range of the limit on unacknowledged bytes. The limit doubles when a wait for room is short,
 * and halves when it is long, so that a slow link transfers the requests within their timeout.
 */
const WINDOW_BYTES = { min: 1024 * 1024, max: 8 * 1024 * 1024 } as const;
const SHORT_WAIT_MS = 500;
/** Maximum size of the input after the first line without an outcome. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;

/** Options of a {@link Load}. */
export interface LoadOptions
  extends Pick<PartitionProducerOptions, "compress" | "crc32c" | "retry" | "topic"> {
  readonly deps: BatchSenderDeps;
  /** The partition that the command names, or `null`. */
  readonly partition: number | null;
  readonly init: ProducerInit;
  /** Where it starts. */
  readonly earlier: Progress & { readonly partitions: readonly SearchedProgress[] };
  readonly input: InputChecksum;
  readonly recorder: LoadRecorder;
  readonly hasKeySchema: boolean;
  /** See `--keep-partitions`. */
  readonly keepsPartitions: boolean;
  /** Saves a line that a node has rejected. With `null`, that line stops the load. */
  readonly onRejected: ((rejection: LoadFailure) => void) | null;
}

/** The load can't go on, whatever `--rejects` says. */
export class LoadError extends FailureError {}

/** Owns the producers of one input. Call {@link add} for each message, and then {@link finish}. */
export class Load {
  /** Aborts at the first failure of a partition. */
  readonly failed: AbortController = new AbortController();
  /** By partition number. */
  readonly partitions: (PartitionLoad | undefined)[] = [];
  /** Whether the input has matched the earlier progress. Nothing is sent or recorded before. */
  isVerified = false;
  readonly #options: LoadOptions;
  readonly #sender: BatchSender;
  readonly #verified: PromiseWithResolvers<void> = Promise.withResolvers();
  /** The partitions that have changed since the last record. */
  readonly #changed: Set<PartitionLoad> = new Set();
  #init: ProducerInit;
  #initMs: number = performance.now();
  /** See `Progress`. */
  #partitionCount: number;
  #line: number;
  #keySchemaId: number | null;
  #failedLine: number | null;
  /** The failed line's message, once it was added again. */
  #correction: { readonly key: Uint8Array | null; readonly load: PartitionLoad } | null = null;
  /** The time of the current input, for messages without a timestamp. */
  #nowMs: number = Date.now();
  /** The line of the last message, and the last line that the caller has finished with. */
  #lastLine = 0;
  #readLine = 0;
  #pendingBytes = 0;
  #windowBytes: number = WINDOW_BYTES.min;
  #wake = (): void => {};

  constructor(options: LoadOptions) {
    const { deps, earlier, init } = options;
    this.#options = options;
    this.#sender = new BatchSender(deps);
    this.#init = init;
    this.#partitionCount = earlier.partitionCount;
    this.#line = earlier.line;
    this.#keySchemaId = earlier.keySchemaId;
    this.#failedLine = earlier.failedLine;
    for (const each of earlier.partitions) this.#open(each as SearchedProgress);
  }

  /** Call it before the messages of each part of the input. It picks up added partitions. */
  async begin(): Promise<void> {
    if (!this.isVerified && this.#options.input.isVerified) this.#becomeVerified();
    if (this.isVerified && performance.now() - this.#initMs > METADATA_AGE_MS_MAX) {
      const { deps, retry, topic } = this.#options;
      this.#init = await initProducer(topic, { ...deps, ...retry });
      this.#initMs = performance.now();
      for (const each of this.partitions) if (each !== undefined) this.#setLeader(each);
    }
    if (this.#init.topicId !== this.#options.earlier.topicId) throw this.#recreatedError();
    if (this.isVerified && this.#partitionCount !== this.#init.partitionCount) {
      // The progress has one partition count, so no earlier line may still fail.
      await this.#awaitPending(0);
      if (!this.failed.signal.aborted) this.#partitionCount = this.#init.partitionCount;
    }
    this.#nowMs = Date.now();
  }

  /** Copies the message of a line. @throws {FailureError | ServerError} if it is invalid. */
  add(line: number, message: LineMessage): void {
    const { fields, partition: own, timestampMs = this.#nowMs } = message;
    const key = fields[0]!;
    const partition = this.#partitionOf(line, message);
    const isPinned = own !== undefined || this.#options.partition !== null;
    const earlierCounts = isPinned ? null : earlierCountsOf(fields, this.#init);
    const record = { fields, timestampMs, earlierCounts };
    const lengthBytes = recordBytesMax(fields);
    if (fields.length > 2) {
      validateHeaders([record], { dateMs: this.#nowMs, retentionMs: this.#init.retentionMs });
    }
    if (key === null && this.#init.isCompacted) {
      throw new FailureError(`${this.#options.topic} is compacted, so each message needs a key`);
    }
    if ((fields[1]?.length ?? 0) > MAX_FRAME_BYTES_DEFAULT) {
      throw new FailureError(`the message exceeds the limit of ${MAX_FRAME_BYTES_DEFAULT} bytes`);
    }
    if (this.#options.hasKeySchema && key !== null) this.#onKeySchema(getInt32(key, 1));
    const target = this.partitions[partition] ?? this.#open(newProgress(partition));
    this.#lastLine = line;
    if (!this.isVerified && !this.#isOpenLine(line, { key, target })) return;
    this.#pendingBytes += lengthBytes;
    target.add(line, record, lengthBytes);
  }

  /**
   * Call it when the lines up to this one were added, and passed to the input's checksum. It waits
   * for room. @throws {ChangedInputError}
   */
  async end(line: number): Promise<void> {
    const { input } = this.#options;
    this.#readLine = line;
    if (!input.isVerified) return;
    if (!this.isVerified) this.#becomeVerified();
    this.#advance();
    if (this.#pendingBytes === 0) this.#record();
    if (input.keptBytes > KEPT_BYTES_MAX) await this.#awaitPending(0);
    if (this.#pendingBytes <= this.#windowBytes) return;
    const startMs = performance.now();
    await this.#awaitPending(this.#windowBytes);
    const factor = performance.now() - startMs < SHORT_WAIT_MS ? 2 : 0.5;
    const { max, min } = WINDOW_BYTES;
    this.#windowBytes = Math.min(max, Math.max(min, factor * this.#windowBytes));
  }

  /**
   * Waits for all outcomes of a verified load. Returns its first failure, and its progress.
   *
   * @param stop Why the input was not read to its end, or `null`.
   * @throws {LoadError} if the topic was deleted.
   */
  async finish(
    stop: LoadFailure | null,
  ): Promise<
    {
      failure: LoadFailure | null;
      progress: Partial<Progress> & Pick<Progress, "line" | "partitions">;
    }
  > {
    const { deps, input, topic } = this.#options;
    await this.#awaitPending(0);
    const all = this.partitions.filter((each) => each !== undefined);
    const failures = all.flatMap(({ failure }) => failure ?? []);
    await this.#requireTopic([...failures, ...stop ? [stop] : []], async () => {
      if (this.#lastLine > 1) this.#init = await initProducer(topic, { ...deps, timeoutMs: 0 });
    });
    const first = failures.reduce((a, b) => a !== null && a.line < b.line ? a : b, stop);
    const partitions = all.map((each) => each.progress(Date.now()));
    const line = first === null ? this.#readLine : first.line - 1;
    const progress = { ...this.#state(), line, partitions };
    if (first === null || first.line > input.check.lastLine) return { failure: first, progress };
    // ⛔ A line that may be stored must not change.
    const owner = all.find(({ failure }) => failure === first);
    if (owner?.producer.unconfirmed) return { failure: first, progress };
    const lastLine = Math.max(this.#lastLine, this.#options.earlier.check.lastLine);
    const check = input.checkWithout(first.line, lastLine);
    return { failure: first, progress: { ...progress, check, failedLine: first.line } };
  }

  /** A message that says "stored" would be wrong after the topic's deletion. */
  async #requireTopic(
    failures: readonly LoadFailure[],
    refresh: () => Promise<void>,
  ): Promise<void> {
    const isUnknown = ({ name }: Error) => name === "UnknownTopicError";
    // The lines are stored, even if no node responds any more.
    const isGone = failures.some(({ error }) => isUnknown(error)) ||
      await refresh().then(() => false, isUnknown);
    if (isGone || this.#init.topicId !== this.#options.earlier.topicId) {
      throw this.#recreatedError();
    }
  }

  #recreatedError(): Error {
    return new LoadError(
      `The topic ${this.#options.topic} was deleted during the load, with the lines so far. ` +
        "Make sure that it exists and is empty, and load all lines again with --restart.",
    );
  }

  /** Returns whether an earlier process has left this line to be sent. */
  #isOpenLine(
    line: number,
    { key, target }: { key: Uint8Array | null; target: PartitionLoad },
  ): boolean {
    if (line === this.#failedLine) {
      const isCorrected = this.#options.earlier.check.exempt !== null;
      if (isCorrected && target.unconfirmedCount + target.foundCount > 0) throw this.#orderError();
      this.#correction = { key: isCorrected ? key && new Uint8Array(key) : null, load: target };
    } else if (line <= target.doneLine) return this.#skip(key, target);
    if (target.foundCount === 0) return true;
    target.foundCount--;
    target.doneLine = Math.max(target.doneLine, line);
    return false;
  }

  #skip(key: Uint8Array | null, target: PartitionLoad): false {
    const corrected = this.#correction?.load === target ? this.#correction.key : null;
    if (corrected && key && Buffer.compare(corrected, key) === 0) throw this.#orderError();
    return false;
  }

  #orderError(): Error {
    return new ChangedInputError(
      `The corrected line ${this.#failedLine} could be stored after later lines of its key. ` +
        "Make it blank, and send it separately if you still want it.",
    );
  }

  #onKeySchema(id: number): void {
    if (!this.isVerified && this.#keySchemaId !== null && this.#keySchemaId !== id) {
      throw new ChangedInputError(
        `The unfinished load has used the key schema with the id ${this.#keySchemaId}, not ${id}.`,
      );
    }
    this.#keySchemaId = id;
  }

  #becomeVerified(): void {
    const all = this.partitions.filter((each) => each !== undefined);
    if (all.some(({ foundCount, unconfirmedCount }) => foundCount + unconfirmedCount > 0)) {
      throw new ChangedInputError("The input gives other messages than in the unfinished load.");
    }
    this.isVerified = true;
    const partitions = all.map((each) => each.progress(Date.now()));
    this.#options.recorder.start({ ...this.#state(), partitions });
    this.#verified.resolve();
  }

  /** Moves `#line` up to the first line without an outcome. */
  #advance(): void {
    let line = this.#readLine;
    for (const each of this.partitions) {
      line = Math.min(line, (each?.firstOpenLine ?? Infinity) - 1);
    }
    this.#line = Math.max(this.#line, line);
    this.#options.input.dropUpTo(this.#line);
  }

  #state(): Pick<Progress, "check" | "failedLine" | "keySchemaId" | "line" | "partitionCount"> {
    const isOpen = this.#correction?.load.firstOpenLine === this.#failedLine;
    return {
      line: this.#line,
      check: this.#options.input.check,
      failedLine: isOpen ? this.#failedLine : null,
      keySchemaId: this.#keySchemaId,
      partitionCount: this.#partitionCount,
    };
  }

  #record(): void {
    const nowMs = Date.now();
    const partitions = Array.from(this.#changed, (each) => each.progress(nowMs));
    this.#changed.clear();
    this.#options.recorder.record({ ...this.#state(), partitions });
  }

  #partitionOf(line: number, message: LineMessage): number {
    const { earlier: { seed }, partition: named, topic } = this.#options;
    const { fields: [key], partition: own } = message;
    const count = this.#partitionCount;
    if (own === undefined) {
      if (named !== null || count === 1) return named ?? 0;
      return key ? partitionOfKey(key, count) : Math.floor(seed + line / STICKY_LINES) % count;
    }
    if (named === null && !this.#options.keepsPartitions) this.#requireSameCount(message);
    if ((named === null || own === named) && own < this.#init.partitionCount) return own;
    const conflict = named === null
      ? `${topic} has no such partition. Add partitions, or pass`
      : `the target is ${topic}/${named}. Pass`;
    throw new LoadError(
      `the field "partition" has the value ${own}, but ${conflict} --repartition to ignore that field`,
    );
  }

  /** With another count, later messages of a key would go to another partition than these. */
  #requireSameCount({ fields: [key], isExported, partition, partitionCount }: LineMessage): void {
    const count = this.#partitionCount;
    if (partitionCount === count) return;
    const { topic } = this.#options;
    const isMisplaced = isExported && key && partitionOfKey(key, count) !== partition;
    if (partitionCount === undefined && !isMisplaced) return;
    const problem = partitionCount === undefined
      ? `the key belongs to another partition of ${topic}`
      : `the source has ${counted(partitionCount, "partition")}, but ${topic} has ${count}`;
    throw new LoadError(
      `${problem}. Pass --repartition to place the messages by key, or --keep-partitions`,
    );
  }

  #open(earlier: SearchedProgress): PartitionLoad {
    const { onRejected } = this.#options;
    const load = new PartitionLoad(earlier, {
      ...this.#options,
      sender: this.#sender,
      producerId: BigInt(this.#init.producerId),
      batchBytesMax: this.#init.batchBytesMax,
      ready: this.#verified.promise,
      skipsRejected: onRejected !== null,
      onRejected: onRejected ?? (() => {}),
      onSending: (own) => {
        this.#changed.add(own);
        this.#record();
      },
      onSettled: (own, lengthBytes) => {
        this.#changed.add(own);
        this.#pendingBytes -= lengthBytes;
        if (own.failure !== null) this.failed.abort();
        // The next batch of a stream may come much later.
        if (this.#pendingBytes === 0) {
          this.#advance();
          this.#record();
        }
        this.#wake();
      },
    });
    this.#setLeader(load);
    this.partitions[earlier.partition] = load;
    return load;
  }

  #setLeader({ partition, producer }: PartitionLoad): void {
    producer.leader = this.#init.leaders[partition] ?? null;
  }

  async #awaitPending(bytesMax: number): Promise<void> {
    while (this.#pendingBytes > bytesMax) await new Promise<void>((wake) => this.#wake = wake);
  }
}

function newProgress(partition: number): SearchedProgress {
  return {
    partition,
    doneLine: 0,
    endOffset: 0,
    unconfirmed: null,
    foundCount: 0,
    isAbsent: false,
  };
}
