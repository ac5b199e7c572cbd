/**
 * Lists a queue's pending dead letters for an operator. Works on any node.
 *
 * @module
 */

import { fallbackOn } from "../../common/mod.ts";
import { logStartOffsetOf, type QueueInfo } from "../../metadata/mod.ts";
import { findHighWatermark, type Routes } from "../../controller/mod.ts";
import { findDeadLetters, type FoundDeadLetter } from "./dead_letters.ts";
import { withDeadLetterMemory } from "./dead_letter_reads.ts";
import type { QueueReport } from "./queue_reports.ts";
import type { DeadLetterRange } from "./queue_state.ts";
import { isPending } from "./redrive.ts";

/** Maximum number of dead letters per page. */
const PAGE_DEAD_LETTERS_MAX = 50;
/**
 * Maximum number of reads per page. A shared dead-letter topic may contain mostly records of other
 * queues.
 */
const PAGE_READS_MAX = 16;
/** Maximum size of a value preview, in bytes. */
const PREVIEW_BYTES = 200;
const DECODER = new TextDecoder();

/** A dead letter that has not been redriven. */
export interface PendingDeadLetter extends Omit<FoundDeadLetter, "copy"> {
  /** A prefix of the message value. */
  readonly preview: string | null;
}

/** A page of pending dead letters, oldest first. */
export interface PendingDeadLetters {
  /** The dead-letter topic, or empty if the queue has none. */
  readonly topic: string;
  readonly deadLetters: readonly PendingDeadLetter[];
  /** The offset in that topic at which the next page starts, or `null` on the last page. */
  readonly next: number | null;
  /** The end of that topic, before the page was read. */
  readonly endOffset: number;
  /** The queue's earlier dead-letter topics that still have pending dead letters. */
  readonly earlierTopics?: string[];
}

/** A queue, its dead-letter topic, and the user that is charged for the memory of the reads. */
export interface DeadLetterSearch {
  readonly queue: QueueInfo;
  readonly topic: string;
  readonly quotaOwner: string;
}

/** Selects a page of dead letters. */
export interface DeadLetterQuery {
  /** An offset of the dead-letter topic. */
  readonly from: number;
  /** Selects dead letters by their keys. Default: all. */
  readonly isKey?: ((key: Uint8Array | null) => boolean) | undefined;
}

/**
 * Reads one page, starting at offset `from` of the dead-letter topic. `report` identifies the
 * pending dead letters.
 */
export async function listPendingDeadLetters(
  routes: Routes,
  { from, isKey, quotaOwner, queue, report, topic }: DeadLetterSearch & DeadLetterQuery & {
    report: QueueReport;
  },
): Promise<PendingDeadLetters> {
  const byPartition = new Map(
    report.partitions.flatMap(({ deadLetterRanges: ranges, partition }) =>
      ranges.filter((each) => each.topic === topic).map((each) => [partition, each] as const)
    ),
  );
  const range = await rangeOf(routes, topic) ?? { first: 0, end: 0 };
  const page = { topic, endOffset: range.end };
  const oldest = byPartition.values().reduce((least, each) => Math.min(least, each.from), Infinity);
  const deadLetters: PendingDeadLetter[] = [];
  let offset = Math.max(from, oldest, range.first);
  for (let count = 0; count < PAGE_READS_MAX && offset < range.end; count++) {
    const found = await readDeadLetters(routes, { isKey, quotaOwner, queue, topic, offset });
    for (const deadLetter of found.deadLetters) {
      const pending = byPartition.get(deadLetter.partition);
      if (pending === undefined || !isPending(pending, deadLetter.deadLetterOffset)) continue;
      if (deadLetters.length === PAGE_DEAD_LETTERS_MAX) {
        return { ...page, deadLetters, next: deadLetter.deadLetterOffset };
      }
      deadLetters.push(deadLetter);
    }
    offset = found.end;
  }
  return { ...page, deadLetters, next: offset < range.end ? offset : null };
}

/**
 * Returns the source partition of the dead letter at `offset`, or `null` if the queue has no dead
 * letter there.
 */
export async function partitionOfDeadLetter(
  routes: Routes,
  search: DeadLetterSearch & { offset: number },
): Promise<number | null> {
  const range = await rangeOf(routes, search.topic);
  if (range === null || search.offset < range.first || search.offset >= range.end) return null;
  const { deadLetters } = await readDeadLetters(routes, { ...search, count: 1 });
  return deadLetters[0]?.partition ?? null;
}

/**
 * Searches a partition's `ranges` for the pending dead letters of messages. Returns their attempts
 * by offset. `isComplete` is false if the ranges are too long to search for the other messages.
 */
export async function deadLettersOf(
  routes: Routes,
  search: Omit<DeadLetterSearch, "topic">,
  jobs: { partition: number; offsets: readonly number[]; ranges: readonly DeadLetterRange[] },
): Promise<{ attempts: Map<number, number>; isComplete: boolean }> {
  const attempts = new Map<number, number>();
  const missing = new Set(jobs.offsets);
  let reads = 0;
  for (const pending of missing.size > 0 ? jobs.ranges : []) {
    const { from, topic } = pending;
    const range = await rangeOf(routes, topic) ?? { first: 0, end: 0 };
    for (let offset = Math.max(from, range.first); offset < range.end && missing.size > 0;) {
      if (++reads > PAGE_READS_MAX) return { attempts, isComplete: false };
      const found = await readDeadLetters(routes, { ...search, topic, offset });
      for (const each of found.deadLetters) {
        if (each.partition !== jobs.partition || !isPending(pending, each.deadLetterOffset)) {
          continue;
        }
        if (missing.delete(each.offset)) attempts.set(each.offset, each.attempts);
      }
      offset = found.end;
    }
  }
  return { attempts, isComplete: true };
}

/** Returns a prefix of the value, decoded as UTF-8. */
export function previewOf(value: Uint8Array | null): string | null {
  return value && DECODER.decode(value.subarray(0, PREVIEW_BYTES));
}

/** Reads dead letters. The result doesn't reference the read buffers. */
export function readDeadLetters(
  routes: Routes,
  { isKey, quotaOwner, queue, ...query }: DeadLetterSearch & Pick<DeadLetterQuery, "isKey"> & {
    offset: number;
    count?: number;
  },
): Promise<{ deadLetters: PendingDeadLetter[]; end: number }> {
  return withDeadLetterMemory(routes, {
    quotaOwner,
    step: async (reads) => {
      const { end, deadLetters } = await findDeadLetters(reads, { queue, index: null }, query);
      const wanted = deadLetters.filter(({ copy }) => isKey?.(copy?.key ?? null) ?? true);
      const previews = wanted.map(({ copy, ...deadLetter }) => ({
        ...deadLetter,
        preview: previewOf(copy?.value ?? null),
      }));
      return { deadLetters: previews, end };
    },
  });
}

/** Returns the topic's offset range, or `null` if it doesn't exist. */
export async function rangeOf(
  routes: Routes,
  topic: string,
): Promise<{ first: number; end: number } | null> {
  const find = async () => {
    const end = await findHighWatermark(routes, topic);
    return { first: logStartOffsetOf(await routes.mustFindPartition(topic)), end };
  };
  return topic === "" ? null : await find().catch(fallbackOn("unknownTopic", null));
}
