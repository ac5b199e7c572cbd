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
 * A message that an operator takes out of a list stays in its part. The list's descriptor names it
 * as removed, until a merge drops it.
 *
 * @module
 */

import type { ListBounds } from "../../common/mod.ts";
import { compareKeys, type ListEntry, PartReader, PartsWriter } from "./delay_list_part.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, ListKey, StoredList } from "./queue_types.ts";
import { assertContained } from "../contract/mod.ts";
import { bisect } from "../../../world/mod.ts";
import type { ReadPart } from "./delay_list_search.ts";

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

/**
 * Above this number of removed offsets, a list is rewritten without them. Each state record that
 * changes a list repeats them all.
 */
const REMOVED_MAX = 512;

/** The default {@link ListBounds}. */
export const LIST_BOUNDS: ListBounds = { runsDelayed: 256, partBytes: 16 * 1024, merged: 8 };

/** The messages in a queue's lists. Those of one list are counted as `due` only when all are. */
export interface ListCounts {
  readonly due: number;
  readonly delayed: number;
  /** The part of `delayed` that is in lists whose first message is due. */
  readonly maybeDue: number;
}

/** The watermark of a queue without lists. */
export const NO_MARK: ListKey = { dateMs: 0, first: 0 };

/**
 * Moves messages between the runs and the delay lists of a {@link QueueState}. `DelayListReader`
 * calls it.
 */
export class DelayLists {
  readonly #state: QueueState;
  readonly #bounds: ListBounds;

  constructor(state: QueueState, bounds: ListBounds) {
    this.#state = state;
    this.#bounds = bounds;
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
    const writer = this.newWriter();
    for (const entry of entries.sort(compareKeys)) writer.add(entry);
    this.#add(writer, entries.reduce((sum, { end, first }) => sum + end - first, 0));
  }

  newWriter(): PartsWriter {
    return new PartsWriter(this.#bounds.partBytes);
  }

  #add(writer: PartsWriter, left: number, removed: readonly number[] = []): void {
    writer.endPart();
    const { endOffset, head, lastMs, lowestOffset, parts } = writer;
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
      endOffset,
      removed,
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
    const { removed } = list;
    const nextRemoved = removed[bisect(removed.length, (at) => removed[at]! < first)] ?? Infinity;
    const isRemoved = nextRemoved === first;
    const end = isRemoved ? first + 1 : Math.min(reader.end, first + count, nextRemoved);
    for (const { head } of stored.lists) {
      assertContained(
        compareKeys(head, reader) >= 0,
        "the watermark skips no message of another delay list",
      );
    }
    stored.mark = { dateMs, first: end };
    list.head = stored.mark;
    if (isRemoved) return 0;
    this.#state.admit({ first, end, attempts, dateMs, lease: null, cause: null });
    list.left = Math.max(0, list.left - (end - first));
    if (list.left === 0) this.drop(list);
    return end - first;
  }

  /** Takes pending messages out of a list. */
  remove(list: StoredList, offsets: readonly number[]): void {
    list.removed = [...list.removed, ...offsets].sort((a, b) => a - b);
    list.left -= offsets.length;
    if (list.left === 0) this.drop(list);
  }

  /** Drops the lists that have only messages before `end`, and returns the number of those. */
  purge(end: number): number {
    const lists = this.#state.stored.lists.filter(({ endOffset }) => endOffset <= end);
    const count = remainingIn(lists);
    for (const list of lists) this.drop(Object.assign(list, { left: 0 }));
    return count;
  }

  /** Removes a list. Its remaining messages are counted as lost. */
  drop(list: StoredList): void {
    const { stored } = this.#state;
    stored.lost += list.left;
    stored.lists = stored.lists.filter((other) => other !== list);
    if (stored.lists.length === 0) stored.mark = NO_MARK;
  }

