/**
 * Appends entries to the topic of cursors, at the node that owns it.
 *
 * ⛔ The last entry of a key counts, and compaction removes the others. So a move that is outdated must not be appended: a
 * transaction's offset that a later commit has replaced, or the tombstone of a cursor that has moved since it was found
 * unused. The table can't tell alone, since it reads the log later. This remembers what was appended meanwhile.
 *
 * @module
 */

import { isRefusal, type SegmentOwner } from "../coordination/mod.ts";
import { KeyedEntries } from "../messages/mod.ts";
import {
  type CursorKey,
  encodeCursorKey,
  encodeIdKey,
  encodePosition,
  type Move,
} from "./cursor_entry.ts";
import type { CursorPosition, CursorTable } from "./cursor_table.ts";

/** An append of many items ends with the one that reaches so many entries. */
const ENTRIES_TOGETHER = 1000;
/** Where a cursor was stored that isn't there. */
const NOWHERE = -1;

/** A cursor's last entry. */
interface Unread {
  readonly storedAt: number;
  /** The offset after its append. */
  readonly end: number;
  /** Until it is committed: what counts again if it is refused. */
  before: Unread | undefined;
  isRefused: boolean;
}

/** One per coordinator. Use it within `SegmentOwner.serve()`. */
export class CursorWriter {
  readonly #log: SegmentOwner;
  readonly #table: CursorTable;
  /** By {@link idOf}. */
  readonly #unread: Map<string, Unread> = new Map();

  constructor(log: SegmentOwner, table: CursorTable) {
    this.#log = log;
    this.#table = table;
    log.keep({ load: () => {}, release: () => this.#unread.clear() });
  }

  /** Begins an append. ⛔ Pass it to {@link append} in the same turn. */
  begin(): CursorAppend {
    const { baseOffset, index } = this.#log.next;
    return new CursorAppend(baseOffset + index, (key, id) => {
      let unread = this.#unread.get(id);
      while (unread?.isRefused) unread = unread.before;
      return (unread ?? this.#table.placeOf(key.partition, key.cursor))?.storedAt ?? NOWHERE;
    });
  }

  /** See `SegmentOwner.append()`. */
  async append({ end, entries, stored }: CursorAppend): Promise<void> {
    const committed = this.#log.append(entries);
    const { baseOffset, index } = this.#log.next;
    const own: Unread[] = [];
    // The log may have refused it at once.
    for (const [id, storedAt] of baseOffset + index === end ? stored : []) {
      own.push({ storedAt, end, before: this.#unread.get(id), isRefused: false });
      this.#unread.set(id, own.at(-1)!);
    }
    try {
      await committed;
      for (const unread of own) unread.before = undefined;
    } catch (error) {
      for (const unread of own) unread.isRefused = isRefusal(error);
      throw error;
    }
  }

  /** Appends moves, all or none. `owner`: whose share their cursors are part of. */
  appendMoves(moves: readonly Move[], owner: string = ""): Promise<void> {
    const append = this.begin();
    for (const move of moves) append.move(move, owner);
    return this.append(append);
  }

  /** Adds entries for any number of items, one append after the other. It waits for `SegmentOwner.serve()` itself. */
  async appendEach<T>(
    items: Iterator<T>,
    add: (append: CursorAppend, item: T) => void,
  ): Promise<void> {
    for (let next = items.next(); !next.done;) {
      await this.#log.serve(() => {
        const append = this.begin();
        for (; !next.done && append.entries.count < ENTRIES_TOGETHER; next = items.next()) {
          add(append, next.value);
        }
        return this.append(append);
      });
    }
  }

  /** Frees the memory of what the table has read. */
  trim(): void {
    for (const [id, { end }] of this.#unread) if (end <= this.#table.end) this.#unread.delete(id);
  }
}

/** Entries that are appended together, all or none. */
export class CursorAppend {
  readonly entries: KeyedEntries = new KeyedEntries(256);
  /** Where its cursors count as stored, by {@link idOf}. */
  readonly stored: Map<string, number> = new Map();
  readonly #firstOffset: number;
  readonly #storedAt: (key: CursorKey, id: string) => number;

  constructor(firstOffset: number, storedAt: (key: CursorKey, id: string) => number) {
    this.#firstOffset = firstOffset;
    this.#storedAt = (key, id) => this.stored.get(id) ?? storedAt(key, id);
  }

  /** The offset that the next entry gets. */
  get end(): number {
    return this.#firstOffset + this.entries.count;
  }

  /** Adds a move. `owner`: whose share the cursor is part of. */
  move(move: Move, owner: string = ""): void {
    this.#add(move, encodePosition(move, owner), this.end);
  }

  /** Adds a transaction's offset, unless the cursor has a position that was stored later. */
  commit(pending: CursorKey & { storedAt: number; value: Uint8Array | null }): void {
    const { storedAt, value } = pending;
    if (this.#storedAt(pending, idOf(pending)) < storedAt) this.#add(pending, value, storedAt);
  }

  /** Adds the tombstone of a position that was found in the table, unless the cursor has moved since. */
  forget(found: CursorPosition): void {
    if (this.#storedAt(found, idOf(found)) === found.storedAt) this.#add(found, null, NOWHERE);
  }

  /** Adds the state of a transactional id; `null`: it is forgotten. */
  saveId(name: string, state: Uint8Array | null): void {
    this.entries.addMessage(encodeIdKey(name), state);
  }

  #add(key: CursorKey, value: Uint8Array | null, storedAt: number): void {
    this.stored.set(idOf(key), value === null ? NOWHERE : storedAt);
    this.entries.addMessage(encodeCursorKey(key), value);
  }
}

/** No partition has a space in its name. */
function idOf({ cursor, partition }: CursorKey): string {
  return `${partition.bornSegment} ${partition.name} ${cursor}`;
}
