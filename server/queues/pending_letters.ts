/**
 * Finds a queue's dead letters for an operator, at any node.
 *
 * @module
 */

import { errorCodeOf } from "../common/mod.ts";
import { firstOffsetOf, type QueueInfo } from "../metadata/mod.ts";
import { findHighWatermark, type Routes } from "../partitions/mod.ts";
import { findLetters, type FoundLetter } from "./dead_letters.ts";
import { withLetterMemory } from "./letter_reads.ts";
import { previewOf } from "./queue_jobs.ts";
import type { QueueReport } from "./queue_reports.ts";
import { isPending } from "./redrive.ts";

/** Maximum number of letters in a page. */
const PAGE_LETTERS_MAX = 50;
/** Maximum number of reads for a page. A shared topic may have many letters of other queues. */
const PAGE_READS_MAX = 16;

/** A dead letter that was not redriven. */
export interface PendingLetter extends Omit<FoundLetter, "copy"> {
  /** The beginning of its value. */
  readonly preview: string | null;
}

/** A page of them, the oldest first. */
export interface PendingLetters {
  /** The dead-letter topic; empty: the queue has none. */
  readonly topic: string;
  readonly letters: readonly PendingLetter[];
  /** The offset in that topic where the next page begins; `null`: this is the last one. */
  readonly next: number | null;
}

/** A queue, its dead-letter topic, and the user whose memory the reads count toward. */
export interface LetterSearch {
  readonly queue: QueueInfo;
  readonly topic: string;
  readonly payer: string;
}

/** Reads one page, from offset `from` of the dead-letter topic on. `report` says which letters are pending. */
export async function listPendingLetters(
  routes: Routes,
  { from, payer, queue, report, topic }: LetterSearch & { report: QueueReport; from: number },
): Promise<PendingLetters> {
  const byPartition = new Map(
    report.partitions.flatMap(({ letters, partition }) =>
      letters.filter((each) => each.topic === topic).map((each) => [partition, each] as const)
    ),
  );
  const range = byPartition.size === 0 ? null : await rangeOf(routes, topic);
  if (range === null) return { topic, letters: [], next: null };
  const oldest = byPartition.values().reduce((least, each) => Math.min(least, each.from), Infinity);
  const letters: PendingLetter[] = [];
  let offset = Math.max(from, oldest, range.first);
  for (let count = 0; count < PAGE_READS_MAX && offset < range.end; count++) {
    const found = await readLetters(routes, { payer, queue, topic, offset });
    for (const letter of found.letters) {
      const known = byPartition.get(letter.partition);
      if (known === undefined || !isPending(known, letter.letterOffset)) continue;
      if (letters.length === PAGE_LETTERS_MAX) return { topic, letters, next: letter.letterOffset };
      letters.push(letter);
    }
    offset = found.end;
  }
  return { topic, letters, next: offset < range.end ? offset : null };
}

/** Returns the partition of the job whose letter is at this offset; `null`: no letter of the queue is there. */
export async function partitionOfLetter(
  routes: Routes,
  search: LetterSearch & { offset: number },
): Promise<number | null> {
  const range = search.topic === "" ? null : await rangeOf(routes, search.topic);
  if (range === null || search.offset < range.first || search.offset >= range.end) return null;
  const { letters } = await readLetters(routes, { ...search, count: 1 });
  return letters[0]?.partition ?? null;
}

/** The result has no views of what was read. */
function readLetters(
  routes: Routes,
  { payer, queue, ...wanted }: LetterSearch & { offset: number; count?: number },
): Promise<{ letters: PendingLetter[]; end: number }> {
  return withLetterMemory(routes, {
    payer,
    step: async (reads) => {
      const { end, letters } = await findLetters(reads, { queue, index: null }, wanted);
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
    return { first: firstOffsetOf(await routes.mustFindPartition(topic)), end };
  } catch (error) {
    if (errorCodeOf(error) === "unknownTopic") return null;
    throw error;
  }
}
