/**
 * Finds messages in a queue's delay lists (`delay_lists.ts`). They are sorted by due time. So a
 * single message that is due at the time in its header takes a binary search. Several messages, or
 * one that a worker has delayed, take one scan of the lists whose offsets include them.
 *
 * @module
 */

import { bisect } from "../../../world/mod.ts";
import { compareKeys, type ListEntry, type PartReader } from "./delay_list_part.ts";
import type { QueueState } from "./queue_state.ts";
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
  readonly #state: QueueState;
  readonly #keys: readonly ListKey[];
  readonly #read: ReadPart;
  readonly #bisected = new Set<StoredList>();
  readonly #scanned = new Set<StoredList>();
  readonly #found = new Map<number, ListedMessage[]>();

  /** @param keys Each message's offset and probable due time, by ascending offset. */
  constructor(state: QueueState, { keys, read }: { keys: readonly ListKey[]; read: ReadPart }) {
    this.#state = state;
    this.#keys = keys;
    this.#read = read;
  }

  /** Returns the message's entries that were found and are still pending. */
  found(offset: number): ListedMessage[] {
    const { lists, mark } = this.#state.stored;
    return (this.#found.get(offset) ?? []).filter(({ list, run }) =>
      lists.includes(list) && compareKeys(run, mark) >= 0 && !list.removed.includes(run.first)
    );
  }

  /** Whether a message is neither in the runs nor found, and a list may still have it. */
  isOpen(): boolean {
    return this.#candidates().length > 0;
  }

  /** Searches one list. Call it only while {@link isOpen}. */
  async step(): Promise<void> {
    const candidates = this.#candidates();
    const list = candidates.find((each) => !this.#bisected.has(each));
    if (list !== undefined && this.#keys.length === 1) {
      this.#bisected.add(list);
      return await this.#bisect(list);
    }
    const first = candidates[0]!;
    const isFound = (key: ListKey) => this.found(key.first).length > 0;
    for (let { part } = first; part < first.parts && !this.#keys.every(isFound); part++) {
      const reader = await this.#read(first, part);
      while (reader?.next()) this.#note(first, reader);
    }
    this.#scanned.add(first);
  }

  #candidates(): StoredList[] {
    const missing = this.#keys.map(({ first }) => first)
      .filter((offset) =>
        this.#state.runAt(offset) === undefined && this.found(offset).length === 0
      );
    return this.#state.stored.lists.filter((list) =>
      !this.#scanned.has(list) &&
      missing.some((offset) => list.lowestOffset <= offset && offset < list.endOffset)
    );
  }

  async #bisect(list: StoredList): Promise<void> {
    const key = this.#keys[0]!;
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
    const keys = this.#keys;
    if (end <= keys[0]!.first || first > keys.at(-1)!.first) return;
    let index = bisect(keys.length, (at) => keys[at]!.first < first);
    for (; index < keys.length && keys[index]!.first < end; index++) {
      const offset = keys[index]!.first;
      const run = { first: offset, end: offset + 1, attempts, dateMs, lease: null, cause: null };
      this.#found.getOrInsert(offset, []).push({ list, run });
    }
  }
}
