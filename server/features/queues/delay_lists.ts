/**
 * The lists of one queue in one partition: delayed messages that take no memory (spec/DECISIONS.md, 64). Pure.
 *
 * A list is some adjacent control records, its parts (`delay_list_part.ts`). It is sorted by date, and never changes. The queue's
 * record says where its lists are. One mark says for all of them what has left them.
 *
 * ```text
 *           too many are delayed            eight of a size
 * runs ───────────────────────────► list ───────────────────► list
 *   ▲                                 │                         │
 *   └─────────────────────────────────┴─────────────────────────┘
 *                       due: the mark passes them
 * ```
 *
 * @module
 */

import type { ListBounds } from "../../common/mod.ts";
import { compareKeys, type PartReader, PartsWriter } from "./delay_list_part.ts";
import type { QueueState } from "./queue_state.ts";
import type { CurrentTime, ListKey, StoredList } from "./queue_types.ts";

/** Delayed messages in the lists of one queue and partition. At this bound they stay among the runs. */
export const DELAYED_MAX = 16_000_000;
/** The same for the number of these lists. */
export const LISTS_MAX = 128;
/** A longer list isn't merged. So a merge is one append: in several, it would never end where segments are short. */
const MERGED_PARTS_MAX = 96;

/** See `ListBounds`. */
export const LIST_BOUNDS: ListBounds = { runsDelayed: 256, partBytes: 16 * 1024, merged: 8 };

/** The mark of a queue without lists. */
export const NO_MARK: ListKey = { dateMs: 0, first: 0 };

/** See the top of this file. */
export class QueueLists {
  readonly #state: QueueState;
  readonly #bounds: ListBounds;

  constructor(state: QueueState, bounds: ListBounds) {
    this.#state = state;
    this.#bounds = bounds;
  }

  /** Whether so many runs are delayed that they should become a list, and the bounds allow one. */
  wantsList(at: CurrentTime): boolean {
    const state = this.#state, { lists } = state.stored;
    // If memory is short, even one delayed message would hold up the new ones.
    const runsDelayed = state.held >= state.heldMax ? 0 : this.#bounds.runsDelayed;
    if (state.untaken <= runsDelayed || lists.length >= LISTS_MAX) return false;
    const lapsed = state.overdueRuns(at).reduce((sum, { end, first }) => sum + end - first, 0);
    const delayed = state.counts(at).delayed - lapsed;
    return delayed > runsDelayed && leftIn(lists) + delayed <= DELAYED_MAX;
  }

  /** Makes a list of the delayed runs. ⛔ Both change at once, so each record has a message in exactly one place. */
  addList(at: CurrentTime): void {
    const { stored } = this.#state;
    // ⛔ After the date has gone back, the mark may have passed theirs. They would never leave the list.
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

  /** The list that the next message may be in. ⛔ Nothing leaves another one first: the mark would pass that message. */
  get next(): StoredList | undefined {
    let next: StoredList | undefined;
    for (const list of this.#state.stored.lists) {
      if (next === undefined || compareKeys(list.head, next.head) < 0) next = list;
    }
    return next;
  }

  /** How many messages may leave lists now. None while some that have left are waiting: they come in the order of their dates. */
  get wanted(): number {
    const state = this.#state, { mark, runs } = state.stored;
    const isAhead = runs.some(({ cause, dateMs }) =>
      cause === null && dateMs > 0 && dateMs <= mark.dateMs
    );
    return isAhead ? 0 : Math.min(state.room, 2 * this.#bounds.runsDelayed);
  }

  /**
   * One step for the {@link next} list, whose head is due: up to `count` messages become runs, or the head goes on.
   * Returns their number.
   *
   * @param reader Of the list's present part; `null`: that is lost.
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
    this.#state.admit({ first, end, attempts, dateMs, lease: null, cause: null });
    list.head = stored.mark = { dateMs, first: end };
    list.left = Math.max(0, list.left - (end - first));
    if (list.left === 0) this.drop(list);
    return end - first;
  }

  /** Forgets a list. What is left in it counts as lost. */
  drop(list: StoredList): void {
    const { stored } = this.#state;
    stored.lost += list.left;
    stored.lists = stored.lists.filter((other) => other !== list);
    if (stored.lists.length === 0) stored.mark = NO_MARK;
  }

  /** Lists with about as much left, which should become one; none: there are too few. */
  toMerge(): StoredList[] {
    const { lists } = this.#state.stored, { merged } = this.#bounds;
    if (lists.length < merged) return [];
    const short = lists.filter(({ part, parts }) => parts - part <= MERGED_PARTS_MAX)
      .sort((a, b) => a.left - b.left);
    const classes = Map.groupBy(short, ({ left }) => left.toString(merged).length);
    return classes.values().find(({ length }) => length >= merged)?.slice(0, merged) ?? [];
  }

  /**
   * Replaces lists by the one that they were merged into. ⛔ Messages have left them meanwhile. The new list still has
   * these, but the mark holds for it, too.
   */
  replace(sources: readonly StoredList[], merged: PartsWriter): void {
    const { stored } = this.#state;
    const left = leftIn(sources);
    const isDropped = sources.some((list) => list.left > 0 && !stored.lists.includes(list));
    if (left === 0 || isDropped) return;
    if (merged.head === null) return sources.forEach((list) => list.left > 0 && this.drop(list));
    stored.lists = stored.lists.filter((list) => !sources.includes(list));
    this.#add(merged, left);
  }

  /** The messages in lists. Those of a list count as due when its last one is. */
  counts({ dateMs }: CurrentTime): { due: number; delayed: number } {
    const { lists } = this.#state.stored;
    const due = leftIn(lists.filter(({ lastMs }) => lastMs <= dateMs));
    return { due, delayed: leftIn(lists) - due };
  }
}

function leftIn(lists: readonly StoredList[]): number {
  return lists.reduce((sum, { left }) => sum + left, 0);
}

/**
 * Writes what is left in some lists into one, in their order.
 *
 * @param options `read`: returns a reader of a part, or `null` if that is lost.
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
      if (reader?.seek(mark)) return void cursors.push({ list, part, reader });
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
