/**
 * Validates record batches against their topic's rules (topic_rules.ts). It decides which batches
 * must be parsed for that, and keeps their decompression from blocking the event loop.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import { type Clock, NO_ITEMS } from "../../../world/mod.ts";
import type { BufferLease } from "../../common/mod.ts";
import {
  checkCostOf,
  codecOf,
  type DecompressionBudget,
  firstTimestampOf,
  hasExactMaxTimestamp,
  hasSuspectFrame,
  maxTimestampOf,
  recordBytesMaxOf,
  recordCountOf,
  type RecordSummary,
  setMaxTimestamp,
  validateBatchRecords,
  validateInSteps,
} from "../../records/mod.ts";
import { hasAppendTime, type TopicInfo } from "../../metadata/mod.ts";
import type { ReadBuffers } from "../cache/mod.ts";
import {
  type MessageSummary,
  rulesNeedRecords,
  type RuleTime,
  ruleTimeOf,
  ruleViolationOf,
} from "./topic_rules.ts";

/**
 * The bytes that a connection decompresses before it yields. The target takes about half a
 * millisecond.
 */
const SLICE_BYTES = { target: 96 * 1024, max: 256 * 1024 } as const;
/** A connection that decompressed nothing for this long has yielded by itself, in milliseconds. */
const IDLE_MS = 10;
/**
 * Parameters for estimating a batch's decompressed size. An LZ4 or zstd frame may declare only an
 * upper bound, its block size, which is often far above the real size. So if the declared bound is
 * at most `blockBytesMax`, the estimate is capped at `ratioMax` times the compressed size.
 */
const EXPECTED = { ratioMax: 16, blockBytesMax: 4 * 1024 * 1024 } as const;

/**
 * A compressed batch is always validated if it is more than this many times as large as each batch
 * that has passed on its connection. An encoder's fault may appear only in large batches.
 */
const UNCHECKED_GROWTH_MAX = 2;

/** Validates the batches of one connection. Called by `ConnectionAppends`. */
export class BatchChecks {
  /** Resolves when the connection may read further batches. `null` if it may do so now. */
  nextSlice: Promise<void> | null = null;
  /** The bytes decompressed since the connection last yielded. */
  #sliceBytes = 0;
  #lastChargeMs = -Infinity;
  readonly #time: RuleTime;
  readonly #decompression: DecompressionBudget;
  readonly #buffers: Pick<ReadBuffers, "pool">;
  readonly #crc32c: Crc32c;
  /**
   * Whether a batch of this connection had a wrong maximum timestamp in its header. Its client
   * library then probably always gets it wrong, so all its batches are decompressed to find the
   * right value.
   */
  #hadWrongHeader = false;
  /** Whether a batch of this connection was malformed. All its batches are then decompressed. */
  #hadMalformedBatch = false;
  /** The largest declared size of a compressed batch that has passed, in bytes. */
  #passedBytesMax = 0;

  constructor(
    deps: {
      clock: Pick<Clock, "wallMs">;
      decompression: DecompressionBudget;
      crc32c: Crc32c;
      buffers: Pick<ReadBuffers, "pool">;
    },
  ) {
    this.#buffers = deps.buffers;
    this.#crc32c = deps.crc32c;
    this.#time = ruleTimeOf(deps.clock);
    this.#decompression = deps.decompression;
  }

