/**
 * Checks Kafka's record batches by the settings of their topic. Messages whose time can't be right, such as one in
 * microseconds, are refused: after a message from the future, a search for any later time would find that one.
 *
 * @module
 */

import { TooLargeError } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import {
  firstTimestampOf,
  maxTimestampOf,
  mustBeReadable,
  mustHaveKeys,
  RecordBatchError,
  recordCountOf,
  type Unpacking,
} from "../../messages/mod.ts";
import {
  hasAppendTime,
  isCompacted,
  numberIn,
  type TopicInfo,
  type TopicSettings,
} from "../../metadata/mod.ts";

/** Longer batches are refused where their keys must be checked, if the node has used up its share for that, bytes. */
const BUSY_BYTES_MAX = 1024 * 1024;

/** By how much a message's time may differ from the node's clock. Names and defaults are those of Kafka 4. */
export const TIME_LIMITS = {
  before: { setting: "message.timestamp.before.max.ms", defaultMs: Infinity },
  after: { setting: "message.timestamp.after.max.ms", defaultMs: 3_600_000 },
} as const;

/** The node is too busy to decompress the batch now. Its code makes clients retry. */
export class CheckPostponedError extends RecordBatchError {}

/** Validates the batches of one connection. `ConnectionAppends` calls it. */
export class BatchChecks {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #unpacking: Unpacking;
  /** The last time that was asked for. It isn't later now, so most batches need no look at the clock. */
  #sinceMs = 0;

  constructor(parts: { clock: Pick<Clock, "wallMs">; unpacking: Unpacking }) {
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
    const batchBytesMax = numberIn(settings, "max_message_bytes");
    if (batchBytesMax !== null && batch.length > batchBytesMax) {
      const text = `the topic takes batches of ${batchBytesMax} bytes, not ${batch.length}`;
      throw new TooLargeError(text);
    }
    if (isCompacted(topic)) this.#mustHaveKeys(batch);
    if (!hasAppendTime(settings)) this.#mustHaveRightTime(batch, settings);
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

  #mustHaveRightTime(batch: Uint8Array, settings: TopicSettings): void {
    const afterMs = limitIn(settings, "after");
    const beforeMs = limitIn(settings, "before");
    const lastMs = maxTimestampOf(batch);
    if (lastMs <= this.#sinceMs + afterMs && beforeMs === Infinity) return;
    const nowMs = this.#sinceMs = Math.round(this.#clock.wallMs());
    const firstMs = firstTimestampOf(batch);
    if (lastMs > nowMs + afterMs) throw wrongTime(lastMs, { nowMs, limit: "after", ms: afterMs });
    if (firstMs < nowMs - beforeMs && firstMs >= 0) {
      throw wrongTime(firstMs, { nowMs, limit: "before", ms: beforeMs });
    }
  }
}

function limitIn(settings: TopicSettings, limit: keyof typeof TIME_LIMITS): number {
  const { defaultMs, setting } = TIME_LIMITS[limit];
  const given = settings[setting];
  return given === undefined ? defaultMs : Number(given);
}

function wrongTime(
  timeMs: number,
  { limit, ms, nowMs }: { nowMs: number; limit: keyof typeof TIME_LIMITS; ms: number },
): RecordBatchError {
  const text =
    `A message's time is ${timeMs}, and may be at most ${ms} ms ${limit} now, which is ` +
    `${nowMs}: send milliseconds since 1970, or change ${TIME_LIMITS[limit].setting} of the topic.`;
  return new RecordBatchError("INVALID_TIMESTAMP", text);
}
