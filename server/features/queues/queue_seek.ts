/**
 * Resolves the target of a seek to offsets. It runs on any node and has no side effects.
 *
 * @module
 */

import {
  InvalidSettingError,
  OffsetOutOfRangeError,
  type PartitionOffsets,
  RejectedError,
  UnavailableError,
  UnknownTopicError,
} from "../../common/mod.ts";
import { logStartOffsetOf, partitionName } from "../../metadata/mod.ts";
import { routeOffsetAt, type Routes } from "../../controller/mod.ts";
import type { PartitionQueueReport, ResetOptions } from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";

/**
 * The target of a seek. `timeMs` selects the first message at or after that Unix time, in
 * milliseconds.
 */
export type SeekTarget = PartitionOffsets | "earliest" | "latest" | { readonly offset: number } | {
  readonly timeMs: number;
};

/** The effect of a seek in one partition. */
export interface SeekChange {
  readonly partition: number;
  /** The queue's start offset before the seek. */
  readonly from: number;
  readonly to: number;
  /** Upper bound of the completed messages that are delivered again. */
  readonly replayed: number;
}

/**
 * Returns a queue's statistics for one partition, or for all if `index` is `null`.
 *
 * @throws {UnavailableError} if one of these partitions hasn't reported. A seek, purge or redrive
 * calls this first, so that it is unlikely to change only some of the partitions.
 */
export function requireReports(
  { partitions, topic, unavailable }: QueueReport,
  index: number | null,
): readonly PartitionQueueReport[] {
  if (index !== null && index >= partitions.length + unavailable) {
    throw new UnknownTopicError(partitionName(topic, index));
  }
  const found = partitions.filter(({ partition }) => partition === (index ?? partition));
  if (index === null ? unavailable === 0 : found.length > 0) return found;
  throw new UnavailableError(`${unavailable} partitions of ${topic} are unavailable`);
}

/** Like {@link requireReports}, for the listed partitions. Each report gets its offset. */
export function reportsAt(
  queue: QueueReport,
  { offsets }: PartitionOffsets,
): { report: PartitionQueueReport; offset: number }[] {
  const reports = new Map(queue.partitions.map((report) => [report.partition, report]));
  return offsets.map(({ offset, partition }) => (
    { offset, report: reports.get(partition) ?? requireReports(queue, partition)[0]! }
  ));
}

/** @throws {InvalidSettingError} if the target is an offset and there are several partitions. */
export function validateSeekTarget(to: SeekTarget, partitionCount: number): void {
  if (typeof to === "string" || !("offset" in to) || partitionCount === 1) return;
  throw new InvalidSettingError(
    `seeking to an offset requires a partition: the topic has ${partitionCount} partitions`,
  );
}

/** A queue in one partition before a seek. `start` is the queue's start offset. */
interface SeekStart {
  readonly partition: string;
  /** The log start offset. */
  readonly first: number;
  readonly start: number;
  readonly forgottenEnd: number;
}

/**
 * Returns whether a seek to `offset` is a seek forward, which keeps the cancels.
 *
 * @throws {RejectedError} if it is, but could replay a job whose cancel the queue has forgotten.
 */
export function mustKeepCancels(
  offset: number,
  position: SeekStart & Pick<ResetOptions, "skipsSome">,
): boolean {
  const { first, forgottenEnd, partition, skipsSome, start } = position;
  if (offset < start || (offset <= first && !skipsSome)) return false;
  if (offset >= forgottenEnd) return true;
  throw new RejectedError(
    `a seek to offset ${offset} of ${partition} could deliver cancelled jobs, because the queue ` +
      `remembers only the cancels from offset ${forgottenEnd} on: seek there or later, or seek to ` +
      "earliest to replay all jobs",
  );
}

/** Resolves the target for one partition. @throws {OffsetOutOfRangeError} */
export async function findSeekChange(
  routes: Routes,
  { replays = true, report, to, topic }: {
    topic: string;
    /** See `ResetOptions`. */
    replays?: boolean | undefined;
    report: PartitionQueueReport;
    to: Exclude<SeekTarget, PartitionOffsets>;
  },
): Promise<{ change: SeekChange; position: SeekStart }> {
  const { end, forgottenEnd = 0, partition, start: from } = report;
  const name = partitionName(topic, partition);
  const first = logStartOffsetOf(await routes.mustFindPartition(name));
  // One old pending message holds `from` back, so a seek to a later offset may replay too.
  const { completed = { count: end - from, end } } = report;
  const changeTo = (offset: number) => {
    const replayed = Math.min(completed.end - offset, Math.max(0, from - offset) + completed.count);
    return {
      change: { partition, from, to: offset, replayed: replays ? Math.max(0, replayed) : 0 },
      position: { partition: name, first, forgottenEnd, start: from },
    };
  };
  if (typeof to === "string") return changeTo(to === "earliest" ? first : end);
  if ("timeMs" in to) {
    const found = await routeOffsetAt(routes, name, to.timeMs, { stopsAtHole: true });
    return changeTo(Math.min(end, found?.offset ?? end));
  }
  if (to.offset >= first && to.offset <= end) return changeTo(to.offset);
  const text = `offset ${to.offset} is out of range for ${name}: expected ${first} to ${end}`;
  throw new OffsetOutOfRangeError(text);
}
