/**
 * Appends entries to the topic of cursors, at the node that owns it. Its table gets them when they are committed, and needn't
 * read them back.
 *
 * ⛔ The last entry of a key counts, and compaction removes the others. So a move that is outdated must not be appended: a
 * transaction's offset that a later commit has replaced, or the tombstone of a cursor that has moved since it was found
 * unused. Appends that are still on their way count for that, too.
 *
 * Each entry is charged to the quota of its append's payer. The first entry of a key also pays for its later tombstone.
 *
 * @module
 */

import { isRejection, type SegmentOwner } from "../coordination/mod.ts";
import { KeyedMessages } from "../../../records/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type StorageQuotas } from "../../../quotas/mod.ts";
import {
  decodeEntry,
  encodeChangeKey,
  encodeIdKey,
  encodeOffsetKey,
  encodePosition,
  type Move,
  type OffsetRecord,
  type OffsetRecordKey,
} from "./offset_record.ts";
import type { OffsetTable, StoredOffset } from "./offset_table.ts";

/** An append of many items ends with the one that reaches so many entries. Twice as many of the longest keys fit into one. */
export const APPEND_BATCH_MESSAGES = 1000;
/** A commit that changes nothing is written if the stored one is this old, in milliseconds. That keeps its group from expiring. */
export const COMMIT_RENEWAL_MS: number = 3600 * 1000;
/** Groups whose last pending offset is remembered. Beyond that, the next commit of every group is written. */
const PENDING_GROUPS_MAX = 10_000;
/** Where a cursor was stored that isn't there. */
const NOWHERE = -1;
/** What a batch adds to the key and value of each entry, bytes. */
const FRAMING_BYTES = 10;
/** The payer of tombstones that the coordinator writes by itself: they were charged with the entries that they remove. */
export const PREPAID = "";

/** Whose share a cursor is part of, and whose quota counts its entries. */
export interface Accounting {
  /** Empty: the same as before. */
  readonly owner: string;
  readonly payer: string;
}

/** What an append asks its writer. */
interface AppendParts {
  readonly storedBefore: (key: OffsetRecordKey, id: string) => number;
  readonly isNew: (entry: OffsetRecord) => boolean;
  readonly storageQuotas: Pick<StorageQuotas, "charge" | "isLimited">;
}

/** One per coordinator. Use it within `SegmentOwner.serve()`. */
export class OffsetWriter {
  readonly #log: SegmentOwner;
  readonly #table: OffsetTable;
  readonly #appendParts: AppendParts;
  /** What the log has taken and the table doesn't have yet, in the log's order. */
  #unread: OffsetAppend[] = [];
  /** For each group, the log offset at which a transaction last added offsets. */
  readonly #pendingAt: Map<string, number> = new Map();
  /** All offsets that `#pendingAt` doesn't cover became pending before this log offset. */
  #pendingBefore = 0;

