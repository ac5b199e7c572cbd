/**
 * Finds one message in a queue's delay lists (`delay_lists.ts`). They are sorted by due time. So a
 * message that is due at the time in its header takes a binary search. One that a worker has
 * delayed takes a scan of the lists whose offsets include it.
 *
 * @module
 */

import { compareKeys, type ListEntry, type PartReader } from "./delay_list_part.ts";
import type { StoredQueue } from "./queue_state.ts";
import type { ListKey, Run, StoredList } from "./queue_types.ts";

/** A message in a list. */
export interface ListedMessage {
  readonly list: StoredList;
  readonly run: Run;
}

/** Returns a reader for a part, or `null` if the part is lost. */
export type ReadPart = (list: StoredList, part: number) => Promise<PartReader | null>;

/** One search. The lists may be merged, added or read on while it runs. */
export class ListSearch {
  readonly #stored: StoredQueue;
  readonly #key: ListKey;
  readonly #read: ReadPart;
  readonly #bisected = new Set<StoredList>();
  readonly #scanned = new Set<StoredList>();
  readonly #found: ListedMessage[] = [];

  /** @param key The message's offset, and its probable due time. */
  constructor(stored: StoredQueue, { key, read }: { key: ListKey; read: ReadPart }) {
    this.#stored = stored;
    this.#key = key;
    this.#read = read;
  }

  /** Returns the entries that were found and are still pending. */
  found(): ListedMessage[] {
    const { lists, mark } = this.#stored;
    return this.#found.filter(({ list, run }) =>
      lists.includes(list) && compareKeys(run, mark) >= 0 && !list.removed.includes(run.first)
    );
  }

  /** Whether the message isn't found, and a list may still have it. */
  isOpen(): boolean {
    return this.found().length === 0 && this.#candidates().length > 0;
  }

  /** Searches one list. Call it only while {@link isOpen}. */
  async step(): Promise<void> {
    const candidates = this.#candidates();
    const list = candidates.find((each) => !this.#bisected.has(each));
    if (list !== undefined) {
      this.#bisected.add(list);
      return await this.#bisect(list);
    }
    const first = candidates[0]!;
    for (let { part } = first; part < first.parts && this.found().length === 0; part++) {
      const reader = await this.#read(first, part);
      while (reader?.next()) this.#note(first, reader);
    }
    this.#scanned.add(first);
  }

  #candidates(): StoredList[] {
    const { first: offset } = this.#key;
    return this.#stored.lists.filter((list) =>
      list.lowestOffset <= offset && offset < list.endOffset && !this.#scanned.has(list)
    );
  }

  async #bisect(list: StoredList): Promise<void> {
    const key = this.#key;
    if (key.dateMs < list.head.dateMs || key.dateMs > list.lastMs) return;
    for (let low = list.part, high = list.parts; low < high;) {
      const middle = (low + high) >> 1;
      const reader = await this.#read(list, middle);
      if (reader === null || !reader.next()) return;
      if (compareKeys(reader, key) > 0) high = middle;
      else if (reader.seek(key)) return this.#note(list, reader);
      else low = middle + 1;
    }
  }

  #note(list: StoredList, { attempts, dateMs, end, first }: ListEntry): void {
    const { first: offset } = this.#key;
    if (offset < first || offset >= end) return;
    const run = { first: offset, end: offset + 1, attempts, dateMs, lease: null, cause: null };
    this.#found.push({ list, run });
  }
}
