/**
 * Delay lists keep the delayed messages of one queue and partition in the log instead of in memory
 * (docs/internals/queues.md). This module is pure.
 *
 * A delay list is an immutable sequence of control records, called parts (`delay_list_part.ts`),
 * sorted by due time. The queue's state record has the location of each list. One watermark,
 * `mark`, covers all lists: entries below it have been moved back into runs, the in-memory ranges
 * of pending messages (`queue_state.ts`).
 *
 * ```text
 *         too many delayed runs          8 lists of similar size
 * runs ───────────────────────────► list ───────────────────► merged list
 *   ▲                                 │                         │
 *   └─────────────────────────────────┴─────────────────────────┘
 *                    due: the watermark advances
 * ```
 *
 * @module
 */

import type { ListBounds } from "../../common/mod.ts";
import { compareKeys, type PartReader, PartsWriter } from "./delay_list_part.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, ListKey, StoredList } from "./queue_types.ts";
import { assertContained } from "../contract/mod.ts";

/**
 * Maximum number of messages in the lists of one queue and partition. Further delayed messages stay
 * in runs.
 */
export const DELAYED_MAX = 16_000_000;
/** Maximum number of lists per queue and partition. */
export const LISTS_MAX = 128;
/**
 * Size limit for merging delay lists, the on-disk indexes of delayed messages. A list is merged
 * only if at most this many of its records (*parts*) are left to read. The merged list must fit
 * into one append, because frequent segment rolls could keep interrupting a longer write.
 */
const MERGED_PARTS_MAX = 96;

/** The default {@link ListBounds}. */
export const LIST_BOUNDS: ListBounds = { runsDelayed: 256, partBytes: 16 * 1024, merged: 8 };

/** The watermark of a queue without lists. */
export const NO_MARK: ListKey = { dateMs: 0, first: 0 };

/**
 * Moves messages between the runs and the delay lists of a {@link QueueState}. `DelayListReader`
 * calls it.
 */
export class DelayLists {
  readonly #state: QueueState;
  readonly #bounds: ListBounds;
  /** No list has a message at or after this offset. */
  endOffset: number;

  constructor(state: QueueState, bounds: ListBounds) {
    this.#state = state;
    this.#bounds = bounds;
    this.endOffset = state.stored.next;
  }

  /** Whether enough messages are delayed to create a list, and the limits allow one. */
  needsList(at: CurrentTime): boolean {
    const state = this.#state;
    const { lists } = state.stored;
    // When memory is low, even one delayed message would block new messages.
    const runsDelayed = state.pendingCount >= state.pendingMax ? 0 : this.#bounds.runsDelayed;
    if (state.unacquired <= runsDelayed || lists.length >= LISTS_MAX) return false;
    const overdueCount = state.overdueRuns(at).reduce(
      (sum, { end, first }) => sum + end - first,
      0,
    );
    const delayed = state.counts(at).delayed - overdueCount;
    return delayed > runsDelayed && remainingIn(lists) + delayed <= DELAYED_MAX;
  }

  /**
   * Moves the delayed runs to a new list. ⛔ This is atomic, so a state record contains each message
   * exactly once.
   */
  addList(at: CurrentTime): void {
    const { stored } = this.#state;
    // ⛔ If the clock has gone backwards, a due time may be below the watermark. That message would
    // never be delivered.
    const earliestMs = stored.mark.dateMs + 1;
    const entries = this.#state.removeDelayed(at)
      .map((run) => run.dateMs < earliestMs ? { ...run, dateMs: earliestMs } : run);
    this.endOffset = entries.reduce((most, { end }) => Math.max(most, end), this.endOffset);
    const writer = this.newWriter();
    for (const entry of entries.sort(compareKeys)) writer.add(entry);
    this.#add(writer, entries.reduce((sum, { end, first }) => sum + end - first, 0));
  }