  constructor(
    log: SegmentOwner,
    { storageQuotas, table }: Pick<AppendParts, "storageQuotas"> & { table: OffsetTable },
  ) {
    this.#appendParts = {
      storedBefore: this.#storedAt,
      isNew: (entry) => !table.has(entry),
      storageQuotas,
    };
    this.#log = log;
    this.#table = table;
    log.keep({ load: () => this.#forgetPending(table.end), release: () => this.#unread = [] });
  }

  /** Begins an append. ⛔ Pass it to {@link append} in the same turn. */
  begin(payer: string): OffsetAppend {
    const { baseOffset, index } = this.#log.next;
    return new OffsetAppend(baseOffset + index, { payer, parts: this.#appendParts });
  }

  readonly #storedAt = ({ cursor, partition }: OffsetRecordKey, id: string): number =>
    this.#unread.findLast(({ stored }) => stored.has(id))?.stored.get(id) ??
      this.#table.placeOf(partition, cursor)?.storedAt ?? NOWHERE;

  /** See `SegmentOwner.append()`. */
  async append(append: OffsetAppend): Promise<void> {
    if (append.entries.count === 0) return;
    const committed = this.#log.append(append.entries);
    const { baseOffset, index, segment } = this.#log.next;
    const unread = this.#unread, table = this.#table;
    // The log may have refused it at once.
    if (baseOffset + index === append.end) unread.push(append);
    try {
      await committed;
    } catch (error) {
      // After an unknown outcome it stays: it is committed if a later one is.
      if (isRejection(error) && unread.includes(append)) unread.splice(unread.indexOf(append), 1);
      throw error;
    }
    // The table may be ahead, since it has read the log, or behind, since it reads it anew.
    while (unread.length > 0 && unread[0]!.end <= append.end && unread[0]!.start <= table.end) {
      const { end, said, start } = unread.shift()!;
      while (table.end < end) table.apply(said[table.end - start]!, table.end);
      table.checkedSegment = Math.max(table.checkedSegment, segment);
    }
  }

  /** Appends moves, all or none. */
  appendCommits(moves: readonly Move[], { owner, payer }: Accounting): Promise<void> {
    const append = this.begin(payer);
    for (const move of moves) append.move(move, owner);
    return this.append(append);
  }

  /**
   * Commits offsets, all or none. It leaves out those that change nothing: idle consumers repeat them every few seconds.
   *
   * ⛔ Without an append, a majority must confirm that this node still coordinates. Its successor may have another offset.
   */
  commit(moves: readonly Move[], { owner, payer }: Accounting): Promise<void> {
    const append = this.begin(payer);
    for (const move of moves) {
      if (this.#isRedundant(move, { append, owner })) this.#table.markUsed(move.cursor);
      else append.move(move, owner);
    }
    const isSkipped = moves.length > 0 && append.entries.count === 0;
    return isSkipped ? this.#log.confirm() : this.append(append);
  }

  /** A transaction adds offsets of the group at this log offset. ⛔ Call it in the turn of that append. */
  addPendingOffsets(group: string, storedAt: number): void {
    if (this.#pendingAt.size < PENDING_GROUPS_MAX) this.#pendingAt.set(group, storedAt);
    else this.#forgetPending(storedAt + 1);
  }

  #forgetPending(before: number): void {
    this.#pendingAt.clear();
    this.#pendingBefore = before;
  }

  /** Whether the log would mean the same with and without the move, now and after any transaction's end. */
  #isRedundant(move: Move, { append, owner }: { append: OffsetAppend; owner: string }): boolean {
    const { cursor, note, offset, partition } = move, table = this.#table;
    const known = table.placeOf(partition, cursor);
    // A text client's move has no time, so it is always written.
    if (known?.offset !== offset || known.note === null || note === null) return false;
    if (known.note.metadata !== note.metadata || known.note.leaderEpoch !== note.leaderEpoch) {
      return false;
    }
    const ageMs = note.committedMs - known.note.committedMs;
    if (ageMs < 0 || ageMs >= COMMIT_RENEWAL_MS) return false;
    if (owner !== "" && owner !== table.names.get(cursor)?.owner) return false;
    // ⛔ The commit must replace a transaction's pending offset. For that it needs a later place in the log.
    const pendingAt = this.#pendingAt.get(cursor) ?? this.#pendingBefore - 1;
    if (known.storedAt <= pendingAt) return false;
    // ⛔ An entry that the table lacks may move the cursor elsewhere: one in flight, or one that it has yet to read.
    const id = idOf(move), isMoved = ({ stored }: OffsetAppend) => stored.has(id);
    return table.end >= (this.#unread[0] ?? append).start && !isMoved(append) &&
      !this.#unread.some(isMoved);
  }

  /** Adds tombstones for any number of items, one append after the other. It waits for `SegmentOwner.serve()` itself. */
  async appendEach<T>(
    items: Iterator<T>,
    add: (append: OffsetAppend, item: T) => void,
  ): Promise<void> {
    for (let next = items.next(); !next.done;) {
      await this.#log.serve(() => {
        const append = this.begin(PREPAID);
        for (; !next.done && append.entries.count < APPEND_BATCH_MESSAGES; next = items.next()) {
          add(append, next.value);
        }
        return this.append(append);
      });
    }
  }
}

/** Entries that are appended together, all or none. */
export class OffsetAppend {
  readonly entries: KeyedMessages = new KeyedMessages();
  /** What each of them says. */
  readonly said: OffsetRecord[] = [];
  /** The offset of the first one. */
  readonly start: number;
  /** The user whose quota counts the next entries. */
  payer: string;
  readonly #parts: AppendParts;
  /** Who has paid for the previous entry. Each payer pays for the header of a batch. */
  #lastQuotaOwner: string | null = null;
  #stored: Map<string, number> | null = null;
  /** So many entries are in `#stored`. */
  #indexed = 0;

  constructor(start: number, { parts, payer }: { parts: AppendParts; payer: string }) {
    this.start = start;
    this.payer = payer;
    this.#parts = parts;
  }

  /** The offset that the next entry gets. */
  get end(): number {
    return this.start + this.said.length;
  }

  /** Where its cursors count as stored, by {@link idOf}. Plain commits never ask, so it is made when somebody does. */
  get stored(): ReadonlyMap<string, number> {
    const stored = this.#stored ??= new Map();
    for (; this.#indexed < this.said.length; this.#indexed++) {
      const entry = this.said[this.#indexed]!;
      if (entry.kind !== "move") continue;
      const { offset, storedAt = this.start + this.#indexed } = entry;
      stored.set(idOf(entry), offset === null ? NOWHERE : storedAt);
    }
    return stored;
  }

  /** Adds a move. `owner`: whose share the cursor is part of. */
  move({ cursor, note, offset, partition }: Move, owner: string = ""): void {
    const entry = {
      kind: "move",
      partition,
      cursor,
      owner,
      offset,
      storedAt: undefined,
      note,
    } as const;
    this.#add(entry, { key: encodeOffsetKey(entry), value: encodePosition(entry, owner) });
  }

  /** Adds a transaction's offset, unless the cursor has a position that was stored later. */
  commit(pending: OffsetRecordKey & { storedAt: number; value: Uint8Array | null }): void {
    if (this.#storedAt(pending) > pending.storedAt) return;
    const key = encodeOffsetKey(pending), { value } = pending;
    this.#add(decodeEntry({ key, value }), { key, value });
  }

  /** Adds the tombstone of a position that was found in the table, unless the cursor has moved since. */
  forget(found: StoredOffset): void {
    if (this.#storedAt(found) === found.storedAt) this.move({ ...found, offset: null, note: null });
  }

  /** Adds the state of a transactional id; `null`: it is forgotten. */
  saveId(name: string, state: Uint8Array | null): void {
    this.#add({ kind: "id", name, state }, { key: encodeIdKey(name), value: state });
  }

  /** Adds a change of the id's open transaction; `null`: its tombstone. */
  saveChange(name: string, { change, index }: { index: number; change: Uint8Array | null }): void {
    this.#add({ kind: "change", name, change }, {
      key: encodeChangeKey(name, index),
      value: change,
    });
  }

  /** ⛔ The only way to add an entry, so that none is stored without a charge. */
  #add(entry: OffsetRecord, { key, value }: { key: Uint8Array; value: Uint8Array | null }): void {
    const { isNew, storageQuotas } = this.#parts;
    this.entries.addMessage(key, value);
    this.said.push(entry);
    if (!storageQuotas.isLimited(this.payer)) return;
    const keyCount = value !== null && isNew(entry) ? 2 : 1;
    const headerBytes = this.payer === this.#lastQuotaOwner ? 0 : ENTRY_OVERHEAD_BYTES;
    const bytes = headerBytes + keyCount * (FRAMING_BYTES + key.length) + (value?.length ?? 0);
    storageQuotas.charge(this.payer, "state", bytes);
    this.#lastQuotaOwner = this.payer;
  }

  #storedAt(key: OffsetRecordKey): number {
    const id = idOf(key);
    return this.stored.get(id) ?? this.#parts.storedBefore(key, id);
  }
}

/** No partition has a space in its name. */
function idOf({ cursor, partition }: OffsetRecordKey): string {
  return `${partition.topicEpoch} ${partition.name} ${cursor}`;
}
