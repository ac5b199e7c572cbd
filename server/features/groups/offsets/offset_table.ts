/**
 * The committed offsets, the states of all groups, and the transactional ids, as the entries of one topic tell
 * them (`offset_record.ts`).
 *
 * @module
 */

import { Shares } from "../../../quotas/mod.ts";
import { shareBytes } from "../../../common/mod.ts";
import {
  type CommitMetadata,
  GROUP_ITSELF,
  type Move,
  type OffsetRecord,
  type OffsetRecordKey,
  type PartitionIdentity,
} from "./offset_record.ts";

/** What a position or a saved group takes in each node, without its texts, bytes. */
export const POSITION_BYTES = 400;

interface Place {
  readonly offset: number;
  /** `null`: a text client has moved it. */
  readonly note: CommitMetadata | null;
  /** See {@link Move.storedAt}. */
  readonly storedAt: number;
}

/** Where a cursor is in one partition. */
export interface StoredOffset extends OffsetRecordKey, Place {}

/** The cursors of one partition, by their names. */
interface PartitionCursors {
  readonly partition: PartitionIdentity;
  readonly places: Map<string, Place>;
}

/** All cursors of one name, and the group of that name. */
export interface GroupOffsets {
  /** "": unknown. */
  owner: string;
  /** What they take of the owner's share. */
  bytes: number;
  /** Sequence number of their last use: a move, a skipped commit, or a saved state of the group. Each use raises it. */
  usedAt: number;
}

/** The entries of a transactional id. */
export interface StoredId {
  readonly state: Uint8Array;
  /** What was added to its open transaction since, in order. */
  readonly changes: readonly Uint8Array[];
}

const NO_CHANGES: readonly Uint8Array[] = [];

/** What all entries before `end` say. */
export class OffsetTable {
  /** The offset to read on from. */
  end = 0;
  /** It has no entry that the seal of an earlier segment than this one has lost. */
  checkedSegment = 0;
  /** By {@link idOf}. A deleted topic's cursors stay until their tombstones come. */
  readonly #partitions: Map<string, PartitionCursors> = new Map();
  /** By the name of the cursors. */
  readonly #names: Map<string, GroupOffsets> = new Map();
  readonly #transactionalIds: Map<string, StoredId> = new Map();
  /** Number of uses so far. ⛔ Not the log's offset: a skipped commit doesn't advance that. */
  #uses = 0;
  /** What the owners have of the memory for groups. The coordinator adds what only it knows. */
  readonly shares: Shares;

  /** @param bytesMax Memory of all groups and cursors. Each node keeps their positions, and one of them the members. */
  constructor(bytesMax: number = shareBytes("groups")) {
    this.shares = new Shares(bytesMax);
  }

