/**
 * The number of messages that an operation would delete, and its wording. The console and the CLI
 * also use this file.
 *
 * @module
 */

import { counted } from "../../world/units.ts";

/** A number of messages that may be inexact. */
export interface MessageCount {
  /** `null` if a partition is unavailable. */
  readonly count: number | null;
  readonly isUpperBound?: boolean;
}

/** The offsets to delete from one partition. `to` is exclusive. */
export interface DeletedRange {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

/** The messages that new topic settings would delete. */
export interface DeletedMessages extends Required<MessageCount> {
  readonly ranges: readonly DeletedRange[];
}

/** Formats a count: `2 messages`, `up to 2 messages`, or `an unknown number of messages`. */
export function messageCountText({ count, isUpperBound }: MessageCount, noun = "message"): string {
  if (count === null) return `an unknown number of ${noun}s (a partition is unavailable)`;
  return `${isUpperBound && count > 0 ? "up to " : ""}${counted(count, noun)}`;
}

type QueueCounts = Record<"acquired" | "delayed" | "unavailablePartitions" | "available", number>;

/** Returns the number of messages that a purge of the queue discards. */
export function purgedCountOf(queue: QueueCounts): MessageCount {
  return { count: queue.unavailablePartitions > 0 ? null : queue.available + queue.delayed };
}

/** Returns the number of messages that are available, delayed or in flight in the queue. */
export function unacknowledgedCountOf(queue: QueueCounts): MessageCount {
  const { count } = purgedCountOf(queue);
  return { count: count === null ? null : count + queue.acquired };
}

/**
 * Returns the number of messages that a queue's seek skips. Some of them may be acknowledged
 * already.
 */
export function skippedCountOf(changes: readonly { from: number; to: number }[]): MessageCount {
  const count = changes.reduce((sum, { from, to }) => sum + Math.max(0, to - from), 0);
  return { count, isUpperBound: true };
}