  newWriter(): PartsWriter {
    return new PartsWriter(this.#bounds.partBytes);
  }

  #add(writer: PartsWriter, left: number): void {
    writer.endPart();
    const { head, lastMs, lowestOffset, parts } = writer;
    this.#state.stored.lists.push({
      segment: 0,
      position: 0,
      parts: parts.length,
      part: 0,
      unsaved: parts,
      left,
      head: head!,
      lastMs,
      lowestOffset,
    });
  }

  /**
   * The list with the smallest head. ⛔ Pull from this list first, or the watermark would skip its
   * message.
   */
  get next(): StoredList | undefined {
    let next: StoredList | undefined;
    for (const list of this.#state.stored.lists) {
      if (next === undefined || compareKeys(list.head, next.head) < 0) next = list;
    }
    return next;
  }

  /**
   * Number of due messages to move from the delay lists into the queue's in-memory state now. It is
   * 0 until the previously moved messages have been delivered. In memory, messages are ordered by
   * offset, so moving more would let them overtake messages that were due earlier.
   */
  get pullCount(): number {
    const state = this.#state;
    const { mark, runs } = state.stored;
    const hasUndelivered = runs.some(({ cause, dateMs }) =>
      cause === null && dateMs > 0 && dateMs <= mark.dateMs
    );
    return hasUndelivered ? 0 : Math.min(state.capacity, 8 * this.#bounds.runsDelayed);
  }

  /**
   * Moves up to `count` due messages from the first remaining entry of an on-disk delay list into
   * the queue's memory, and returns their number. `list` must be the one that is due first
   * ({@link next}), and its `head` must be due.
   *
   * `head` is only a lower bound for that entry's due time and offset. If the entry turns out to be
   * later, this just corrects `head`, and returns 0.
   *
   * @param reader A reader for the list's current part, or `null` if that part is lost.
   */
  pull(list: StoredList, reader: PartReader | null, count: number): number {
    const { stored } = this.#state;
    if (reader === null || !reader.seek(stored.mark)) {
      if (++list.part === list.parts) this.drop(list);
      return 0;
    }
    const { attempts, dateMs, first } = reader;
    if (compareKeys(reader, list.head) > 0) {
      list.head = { dateMs, first };
      return 0;
    }
    const end = Math.min(reader.end, first + count);
    for (const { head } of stored.lists) {
      assertContained(
        compareKeys(head, reader) >= 0,
        "the watermark skips no message of another delay list",
      );
    }
    this.#state.admit({ first, end, attempts, dateMs, lease: null, cause: null });
    stored.mark = { dateMs, first: end };
    list.head = stored.mark;
    list.left = Math.max(0, list.left - (end - first));
    if (list.left === 0) this.drop(list);
    return end - first;
  }

  /** Removes a list. Its remaining messages are counted as lost. */
  drop(list: StoredList): void {
    const { stored } = this.#state;
    stored.lost += list.left;
    stored.lists = stored.lists.filter((other) => other !== list);
    if (stored.lists.length === 0) stored.mark = NO_MARK;
  }

  /** Returns lists of similar remaining size to merge, or an empty array if there are too few. */
  toMerge(): StoredList[] {
    const { lists } = this.#state.stored;
    const { merged } = this.#bounds;
    if (lists.length < merged) return [];
    const mergeable = lists.filter(({ part, parts }) => parts - part <= MERGED_PARTS_MAX)
      .sort((a, b) => a.left - b.left);
    const sizeClasses = Map.groupBy(mergeable, ({ left }) => left.toString(merged).length);
    return sizeClasses.values().find(({ length }) => length >= merged)?.slice(0, merged) ?? [];
  }

  /**
   * Replaces the on-disk delay lists `sources` with the result of their merge. Messages that became
   * due during the merge have already moved to memory, but are still in the merged list. They are
   * not delivered twice, because every list is read only from `mark` on: the due time and offset up
   * to which messages have moved to memory.
   */
  replace(sources: readonly StoredList[], merged: PartsWriter): void {
    const { stored } = this.#state;
    const left = remainingIn(sources);
    const isDropped = sources.some((list) => list.left > 0 && !stored.lists.includes(list));
    if (left === 0 || isDropped) return;
    if (merged.head === null) return sources.forEach((list) => list.left > 0 && this.drop(list));
    stored.lists = stored.lists.filter((list) => !sources.includes(list));
    this.#add(merged, left);
  }

  /**
   * Counts the messages in lists. A list's messages are counted as due only when all of them are
   * due.
   */
  counts({ dateMs }: CurrentTime): { due: number; delayed: number } {
    const { lists } = this.#state.stored;
    const due = remainingIn(lists.filter(({ lastMs }) => lastMs <= dateMs));
    return { due, delayed: remainingIn(lists) - due };
  }
}

function remainingIn(lists: readonly StoredList[]): number {
  return lists.reduce((sum, { left }) => sum + left, 0);
}

/**
 * Merges the unread entries of several delay lists into `writer`, ordered by due time and then by
 * offset. A list is stored as a sequence of records, called parts.
 *
 * @param options `read` returns a reader for a part, or `null` if the part is lost.
 */
export async function mergeLists(
  sources: readonly StoredList[],
  { mark, read, writer }: {
    mark: ListKey;
    read: (list: StoredList, part: number) => Promise<PartReader | null>;
    writer: PartsWriter;
  },
): Promise<void> {
  const cursors: { list: StoredList; part: number; reader: PartReader }[] = [];
  const open = async (list: StoredList, from: number) => {
    for (let part = from; part < list.parts; part++) {
      const reader = await read(list, part);
      if (reader?.seek(mark)) {
        cursors.push({ list, part, reader });
        return;
      }
    }
  };
  for (const list of sources) await open(list, list.part);
  while (cursors.length > 0) {
    let least = cursors[0]!;
    for (const cursor of cursors) if (compareKeys(cursor.reader, least.reader) < 0) least = cursor;
    writer.add(least.reader);
    if (least.reader.next()) continue;
    cursors.splice(cursors.indexOf(least), 1);
    await open(least.list, least.part + 1);
  }
}
