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
  requireNoMoreSkipped,
  wireMessage,
} from "../../common/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import type { PartitionQueueReport, ResetOptions } from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";
import {
  findSeekChange,
  mustKeepCancels,
  reportsAt,
  requireReports,
  type SeekChange,
  type SeekTarget,
  validateSeekTarget,
} from "./queue_seek.ts";

/** Maximum number of partitions that one call changes concurrently. */
export const PARTITION_LIMIT: { concurrency: number } = { concurrency: 64 };

/** See `QueueApi.seek`. */
export interface SeekOptions {
  readonly to: SeekTarget;
  readonly partition: number | null;
  readonly isDryRun: boolean;
  /** See `ResetOptions`. */
  readonly replays?: boolean | undefined;
}

/** See `QueueApi.purge`. `purge` calls the leader of a partition. */
export async function purgeQueue(
  queue: QueueReport,
  shown: PartitionOffsets | undefined,
  purge: (
    partition: number,
    offset: number | null,
    from: number | null,
  ) => Promise<number>,
): Promise<number> {
  const all: { report: PartitionQueueReport; offset: number | null }[] = shown
    ? reportsAt(queue, shown)
    : requireReports(queue, null).map((report) => ({ report, offset: null }));
  const starts = new Map(shown?.offsets.map(({ from, partition }) => [partition, from]));
  for (const { offset, report: { partition, start: position } } of all) {
    const what = "the queue's position";
    requireNoMoreSkipped({ from: starts.get(partition), offset: offset ?? 0 }, { position, what });
  }
  return await sumOver(
    all.filter(({ report }) => report.start < report.end),
    ({ offset, report }) => purge(report.partition, offset, starts.get(report.partition) ?? null),
  );
}

/** Changes each partition, and returns the sum of the results. */
export async function sumOver<T>(
  partitions: readonly T[],
  change: (partition: T) => Promise<number>,
): Promise<number> {
  return (await changeAll(partitions, change)).reduce((sum, each) => sum + each, 0);
}

/** See `QueueApi.seek`. `reset` moves one partition, and returns the effective offset. */
export async function seekQueue(
  queue: QueueReport,
  { isDryRun, partition, replays = true, to }: SeekOptions,
  { reset, routes, topic }: {
    routes: Routes;
    topic: string;
    reset: (partition: number, offset: number, options: ResetOptions) => Promise<number>;
  },
): Promise<SeekChange[]> {
  const listed = typeof to === "object" && "offsets" in to ? to.offsets : [];
  const shown = new Map(listed.map(({ from, partition }) => [partition, from]));
  const targets: Omit<Parameters<typeof findSeekChange>[1], "topic">[] =
    typeof to === "object" && "offsets" in to
      ? reportsAt(queue, to).map(({ offset, report }) => ({ report, to: { offset } }))
      : requireReports(queue, partition).map((report) => ({ report, to }));
  validateSeekTarget(to, targets.length);
  const found = await mapConcurrently(
    targets,
    (target) => findSeekChange(routes, { topic, replays, ...target }),
    PARTITION_LIMIT,
  );
  const changes = found.map(({ change }) => change);
  const skipsSome = found.some(({ change, position }) => change.to > position.first);
  // Each leader checks this again. Here, a refusal leaves all partitions unchanged.
  for (const { change: { from, partition, to: offset }, position } of found) {
    if (replays) mustKeepCancels(offset, { ...position, skipsSome });
    const what = "the queue's position";
    requireNoMoreSkipped({ from: shown.get(partition), offset }, { position: from, what });
  }
  if (isDryRun) return changes;
  return await changeAll(changes, async (change) => {
    const options = { from: shown.get(change.partition) ?? null, replays, skipsSome };
    return { ...change, to: await reset(change.partition, change.to, options) };
  });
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
