/**
 * Finds a queue's dead letters for an operator, at any node.
 *
 * @module
 */

import { errorCodeOf } from "../../common/mod.ts";
import { logStartOffsetOf, type QueueInfo } from "../../metadata/mod.ts";
import { findHighWatermark, type Routes } from "../../partitions/mod.ts";
import { findDeadLetters, type FoundDeadLetter } from "./dead_letters.ts";
import { withDeadLetterMemory } from "./dead_letter_reads.ts";
import { previewOf } from "./pending_messages.ts";
import type { QueueReport } from "./queue_reports.ts";
import { isPending } from "./redrive.ts";

/** Maximum number of letters in a page. */
const PAGE_DEAD_LETTERS_MAX = 50;
/** Maximum number of reads for a page. A shared topic may have many letters of other queues. */
const PAGE_READS_MAX = 16;

/** A dead letter that was not redriven. */
export interface PendingDeadLetter extends Omit<FoundDeadLetter, "copy"> {
  /** The beginning of its value. */
  readonly preview: string | null;
}

/** A page of them, the oldest first. */
export interface PendingDeadLetters {
  /** The dead-letter topic; empty: the queue has none. */
  readonly topic: string;
  readonly letters: readonly PendingDeadLetter[];
  /** The offset in that topic where the next page begins; `null`: this is the last one. */
  readonly next: number | null;
}

/** A queue, its dead-letter topic, and the user whose memory the reads count toward. */
export interface DeadLetterSearch {
  readonly queue: QueueInfo;
  readonly topic: string;
  readonly payer: string;
}

/** Reads one page, from offset `from` of the dead-letter topic on. `report` says which letters are pending. */
export async function listPendingDeadLetters(
  routes: Routes,
  { from, payer, queue, report, topic }: DeadLetterSearch & { report: QueueReport; from: number },
): Promise<PendingDeadLetters> {
  const byPartition = new Map(
    report.partitions.flatMap(({ letters, partition }) =>
      letters.filter((each) => each.topic === topic).map((each) => [partition, each] as const)
    ),
  );
  const range = byPartition.size === 0 ? null : await rangeOf(routes, topic);
  if (range === null) return { topic, letters: [], next: null };
  const oldest = byPartition.values().reduce((least, each) => Math.min(least, each.from), Infinity);
  const letters: PendingDeadLetter[] = [];
  let offset = Math.max(from, oldest, range.first);
  for (let count = 0; count < PAGE_READS_MAX && offset < range.end; count++) {
    const found = await readDeadLetters(routes, { payer, queue, topic, offset });
    for (const letter of found.letters) {
      const known = byPartition.get(letter.partition);
      if (known === undefined || !isPending(known, letter.deadLetterOffset)) continue;
      if (letters.length === PAGE_DEAD_LETTERS_MAX) {
        return { topic, letters, next: letter.deadLetterOffset };
      }
      letters.push(letter);
    }
    offset = found.end;
  }
  return { topic, letters, next: offset < range.end ? offset : null };
}

/** Returns the partition of the job whose letter is at this offset; `null`: no letter of the queue is there. */
export async function partitionOfDeadLetter(
  routes: Routes,
  search: DeadLetterSearch & { offset: number },
): Promise<number | null> {
  const range = search.topic === "" ? null : await rangeOf(routes, search.topic);
  if (range === null || search.offset < range.first || search.offset >= range.end) return null;
  const { letters } = await readDeadLetters(routes, { ...search, count: 1 });
  return letters[0]?.partition ?? null;
}

/** The result has no views of what was read. */
function readDeadLetters(
  routes: Routes,
  { payer, queue, ...wanted }: DeadLetterSearch & { offset: number; count?: number },
): Promise<{ letters: PendingDeadLetter[]; end: number }> {
  return withDeadLetterMemory(routes, {
    payer,
    step: async (reads) => {
      const { end, letters } = await findDeadLetters(reads, { queue, index: null }, wanted);
      const shown = letters.map(({ copy, ...letter }) => ({
        ...letter,
        preview: previewOf(copy?.value ?? null),
      }));
      return { letters: shown, end };
    },
  });
}

/** `null`: the topic doesn't exist. */
async function rangeOf(
  routes: Routes,
  topic: string,
): Promise<{ first: number; end: number } | null> {
  try {
    const end = await findHighWatermark(routes, topic);
    return { first: logStartOffsetOf(await routes.mustFindPartition(topic)), end };
  } catch (error) {
    if (errorCodeOf(error) === "unknownTopic") return null;
    throw error;
  }
}
