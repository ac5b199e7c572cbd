/**
 * The number of messages that an operation would delete, and its wording. The console and the CLI
 * also use this file.
 *
 * @module
 */

import { counted, grouped } from "../../world/units.ts";
import { printableText } from "../../world/printable.ts";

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

/** A node of 0.8.0 omits the bounds. */
type QueueCounts =
  & Record<"acquired" | "delayed" | "unavailablePartitions" | "available", number>
  & { availableMin?: number; availableMax?: number };

/** Formats a queue's available and delayed messages. An inexact count is a range: `5 to 900`. */
export function waitingTextsOf(queue: QueueCounts): { available: string; delayed: string } {
  const { available, availableMax = available, availableMin = available, delayed } = queue;
  const rangeText = (min: number, max: number) =>
    min === max ? grouped(min) : `${grouped(min)} to ${grouped(max)}`;
  const all = available + delayed;
  return {
    available: rangeText(availableMin, availableMax),
    delayed: rangeText(all - availableMax, all - availableMin),
  };
}

/** Formats a queue's finished messages. That count includes offsets without a message. */
export function finishedText(finished: number): string {
  return finished === 0 ? "0" : `up to ${grouped(finished)}`;
}

/** Returns the number of messages that a purge of the queue discards. */
export function purgedCountOf(queue: QueueCounts): MessageCount {
  const { available, availableMin = available, delayed, unavailablePartitions } = queue;
  const count = unavailablePartitions > 0 ? null : available + delayed;
  return { count, isUpperBound: availableMin < available };
}

/** Says what the deletion of a queue loses. */
export function queueLossText(queue: QueueCounts & { deadLetters: number }): string {
  const { count, ...bound } = purgedCountOf(queue);
  const jobs = { ...bound, count: count === null ? null : count + queue.acquired };
  return messageCountText(jobs, "unacknowledged message") +
    (queue.deadLetters > 0 ? ` and ${counted(queue.deadLetters, "dead letter")}` : "") +
    ", and all that arrive until then";
}

/** Says which of the open transactions hide jobs from a queue. */
export function heldJobsText(
  queue: { behindTransaction: number; topic: string },
  transactions: readonly {
    producerId: string;
    transactionalId: string | null;
    waiting: readonly { partition: string }[];
  }[],
): string {
  const names = transactions
    .filter(({ waiting }) =>
      waiting.some(({ partition }) => partition.split("/")[0] === queue.topic)
    )
    .map(({ producerId, transactionalId }) => printableText(transactionalId ?? producerId));
  const jobs = messageCountText({ count: queue.behindTransaction, isUpperBound: true }, "job");
  const subject = names.length === 0 ? "" : ` (${names.slice(0, 3).join(", ")})`;
  return `An open transaction${subject} holds back ${jobs} until it ends.`;
}

/** A partition's offset before and after a reset, seek or trim. `from` is `null` if it had none. */
export interface OffsetMove {
  readonly partition: number;
  readonly from: number | null;
  readonly to: number;
  /** A queue's count of replayed messages. Default: the offsets from `to` to `from`. */
  readonly replayed?: number;
}

/**
 * Says how many messages the changes skip and replay. Those are upper bounds, because offsets also
 * count transaction markers and compacted messages.
 */
export function movesText(changes: readonly OffsetMove[]): string {
  const text = (countOf: (move: OffsetMove) => number) => {
    const count = changes.reduce((sum, move) => sum + Math.max(0, countOf(move)), 0);
    return messageCountText({ count, isUpperBound: true });
  };
  const skipped = text(({ from, to }) => to - (from ?? to));
  const replayed = text(({ from, replayed, to }) => replayed ?? (from ?? to) - to);
  return `This skips ${skipped} and replays ${replayed}.`;
}

/**
 * Returns the `offsets` of the request that applies a dry run's changes. ⛔ Repeating the dry run's
 * target would also affect the messages that have arrived since.
 */
export function offsetsOf(
  changes: readonly Omit<OffsetMove, "from">[],
): { partition: number; offset: number }[] {
  return changes.map(({ partition, to }) => ({ partition, offset: to }));
}

/** Returns the part of a version that changes only if its object is replaced (`expected.ts`). */
export function identityOf(version: string): string {
  return version.split(".")[0]!;
}

/** Like {@link offsetsOf}, for a reset or a seek, which also checks `from`. */
export function previewedOffsetsOf(changes: readonly OffsetMove[]): object[] {
  return changes.map(({ from, partition, to }) => ({ partition, from, offset: to }));
}

/** Why a purge can't be confirmed. {@link purgeBodyOf} would omit the unavailable partitions. */
export const PURGE_UNAVAILABLE = "A partition of the queue is unavailable: try again later.";

/** Says what a purge discards. */
export function purgeText(queue: QueueCounts): string {
  return messageCountText(purgedCountOf(queue), "available or delayed message") +
    ", and older ones that fail or are redriven until then";
}

/** Returns the body of a purge that discards no more than {@link purgeText} has said. */
export function purgeBodyOf(
  { partitions }: {
    partitions: readonly Record<"endOffset" | "partition" | "startOffset", number>[];
  },
): object {
  const moves = partitions.map((each) => ({ ...each, from: each.startOffset, to: each.endOffset }));
  return { offsets: previewedOffsetsOf(moves) };
}