  /**
   * Validates a batch against the topic's settings, corrects the maximum timestamp in its header,
   * and returns true.
   *
   * Returns false if the batch needs decompression, and there is no time for that without yielding
   * to the event loop. The caller must then use {@link checkInSlices}. This can happen to a small
   * batch too, because a request can hold thousands of 1 KB batches that each decompress to
   * megabytes.
   *
   * @param options.isDeferred Whether the batch couldn't be checked on arrival. It isn't sampled a
   * second time.
   * @throws {RecordBatchError | TooLargeError}
   */
  maybeCheck(batch: Uint8Array, topic: TopicInfo, { isDeferred = false } = {}): boolean {
    const isRequired = isDeferred || rulesNeedRecords(topic.settings) ||
      this.#isSuspect(batch, topic) || this.#isSample(batch);
    if (isRequired) {
      // Don't decompress a batch that its size already rules out.
      const unread = {
        batchBytes: batch.length,
        keyless: NO_ITEMS,
        oldestMs: null,
        newestMs: null,
      };
      this.#mustObey(topic, unread);
    }
    const isCharged = isRequired && codecOf(batch) !== "none";
    if (isCharged && !this.#fitsSlice(batch)) return false;
    let summary: RecordSummary | null;
    try {
      summary = validateBatchRecords(batch, this.#decompression, { isRequired });
    } catch (error) {
      this.#onMalformed(error);
    }
    if (isCharged) this.#charge(summary!.lengthBytes);
    this.#checkRecords(batch, topic, summary);
    return true;
  }

  /**
   * Completes the validation as bulk work. The batch must stay valid meanwhile.
   * @throws {RecordBatchError}
   */
  async checkInSlices(batch: Uint8Array, topic: TopicInfo): Promise<void> {
    let lease: BufferLease | undefined;
    const steps = validateInSteps(batch, (lengthBytes) => {
      lease = this.#buffers.pool.lease(lengthBytes);
      return lease.bytes;
    });
    try {
      const summary = await this.#decompression.runInSlices(steps, recordBytesMaxOf(batch))
        .catch((error) => this.#onMalformed(error));
      this.#checkRecords(batch, topic, summary);
    } finally {
      lease?.release();
    }
  }

  #onMalformed(error: unknown): never {
    this.#hadMalformedBatch = true;
    throw error;
  }

  /**
   * Whether a compressed batch is validated as a sample of its connection, or of the node's large
   * batches. `validateBatchRecords` samples the small ones.
   */
  #isSample(batch: Uint8Array): boolean {
    const codec = codecOf(batch);
    if (codec === "none") return false;
    const bytes = recordBytesMaxOf(batch);
    return bytes > UNCHECKED_GROWTH_MAX * this.#passedBytesMax ||
      this.#decompression.tryChargeLargeCheck(checkCostOf(codec, bytes), recordCountOf(batch));
  }

  /**
   * Whether a batch can be decompressed now, without yielding to the event loop. Its estimated size
   * must fit into what recent batches have left of the budget. That is the cheaper case: a batch
   * that is checked later can't be merged with others into one append.
   */
  #fitsSlice(batch: Uint8Array): boolean {
    if (this.#decompression.nowMs() - this.#lastChargeMs >= IDLE_MS) this.#sliceBytes = 0;
    let bytes = recordBytesMaxOf(batch);
    if (bytes <= EXPECTED.blockBytesMax) bytes = Math.min(bytes, EXPECTED.ratioMax * batch.length);
    return this.#sliceBytes + bytes <= SLICE_BYTES.max && !this.#decompression.isSpent;
  }

  #charge(bytes: number): void {
    this.#sliceBytes += bytes;
    this.#lastChargeMs = this.#decompression.nowMs();
    if (this.#sliceBytes < SLICE_BYTES.target) return;
    this.nextSlice ??= this.#decompression.next().then(() => {
      this.nextSlice = null;
      this.#sliceBytes = 0;
    });
  }

  /** @param summary `null` if the records were not read. */
  #checkRecords(batch: Uint8Array, topic: TopicInfo, summary: RecordSummary | null): void {
    if (summary !== null && codecOf(batch) !== "none") {
      this.#passedBytesMax = Math.max(this.#passedBytesMax, recordBytesMaxOf(batch));
    }
    const isHeaderWrong = summary !== null && summary.timestampMsMax !== maxTimestampOf(batch);
    if (isHeaderWrong && !hasAppendTime(topic.settings)) {
      this.#hadWrongHeader = true;
      setMaxTimestamp(batch, summary.timestampMsMax, this.#crc32c);
    }
    this.#mustObey(topic, {
      batchBytes: batch.length,
      keyless: summary?.keyless ?? NO_ITEMS,
      oldestMs: summary?.timestampMsMin ?? null,
      newestMs: maxTimestampOf(batch),
    });
  }

  #mustObey(topic: TopicInfo, messages: MessageSummary): void {
    const error = ruleViolationOf(messages, { topic, time: this.#time });
    if (error !== null) throw error;
  }

  /**
   * Whether a batch may be unreadable, or the maximum timestamp in its header must be recomputed
   * from its records. Lookups by time rely on it, and some clients leave it at -1 (Sarama before
   * 1.45.1).
   *
   * For an uncompressed batch, the answer is exact. Decompressing every batch would be too slow. So
   * a compressed one is suspected only if its maximum is below its first timestamp, or if its
   * connection has sent a wrong header before.
   */
  #isSuspect(batch: Uint8Array, { settings }: TopicInfo): boolean {
    if (codecOf(batch) === "none") return !hasExactMaxTimestamp(batch);
    if (this.#hadMalformedBatch || hasSuspectFrame(batch)) return true;
    if (hasAppendTime(settings)) return false;
    return this.#hadWrongHeader || maxTimestampOf(batch) < firstTimestampOf(batch);
  }
}
