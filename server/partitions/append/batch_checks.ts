/**
 * Validates record batches against their topic's settings. Implausible timestamps, such as microseconds, are rejected,
 * because one message with a future timestamp would match every later lookup by time.
 *
 * @module
 */

import { type Crc32c, TooLargeError } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { explicitValueOf, type SettingValues, valueOf } from "../../common/mod.ts";
import {
  BatchReader,
  codecOf,
  type DecompressionBudget,
  firstTimestampOf,
  hasExactMaxTimestamp,
  maxTimestampOf,
  RecordBatchError,
  recordCountOf,
  requireKeys,
  setMaxTimestamp,
  validateBatchRecords,
} from "../../records/mod.ts";
import { hasAppendTime, isCompacted, TOPIC_SETTINGS, type TopicInfo } from "../../metadata/mod.ts";

/** Validates the batches of one connection. Called by `ConnectionAppends`. */
export class BatchChecks {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #decompression: DecompressionBudget;
  /** The last wall-clock reading. It is a lower bound of the current time, so most batches need no clock read. */
  #lastWallMs = 0;
  readonly #crc32c: Crc32c;
  /** Whether a batch had a wrong maximum timestamp. The client's library then writes wrong ones as a rule. */
  #hadWrongHeader = false;

  constructor(
    deps: { clock: Pick<Clock, "wallMs">; decompression: DecompressionBudget; crc32c: Crc32c },
  ) {
    this.#crc32c = deps.crc32c;
    this.#clock = deps.clock;
    this.#decompression = deps.decompression;
  }

  /**
   * Validates a batch against the topic's settings, and corrects the maximum timestamp in its header. Returns false if
   * that needs a decompression, and this turn's budget is spent. Call it again after `DecompressionBudget.next()`.
   * A request can hold thousands of 1 KB batches that each decompress to megabytes.
   *
   * @throws {RecordBatchError | TooLargeError}
   */
  maybeCheck(batch: Uint8Array, topic: TopicInfo): boolean {
    const { settings } = topic;
    const batchBytesMax = explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings);
    if (batchBytesMax !== null && batch.length > batchBytesMax) {
      const text =
        `record batch of ${batch.length} bytes exceeds the topic's max.message.bytes of ${batchBytesMax}`;
      throw new TooLargeError(text);
    }
    const needsKeys = isCompacted(topic);
    const hasCreateTime = !hasAppendTime(settings);
    const isRequired = hasCreateTime && this.#mayHaveWrongTimestamp(batch);
    const needsOldest = hasCreateTime &&
      valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings) < Infinity;
    const decompresses = (needsKeys || needsOldest || isRequired) && codecOf(batch) !== "none";
    if (decompresses && this.#decompression.isSpent) return false;
    const timestampMs = validateBatchRecords(batch, this.#decompression, { isRequired });
    if (needsKeys) this.#validateKeys(batch);
    if (!hasCreateTime) return true;
    if (timestampMs !== null && timestampMs !== maxTimestampOf(batch)) {
      this.#hadWrongHeader = true;
      setMaxTimestamp(batch, timestampMs, this.#crc32c);
    }
    this.#validateTimestamps(batch, settings);
    return true;
  }

  /**
   * Lookups by time skip batches by their maximum timestamp, and some clients leave it at -1 (Sarama before 1.45.1).
   * It is therefore taken from the records. Decompressing every batch would limit the throughput, so a compressed one is
   * read if its header is implausible, if the validation samples it, or if its connection has sent a wrong header.
   */
  #mayHaveWrongTimestamp(batch: Uint8Array): boolean {
    if (codecOf(batch) === "none") return !hasExactMaxTimestamp(batch);
    return this.#hadWrongHeader || maxTimestampOf(batch) < firstTimestampOf(batch);
  }

  #validateKeys(batch: Uint8Array): void {
    const decompression = this.#decompression;
    const startMs = decompression.nowMs();
    try {
      decompression.spend(requireKeys(batch), recordCountOf(batch));
    } catch (error) {
      decompression.spendSince(startMs);
      throw error;
    }
  }

  #validateTimestamps(batch: Uint8Array, settings: SettingValues): void {
    const afterMs = valueOf(TOPIC_SETTINGS.timestampAfterMsMax, settings);
    const beforeMs = valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings);
    const lastMs = maxTimestampOf(batch);
    if (lastMs <= this.#lastWallMs + afterMs && beforeMs === Infinity) return;
    const nowMs = Math.round(this.#clock.wallMs());
    this.#lastWallMs = nowMs;
    validateTimestamp(lastMs, { nowMs, settings });
    if (beforeMs === Infinity) return;
    // The header has the first timestamp, which need not be the oldest.
    const startMs = this.#decompression.nowMs();
    try {
      for (const reader = new BatchReader(batch); reader.next();) {
        const { timestampMs } = reader;
        if (timestampMs < nowMs - beforeMs) validateTimestamp(timestampMs, { nowMs, settings });
      }
    } finally {
      this.#decompression.spendSince(startMs);
    }
  }
}

/** Checks a message's timestamp, in Unix milliseconds, against a topic's limits. @throws {RecordBatchError} */
export function validateTimestamp(
  timeMs: number,
  { nowMs, settings }: { nowMs: number; settings: SettingValues },
): void {
  const { timestampAfterMsMax: after, timestampBeforeMsMax: before } = TOPIC_SETTINGS;
  const limit = timeMs > nowMs ? "after" : "before";
  const ms = valueOf({ after, before }[limit], settings);
  if (timeMs < 0 || Math.abs(timeMs - nowMs) <= ms || hasAppendTime(settings)) return;
  const text = `timestamp ${timeMs} is more than ${ms} ms ${limit} the current time ${nowMs}: ` +
    `use Unix time in milliseconds, or raise the topic's message.timestamp.${limit}.max.ms`;
  throw new RecordBatchError("INVALID_TIMESTAMP", text);
}
