/**
 * Validates record batches against their topic's settings. Implausible timestamps, such as microseconds, are rejected,
 * because one message with a future timestamp would match every later lookup by time.
 *
 * @module
 */

import { TooLargeError } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { explicitValueOf, type SettingValues, valueOf } from "../../common/mod.ts";
import {
  type DecompressionBudget,
  firstTimestampOf,
  maxTimestampOf,
  RecordBatchError,
  recordCountOf,
  requireKeys,
  validateBatchRecords,
} from "../../records/mod.ts";
import { hasAppendTime, isCompacted, TOPIC_SETTINGS, type TopicInfo } from "../../metadata/mod.ts";

/** Maximum decompressed size for key validation while the decompression budget is exhausted, in bytes. */
const BUSY_DECOMPRESSED_BYTES_MAX = 1024 * 1024;

/** The node is too busy to decompress the batch. The error code is retriable. */
export class CheckPostponedError extends RecordBatchError {}

/** Validates the batches of one connection. Called by `ConnectionAppends`. */
export class BatchChecks {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #decompression: DecompressionBudget;
  /** The last wall-clock reading. It is a lower bound of the current time, so most batches need no clock read. */
  #lastWallMs = 0;

  constructor(deps: { clock: Pick<Clock, "wallMs">; decompression: DecompressionBudget }) {
    this.#clock = deps.clock;
    this.#decompression = deps.decompression;
  }

  /**
   * Validates a batch against the topic's settings.
   *
   * @throws {RecordBatchError | TooLargeError}
   */
  check(batch: Uint8Array, topic: TopicInfo): void {
    const { settings } = topic;
    const batchBytesMax = explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings);
    if (batchBytesMax !== null && batch.length > batchBytesMax) {
      const text =
        `record batch of ${batch.length} bytes exceeds the topic's max.message.bytes of ${batchBytesMax}`;
      throw new TooLargeError(text);
    }
    if (isCompacted(topic)) this.#validateKeys(batch);
    if (!hasAppendTime(settings)) this.#validateTimestamps(batch, settings);
    validateBatchRecords(batch, this.#decompression);
  }

  /**
   * Checks that every record has a key. ⛔ Decompression is charged to a budget, because a request can hold thousands of
   * 1 KB batches that each decompress to megabytes.
   */
  #validateKeys(batch: Uint8Array): void {
    const decompression = this.#decompression;
    const startMs = decompression.nowMs();
    const isBusy = decompression.isSpent;
    try {
      const bytes = requireKeys(batch, isBusy ? BUSY_DECOMPRESSED_BYTES_MAX : undefined);
      decompression.spend(bytes, recordCountOf(batch));
    } catch (error) {
      decompression.spendSince(startMs);
      const mayBeValid = error instanceof RecordBatchError && error.code === "CORRUPT_MESSAGE";
      if (!isBusy || !mayBeValid) throw error;
      const text =
        `the node is too busy to validate the keys of this batch: retry (${error.message})`;
      throw new CheckPostponedError(error.code, text);
    }
  }

  #validateTimestamps(batch: Uint8Array, settings: SettingValues): void {
    const afterMs = valueOf(TOPIC_SETTINGS.timestampAfterMsMax, settings);
    const beforeMs = valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings);
    const lastMs = maxTimestampOf(batch);
    if (lastMs <= this.#lastWallMs + afterMs && beforeMs === Infinity) return;
    const nowMs = this.#lastWallMs = Math.round(this.#clock.wallMs());
    const firstMs = firstTimestampOf(batch);
    if (lastMs > nowMs + afterMs) {
      throw invalidTimestampError(lastMs, { nowMs, limit: "after", ms: afterMs });
    }
    if (firstMs < nowMs - beforeMs && firstMs >= 0) {
      throw invalidTimestampError(firstMs, { nowMs, limit: "before", ms: beforeMs });
    }
  }
}

function invalidTimestampError(
  timeMs: number,
  { limit, ms, nowMs }: { nowMs: number; limit: "after" | "before"; ms: number },
): RecordBatchError {
  const text = `timestamp ${timeMs} is more than ${ms} ms ${limit} the current time ${nowMs}: ` +
    `use Unix time in milliseconds, or raise the topic's message.timestamp.${limit}.max.ms`;
  return new RecordBatchError("INVALID_TIMESTAMP", text);
}