  /** Forgets everything, to read the topic from its beginning. */
  restart(): void {
    this.#partitions.clear();
    for (const { bytes, owner } of this.#names.values()) this.shares.add(owner, -bytes);
    this.#names.clear();
    this.#transactionalIds.clear();
    this.end = 0;
  }

  /** Applies the next entry, which has this offset. */
  apply(entry: OffsetRecord, offset: number): void {
    this.end = offset + 1;
    if (entry.kind === "move") this.#move(entry, offset);
    else if (entry.kind === "change") this.#change(entry.name, entry.change);
    else if (entry.state === null) this.#transactionalIds.delete(entry.name);
    else {this.#transactionalIds.set(entry.name, {
        state: entry.state.slice(),
        changes: NO_CHANGES,
      });}
  }

  /** Without a state, the change is outdated: compaction has removed that state because a later one follows. */
  #change(name: string, change: Uint8Array | null): void {
    const known = this.#transactionalIds.get(name);
    if (known === undefined || change === null) return;
    if (known.changes !== NO_CHANGES) (known.changes as Uint8Array[]).push(change.slice());
    else this.#transactionalIds.set(name, { state: known.state, changes: [change.slice()] });
  }

  #move(move: Move & { owner: string }, at: number): void {
    const { cursor, note, offset, owner, partition, storedAt = at } = move;
    const id = idOf(partition);
    const places = this.#partitions.get(id)?.places ?? new Map<string, Place>();
    if (places.size === 0) this.#partitions.set(id, { partition, places });
    const growth = bytesOf(cursor, move) - bytesOf(cursor, places.get(cursor));
    if (offset === null) places.delete(cursor);
    else places.set(cursor, { offset, note, storedAt });
    if (places.size === 0) this.#partitions.delete(id);

    const named = this.#names.get(cursor) ?? { owner, bytes: 0, usedAt: 0 };
    if (owner !== "" && owner !== named.owner) {
      this.shares.add(named.owner, -named.bytes);
      this.shares.add(owner, named.bytes);
      named.owner = owner;
    }
    named.bytes += growth;
    if (offset !== null) named.usedAt = ++this.#uses;
    this.shares.add(named.owner, growth);
    if (named.bytes === 0) this.#names.delete(cursor);
    else this.#names.set(cursor, named);
  }

  /** Counts the name as used now, for a commit that is not written. Only the coordinator's table knows of it. */
  markUsed(cursor: string): void {
    this.#names.get(cursor)!.usedAt = ++this.#uses;
  }

  /** Whether an earlier entry with the same key has a value. */
  has(entry: OffsetRecord): boolean {
    if (entry.kind === "move") return this.placeOf(entry.partition, entry.cursor) !== undefined;
    return entry.kind === "id" && this.#transactionalIds.has(entry.name);
  }

  /** The states of the transactional ids, by their names. */
  get transactionalIds(): ReadonlyMap<string, StoredId> {
    return this.#transactionalIds;
  }

  /** How much more of its owner's share these moves take, as far as this table knows, bytes. */
  growthBy(moves: readonly Move[]): number {
    return moves.reduce((growth, move) => {
      const known = this.placeOf(move.partition, move.cursor);
      return growth + bytesOf(move.cursor, move) - bytesOf(move.cursor, known);
    }, 0);
  }

  /** All names that have a position or a saved group. */
  get names(): ReadonlyMap<string, Readonly<GroupOffsets>> {
    return this.#names;
  }

  /** The partition's cursors, by name. Those of {@link GROUP_ITSELF} have the states of the groups as their notes. */
  committedOffsetsOf(partition: PartitionIdentity): ReadonlyMap<string, Place> {
    return this.#partitions.get(idOf(partition))?.places ?? new Map();
  }

  /** The position of one cursor, with what a Kafka client has added to it. */
  placeOf(partition: PartitionIdentity, cursor: string): Place | undefined {
    return this.#partitions.get(idOf(partition))?.places.get(cursor);
  }

  /** The partitions with cursors. Some may have been deleted. */
  get partitions(): PartitionIdentity[] {
    return Array.from(this.#partitions.values(), ({ partition }) => partition)
      .filter(({ name }) => name !== GROUP_ITSELF.name);
  }

  /** The positions of all cursors, or of one. */
  *positions(wanted: string | null = null): Iterable<StoredOffset> {
    for (const position of this.places(wanted)) {
      if (position.partition.name !== GROUP_ITSELF.name) yield position;
    }
  }

  /** The same with the states of groups, whose partition is {@link GROUP_ITSELF}. */
  *places(wanted: string | null = null): Iterable<StoredOffset> {
    for (const { partition, places } of this.#partitions.values()) {
      for (const cursor of wanted === null ? places.keys() : [wanted]) {
        const place = places.get(cursor);
        if (place !== undefined) yield { partition, cursor, ...place };
      }
    }
  }
}

function idOf({ topicEpoch, name }: PartitionIdentity): string {
  return `${topicEpoch} ${name}`;
}

/** What a position takes of its owner's share. */
export function bytesOf(
  cursor: string,
  { note, offset }: Pick<Move, "note" | "offset"> = { note: null, offset: null },
): number {
  return offset === null ? 0 : POSITION_BYTES + cursor.length + (note?.metadata.length ?? 0);
}
