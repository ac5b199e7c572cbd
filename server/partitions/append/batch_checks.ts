/**
 * Checks Kafka's record batches by the settings of their topic. Messages whose time can't be right, such as one in
 * microseconds, are refused: after a message from the future, a search for any later time would find that one.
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
  mustBeReadable,
  mustHaveKeys,
  RecordBatchError,
  recordCountOf,
} from "../../records/mod.ts";
import { hasAppendTime, isCompacted, TOPIC_SETTINGS, type TopicInfo } from "../../metadata/mod.ts";

/** Longer batches are refused where their keys must be checked, if the node has used up its share for that, bytes. */
const BUSY_BYTES_MAX = 1024 * 1024;

/** The node is too busy to decompress the batch now. Its code makes clients retry. */
export class CheckPostponedError extends RecordBatchError {}

/** Validates the batches of one connection. `ConnectionAppends` calls it. */
export class BatchChecks {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #unpacking: DecompressionBudget;
  /** The last time that was asked for. It isn't later now, so most batches need no look at the clock. */
  #sinceMs = 0;

  constructor(parts: { clock: Pick<Clock, "wallMs">; unpacking: DecompressionBudget }) {
    this.#clock = parts.clock;
    this.#unpacking = parts.unpacking;
  }

  /**
   * Checks what the topic's settings say about a batch.
   *
   * @throws {RecordBatchError | TooLargeError}
   */
  check(batch: Uint8Array, topic: TopicInfo): void {
    const { settings } = topic;
    const batchBytesMax = explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings);
    if (batchBytesMax !== null && batch.length > batchBytesMax) {
      const text = `the topic takes batches of ${batchBytesMax} bytes, not ${batch.length}`;
      throw new TooLargeError(text);
    }
    if (isCompacted(topic)) this.#mustHaveKeys(batch);
    if (!hasAppendTime(settings)) this.#mustHaveValidTimestamp(batch, settings);
    mustBeReadable(batch, this.#unpacking);
  }

  /** ⛔ A request may have thousands of batches with a kilobyte that unpack to megabytes. Clients send them again. */
  #mustHaveKeys(batch: Uint8Array): void {
    const unpacking = this.#unpacking;
    const startMs = unpacking.nowMs();
    const isBusy = unpacking.isSpent;
    try {
      const bytes = mustHaveKeys(batch, isBusy ? BUSY_BYTES_MAX : undefined);
      unpacking.spend(bytes, recordCountOf(batch));
    } catch (error) {
      unpacking.spendSince(startMs);
      const mayBeRight = error instanceof RecordBatchError && error.code === "CORRUPT_MESSAGE";
      throw isBusy && mayBeRight ? new CheckPostponedError(error.code, error.message) : error;
    }
  }

  #mustHaveValidTimestamp(batch: Uint8Array, settings: SettingValues): void {
    const afterMs = valueOf(TOPIC_SETTINGS.timestampAfterMsMax, settings);
    const beforeMs = valueOf(TOPIC_SETTINGS.timestampBeforeMsMax, settings);
    const lastMs = maxTimestampOf(batch);
    if (lastMs <= this.#sinceMs + afterMs && beforeMs === Infinity) return;
    const nowMs = this.#sinceMs = Math.round(this.#clock.wallMs());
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
  const text =
    `A message's time is ${timeMs}, and may be at most ${ms} ms ${limit} now, which is ` +
    `${nowMs}: send milliseconds since 1970, or change message.timestamp.${limit}.max.ms of the topic.`;
  return new RecordBatchError("INVALID_TIMESTAMP", text);
}