  /**
   * Returns lists of similar remaining size to merge, or the list with the most removed offsets, or
   * an empty array.
   */
  toMerge(): StoredList[] {
    const { lists } = this.#state.stored;
    const { merged } = this.#bounds;
    if (lists.reduce((sum, { removed }) => sum + removed.length, 0) > REMOVED_MAX) {
      return [lists.reduce((a, b) => b.removed.length > a.removed.length ? b : a)];
    }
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
   *
   * Returns the number of pending messages that the merge has left out for `merge.purgedBefore`.
   */
  replace({ purgedBefore, removed: omitted, sources, writer }: Merge): number {
    const { stored } = this.#state;
    const pending = remainingIn(sources);
    const isDropped = sources.some((list) => list.left > 0 && !stored.lists.includes(list));
    if (pending === 0 || isDropped) return 0;
    // ⛔ Offsets that were removed during the merge are still in its result.
    const removed = sources.flatMap((list, index) => [
      ...new Set(list.removed).difference(new Set(omitted[index])),
    ]).sort((a, b) => a - b);
    writer.endPart();
    const left = purgedBefore > 0
      ? pendingIn(writer.parts, { mark: stored.mark, removed })
      : pending;
    if (writer.head === null || left === 0) {
      for (const list of sources) {
        this.drop(purgedBefore > 0 ? Object.assign(list, { left: 0 }) : list);
      }
    } else {
      stored.lists = stored.lists.filter((list) => !sources.includes(list));
      this.#add(writer, left, removed);
    }
    return pending - left;
  }

  /** Counts the messages in lists. */
  counts({ dateMs }: CurrentTime): ListCounts {
    const { lists } = this.#state.stored;
    const due = remainingIn(lists.filter(({ lastMs }) => lastMs <= dateMs));
    const mixed = lists.filter(({ head, lastMs }) => head.dateMs <= dateMs && dateMs < lastMs);
    return { due, delayed: remainingIn(lists) - due, maybeDue: remainingIn(mixed) };
  }
}

function remainingIn(lists: readonly StoredList[]): number {
  return lists.reduce((sum, { left }) => sum + left, 0);
}

function pendingIn(
  parts: readonly Uint8Array[],
  { mark, removed }: { mark: ListKey; removed: readonly number[] },
): number {
  let count = 0;
  for (const part of parts) {
    const reader = new PartReader(part);
    for (let hasEntry = reader.seek(mark); hasEntry; hasEntry = reader.next()) {
      const { end, first } = reader;
      count += end - first - removed.filter((offset) => offset >= first && offset < end).length;
    }
  }
  return count;
}

/** A merge of delay lists into `writer`. */
export interface Merge {
  readonly sources: readonly StoredList[];
  /** The removed offsets of each source, at the start of the merge. They are left out. */
  readonly removed: readonly (readonly number[])[];
  /** Messages before this offset are left out too. */
  readonly purgedBefore: number;
  readonly writer: PartsWriter;
}

/** Merges the entries from `mark` on, ordered by due time and then by offset. */
export async function mergeLists(
  { purgedBefore, removed, sources, writer }: Merge,
  { mark, read }: { mark: ListKey; read: ReadPart },
): Promise<void> {
  const cursors: { source: number; part: number; reader: PartReader }[] = [];
  const open = async (source: number, from: number) => {
    const list = sources[source]!;
    for (let part = from; part < list.parts; part++) {
      const reader = await read(list, part);
      if (reader?.seek(mark)) {
        cursors.push({ source, part, reader });
        return;
      }
    }
  };
  const add = (entry: ListEntry, omitted: readonly number[]) => {
    if (omitted.length === 0 && entry.first >= purgedBefore) return writer.add(entry);
    const { attempts, dateMs, end: entryEnd } = entry;
    let first = Math.max(entry.first, purgedBefore);
    for (let at = bisect(omitted.length, (at) => omitted[at]! < first); first < entryEnd; at++) {
      const end = Math.min(entryEnd, omitted[at] ?? Infinity);
      if (first < end) writer.add({ attempts, dateMs, first, end });
      first = end + 1;
    }
  };
  for (const [source, { part }] of sources.entries()) await open(source, part);
  while (cursors.length > 0) {
    let least = cursors[0]!;
    for (const cursor of cursors) if (compareKeys(cursor.reader, least.reader) < 0) least = cursor;
    add(least.reader, removed[least.source]!);
    if (least.reader.next()) continue;
    cursors.splice(cursors.indexOf(least), 1);
    await open(least.source, least.part + 1);
  }
}
