/**
 * Purges and seeks, which change many partitions of a queue at once. Each first computes the change
 * for all partitions, and only then applies it.
 *
 * @module
 */

import {
  mapConcurrently,
  OutcomeUnknownError,
  type PartitionOffsets,
  RejectedError,
  wireMessage,
} from "../../common/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import type { PartitionQueueReport } from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";
import {
  findSeekChange,
  reportsAt,
  requireReports,
  type SeekChange,
  type SeekTarget,
  validateSeekTarget,
} from "./queue_seek.ts";

/** Maximum number of partitions that one call changes concurrently. */
export const PARTITION_LIMIT: { concurrency: number } = { concurrency: 64 };

/**
 * Limits a purge to the jobs before these offsets. If there are more than `limit`, it is refused.
 */
export type PurgeScope = PartitionOffsets & { readonly limit?: number | undefined };

/** See `QueueApi.seek`. */
export interface SeekOptions {
  readonly to: SeekTarget;
  readonly partition: number | null;
  readonly isDryRun: boolean;
}

/** See `QueueApi.purge`. `leaders` calls the leader of a partition. */
export async function purgeQueue(
  queue: QueueReport,
  shown: PurgeScope | undefined,
  leaders: {
    count: (partition: number, offset: number) => Promise<number>;
    purge: (partition: number, offset: number | null) => Promise<unknown>;
  },
): Promise<number> {
  const all: { report: PartitionQueueReport; offset: number | null }[] = shown
    ? reportsAt(queue, shown)
    : requireReports(queue, null).map((report) => ({ report, offset: null }));
  const targets = all.filter(({ report }) => report.start < report.end);
  // ⛔ All leaders agree before any changes.
  const counts = await mapConcurrently(
    targets,
    async ({ offset, report: { available, delayed, partition } }) =>
      offset === null ? available + delayed : await leaders.count(partition, offset),
    PARTITION_LIMIT,
  );
  const count = counts.reduce((sum, each) => sum + each, 0);
  if (count > (shown?.limit ?? Infinity)) {
    throw new RejectedError(
      `nothing was done, because it would now purge ${count} jobs: look at the queue again`,
    );
  }
  await changeAll(targets, ({ offset, report }) => leaders.purge(report.partition, offset));
  return count;
}

/** See `QueueApi.seek`. `reset` moves one partition, and returns the effective offset. */
export async function seekQueue(
  queue: QueueReport,
  { isDryRun, partition, to }: SeekOptions,
  { reset, routes, topic }: {
    routes: Routes;
    topic: string;
    reset: (partition: number, offset: number) => Promise<number>;
  },
): Promise<SeekChange[]> {
  const targets: Omit<Parameters<typeof findSeekChange>[1], "topic">[] =
    typeof to === "object" && "offsets" in to
      ? reportsAt(queue, to).map(({ offset, report }) => ({ report, to: { offset } }))
      : requireReports(queue, partition).map((report) => ({ report, to }));
  validateSeekTarget(to, targets.length);
  const changes = await mapConcurrently(
    targets,
    (target) => findSeekChange(routes, { topic, ...target }),
    PARTITION_LIMIT,
  );
  if (isDryRun) return changes;
  return await changeAll(changes, async (change) => (
    { ...change, to: await reset(change.partition, change.to) }
  ));
}

/**
 * After a partial success, throws {@link OutcomeUnknownError}, because other errors imply that
 * nothing changed.
 */
async function changeAll<T, R>(
  partitions: readonly T[],
  change: (partition: T) => Promise<R>,
): Promise<R[]> {
  let done = 0;
  try {
    return await mapConcurrently(partitions, async (partition) => {
      const result = await change(partition);
      done++;
      return result;
    }, PARTITION_LIMIT);
  } catch (error) {
    if (done === 0) throw error;
    throw new OutcomeUnknownError(
      `only ${done} of ${partitions.length} partitions confirmed the change ` +
        `(${wireMessage(error)}): retry the request`,
    );
  }
}
