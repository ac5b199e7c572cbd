/**
 * Finds the offsets to which a seek moves a queue, at any node. It changes nothing.
 *
 * @module
 */

import {
  InvalidSettingError,
  OffsetOutOfRangeError,
  UnavailableError,
  UnknownTopicError,
} from "../../common/mod.ts";
import { logStartOffsetOf, partitionName } from "../../metadata/mod.ts";
import { routeOffsetAt, type Routes } from "../../partitions/mod.ts";
import type { PartitionQueueReport } from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";

/** Where a queue continues. `timeMs`: at the first message of that time or later, in milliseconds since 1970. */
export type SeekTarget = "earliest" | "latest" | { readonly offset: number } | {
  readonly timeMs: number;
};

/** What a seek does in one partition. */
export interface SeekChange {
  readonly partition: number;
  /** The first unfinished offset before the seek. */
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the reports of one partition, or of all for `null`.
 *
 * @throws {UnavailableError} if one of them is missing. So an operation changes all partitions or, mostly, none.
 */
export function mustHaveReports(
  { partitions, topic, unavailable }: QueueReport,
  index: number | null,
): readonly PartitionQueueReport[] {
  if (index !== null && index >= partitions.length + unavailable) {
    throw new UnknownTopicError(partitionName(topic, index));
  }
  const found = partitions.filter(({ partition }) => partition === (index ?? partition));
  if (index === null ? unavailable === 0 : found.length > 0) return found;
  throw new UnavailableError(`${unavailable} partitions of ${topic} don't answer`);
}

/** @throws {InvalidSettingError} for one offset in several partitions. */
export function mustBeUnambiguous(to: SeekTarget, partitionCount: number): void {
  if (typeof to === "string" || "timeMs" in to || partitionCount === 1) return;
  throw new InvalidSettingError(
    `an offset belongs to one of the ${partitionCount} partitions: name it`,
  );
}

/** @throws {OffsetOutOfRangeError} */
export async function findSeekChange(
  routes: Routes,
  { report, to, topic }: { topic: string; report: PartitionQueueReport; to: SeekTarget },
): Promise<SeekChange> {
  const { end, partition, start: from } = report, name = partitionName(topic, partition);
  const first = logStartOffsetOf(await routes.mustFindPartition(name));
  if (typeof to === "string") return { partition, from, to: to === "earliest" ? first : end };
  if ("timeMs" in to) {
    const found = await routeOffsetAt(routes, name, to.timeMs, { stopsAtHole: true });
    return { partition, from, to: Math.min(end, found?.offset ?? end) };
  }
  if (to.offset >= first && to.offset <= end) return { partition, from, to: to.offset };
  throw new OffsetOutOfRangeError(`${name} has the offsets ${first} to ${end}, not ${to.offset}`);
}
