/**
 * The redrive of all dead letters of a queue, on any node. The partitions of a queue share a
 * dead-letter topic. This module reads it once, and tells each leader where its dead letters are
 * (`redrive.ts`).
 *
 * @module
 */

import { mapConcurrently, REQUEST_TIMEOUT_MS } from "../../common/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { type DeadLetterSearch, rangeOf, readDeadLetters } from "./pending_dead_letters.ts";
import type {
  LocatedDeadLetters,
  PartitionQueueReport,
  PartitionRedrive,
  RedriveOptions,
  RedriveResult,
} from "./queue_messages.ts";
import { PARTITION_LIMIT } from "./queue_resets.ts";
import { WAITING_MAX } from "./queue_state.ts";

/** No round starts after this time, in milliseconds. The caller repeats the request. */
const ROUNDS_MS = REQUEST_TIMEOUT_MS / 2;
/** Maximum number of offsets of the dead-letter topic in one round. */
const ROUND_OFFSETS_MAX = 100_000;

/** Dependencies of {@link redriveQueue}. */
export interface QueueRedriveDeps {
  readonly routes: Routes;
  readonly search: DeadLetterSearch;
  readonly reports: () => Promise<readonly PartitionQueueReport[]>;
  readonly redrive: (
    partition: number,
    options: Pick<PartitionRedrive, "before" | "located">,
  ) => Promise<RedriveResult>;
}

/**
 * Redrives the dead letters before an offset, by default the topic's current end. So a job that
 * fails again at once is not redriven again.
 */
export async function redriveQueue(
  { redrive, reports, routes, search }: QueueRedriveDeps,
  { before, discardsDeleted }: RedriveOptions,
): Promise<RedriveResult & { before: number }> {
  const { topic } = search;
  const deadlineMs = routes.clock.nowMs() + ROUNDS_MS;
  const range = await rangeOf(routes, topic) ?? { first: 0, end: 0 };
  const bound = { topic, offset: Math.min(before ?? Infinity, range.end) };
  const last = new Map<number, RedriveResult>();
  /** By partition, where it stood in the last round. */
  const starts = new Map<number, number>();
  const total = { redriven: 0, before: bound.offset };
  const fromOf = ({ deadLetterRanges }: PartitionQueueReport) =>
    Math.max(range.first, deadLetterRanges.find((each) => each.topic === topic)?.from ?? Infinity);
  const mayProgress = (report: PartitionQueueReport) => {
    const result = last.get(report.partition);
    if (result === undefined) return report.deadLetters > 0;
    const hasMoved = result.redriven > 0 || fromOf(report) > starts.get(report.partition)!;
    return result.remaining > 0 && hasMoved;
  };
  do {
    const active = (await reports()).filter(mayProgress);
    if (active.length === 0) break;
    const from = active.reduce((least, each) => Math.min(least, fromOf(each)), bound.offset);
    const window = { from, end: Math.min(bound.offset, from + ROUND_OFFSETS_MAX), deadlineMs };
    const found = active.length > 1 ? await locate(routes, search, window) : null;
    await mapConcurrently(active, async (report) => {
      const { partition } = report;
      const isLater = found !== null && fromOf(report) >= found.end && found.end < bound.offset;
      // A later round reaches it.
      if (isLater && fromOf(report) < bound.offset) {
        starts.set(partition, -1);
        const { deleted = 0 } = last.get(partition) ?? {};
        return last.set(partition, { redriven: 0, deleted, remaining: report.deadLetters });
      }
      const located = found &&
        { from, end: found.end, offsets: found.offsets.get(partition) ?? [] };
      const result = await redrive(partition, { before: bound, ...located && { located } });
      total.redriven += result.redriven;
      starts.set(partition, fromOf(report));
      // A dead letter that is kept is counted again in each round.
      const discarded = discardsDeleted ? last.get(partition)?.deleted ?? 0 : 0;
      last.set(partition, { ...result, deleted: discarded + result.deleted });
    }, PARTITION_LIMIT);
  } while (
    routes.clock.nowMs() < deadlineMs && last.values().some(({ remaining }) => remaining > 0)
  );
  const sum = (key: keyof RedriveResult) => last.values().reduce((all, each) => all + each[key], 0);
  return { ...total, deleted: sum("deleted"), remaining: sum("remaining") };
}

/** Stops early when a partition has more dead letters than it can take at once. */
async function locate(
  routes: Routes,
  search: DeadLetterSearch,
  { deadlineMs, end, from }: { from: number; end: number; deadlineMs: number },
): Promise<{ end: number; offsets: Map<number, LocatedDeadLetters["offsets"][number][]> }> {
  const offsets = new Map<number, [number, number][]>();
  let offset = from;
  for (let isFull = false; offset < end && !isFull;) {
    const found = await readDeadLetters(routes, { ...search, offset });
    if (found.end === offset) break;
    for (const { deadLetterOffset, offset, partition } of found.deadLetters) {
      if (!offsets.has(partition)) offsets.set(partition, []);
      const count = offsets.get(partition)!.push([deadLetterOffset, offset]);
      isFull ||= count >= WAITING_MAX;
    }
    offset = found.end;
    isFull ||= routes.clock.nowMs() >= deadlineMs;
  }
  return { end: offset, offsets };
}
