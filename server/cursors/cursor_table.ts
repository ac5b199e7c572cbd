/**
 * The positions of all named cursors, and the states of all groups of consumers, as the entries of one topic tell them. Each
 * entry is about one cursor, or about the group of that name:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | 0 forgotten, 1 moved, 2 committed by a Kafka client, or about a group |
 * | 8 | 0 for a move. For the copy of a move: that move's offset in this topic, plus 1 |
 * | 4 | number of the topic's very first segment. A later topic of the same name has a higher one |
 * | 4, n | the partition's name; empty: it is about the group itself |
 * | 4, n | the cursor's name |
 * | 4, n | the owner: whose share all cursors of this name are part of. Empty: the same as before |
 * | | unless it is forgotten: |
 * | 8 | the cursor's position: offset of the next message to read |
 * | | only if committed: |
 * | 4 | the leader epoch that the client named, plus 1; 0: none |
 * | 8 | when, milliseconds since 1970 |
 * | 4, n | the client's own text. Of a group: its state as JSON |
 *
 * An entry about a transactional id has its whole state:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | 3 |
 * | 8 | as above |
 * | 4, n | the id |
 * | … | its state (transactions/transactional_id.ts). Nothing: it is forgotten |
 *
 * Now and then all positions are copied to the end, so that older segments can be trimmed. ⛔ A copy may stand after a
 * later move of the same cursor. So the cursor's newest move counts, not the entry that is read last.
 *
 * @module
 */

import { ByteReader, ByteWriter } from "../../world/mod.ts";
import { APPEND_BYTES_MAX } from "../common/mod.ts";
import type { PartitionInfo } from "../metadata/mod.ts";
import { Shares } from "../quotas/mod.ts";

const KIND = { forgotten: 0, moved: 1, committed: 2, transactionalId: 3 } as const;

/**
 * Memory of all groups and cursors of a cluster, bytes. Each node keeps their positions, and one of them the members. The
 * shares of all owners are parts of it.
 */
export const GROUP_MEMORY_BYTES_MAX = 192 * 1024 * 1024;
/** What a position or a saved group takes in each node, without its texts, bytes. */
export const POSITION_BYTES = 400;

/** Names a partition. After its topic was deleted and created again it is a different one. */
export type PartitionIdentity = Pick<PartitionInfo, "name" | "bornSegment">;

/** Instead of a partition: the entry is about the group itself. */
export const GROUP_ITSELF: PartitionIdentity = { name: "", bornSegment: 0 };

/** What a Kafka client adds to a position. */
export interface CommitNote {
  /** −1: it knew none. */
  readonly leaderEpoch: number;
  readonly committedMs: number;
  /** The client's own text. Of a group itself: its state. */
  readonly metadata: string;
}

interface Place {
  /** `null`: the cursor is forgotten. */
  readonly offset: number | null;
  /** `null`: a text client has moved it. */
  readonly note: CommitNote | null;
  /** Offset of the original move. */
  readonly movedAt: number;
}

/** Where a cursor is in one partition. */
export interface CursorPosition extends Place {
  readonly partition: PartitionIdentity;
  readonly cursor: string;
  readonly offset: number;
}

/** A move of a cursor. `movedAt`: the offset of the move that this one copies, or up to which it forgets the cursor. */
export type Move = Omit<CursorPosition, "movedAt" | "offset"> & {
  readonly offset: number | null;
  readonly movedAt?: number | null;
};

/** All cursors of one name, and the group of that name. */
export interface NamedCursors {
  /** "": unknown. */
  owner: string;
  /** What they take of the owner's share. */
  bytes: number;
  /** Offset of their last move, or of the group's last state. */
  usedAt: number;
}

/** Encodes a move. `owner`: "" if it is the owner of this name already. */
export function encodeMove(
  { cursor, movedAt = null, note, offset, partition: { bornSegment, name } }: Move,
  owner: string = "",
): Uint8Array {
  const writer = new ByteWriter(64)
    .u8(offset === null ? KIND.forgotten : note === null ? KIND.moved : KIND.committed)
    .u64(movedAt === null ? 0 : movedAt + 1)
    .u32(bornSegment).string(name).string(cursor).string(owner);
  if (offset === null) return writer.copy();
  writer.u64(offset);
  if (note !== null) {
    writer.u32(note.leaderEpoch + 1).u64(note.committedMs).string(note.metadata);
  }
  return writer.copy();
}

/** Encodes the state of a transactional id; `null`: it is forgotten. `movedAt`: as in a {@link Move}. */
export function encodeTransactionalId(
  name: string,
  state: Uint8Array | null,
  movedAt: number | null = null,
): Uint8Array {
  const writer = new ByteWriter(32 + name.length + (state?.length ?? 0))
    .u8(KIND.transactionalId).u64(movedAt === null ? 0 : movedAt + 1).string(name);
  return (state === null ? writer : writer.raw(state)).view;
}

/** The last entry about a transactional id. */
export interface SavedId {
  /** `null`: it is forgotten. */
  readonly state: Uint8Array | null;
  readonly movedAt: number;
}

/** Decodes an entry that {@link encodeMove} has made. @throws {MalformedError} */
export function decodeMove(entry: Uint8Array): Move & { owner: string } {
  const reader = new ByteReader(entry);
  const kind = reader.u8();
  const copiedFrom = reader.u64();
  const bornSegment = reader.u32();
  const move = {
    movedAt: copiedFrom === 0 ? null : copiedFrom - 1,
    partition: { name: reader.string(), bornSegment },
    cursor: reader.string(),
    owner: reader.string(),
    offset: kind === KIND.forgotten ? null : reader.u64(),
    note: kind !== KIND.committed ? null : {
      leaderEpoch: reader.u32() - 1,
      committedMs: reader.u64(),
      metadata: reader.string(APPEND_BYTES_MAX),
    },
  };
  reader.end();
  return move;
}

/** Says which partitions don't exist any more. */
type IsDeleted = (partition: PartitionIdentity) => boolean;

/** The positions after all entries before `end`. */
export class CursorTable {
  #end = 0;
  #restarts = 0;
  readonly #partitions: Map<string, { bornSegment: number; places: Map<string, Place> }> =
    new Map();
  /** By the name of the cursors. */
  readonly #names: Map<string, NamedCursors> = new Map();
  readonly #transactionalIds: Map<string, SavedId> = new Map();
  /** What the owners have of {@link GROUP_MEMORY_BYTES_MAX}. The coordinator adds what only it knows. */
  readonly shares: Shares = new Shares(GROUP_MEMORY_BYTES_MAX);

  /** Offset of the next entry to read. */
  get end(): number {
    return this.#end;
  }

  /** How many times it has lost all positions, to read them again. */
  get restarts(): number {
    return this.#restarts;
  }

  /**
   * Starts again at a later entry, after those before it were trimmed. The entries that are left have all positions.
   */
  restart(offset: number): void {
    this.#partitions.clear();
    for (const { bytes, owner } of this.#names.values()) this.shares.add(owner, -bytes);
    this.#names.clear();
    this.#transactionalIds.clear();
    this.#end = offset;
    this.#restarts++;
  }

  /** Applies the next entry. @throws {MalformedError} */
  read(entry: Uint8Array): void {
    if (entry[0] === KIND.transactionalId) return this.#readTransactionalId(entry);
    const { cursor, note, offset, owner, partition, ...move } = decodeMove(entry);
    const movedAt = move.movedAt ?? this.#end;
    this.#end++;
    const places = this.#placesOf(partition);
    if (places === null) return;
    const known = places.get(cursor);
    // Later moves needn't say who owns the cursor.
    if (movedAt < (known?.movedAt ?? 0)) {
      if (this.#names.has(cursor)) this.#count(cursor, { growth: 0, owner, usedAt: movedAt });
      return;
    }
    const place = { offset, note, movedAt };
    places.set(cursor, place);
    this.#count(cursor, {
      growth: bytesOf(cursor, place) - bytesOf(cursor, known),
      owner,
      usedAt: movedAt,
    });
  }

  #readTransactionalId(entry: Uint8Array): void {
    const reader = new ByteReader(entry.subarray(1));
    const copiedFrom = reader.u64();
    const name = reader.string();
    const state = reader.rest();
    const movedAt = copiedFrom === 0 ? this.#end : copiedFrom - 1;
    this.#end++;
    if (movedAt < (this.#transactionalIds.get(name)?.movedAt ?? 0)) return;
    this.#transactionalIds.set(name, { state: state.length === 0 ? null : state.slice(), movedAt });
  }

  /** The transactional ids, by their names. */
  get transactionalIds(): ReadonlyMap<string, SavedId> {
    return this.#transactionalIds;
  }

  /** How much more of its owner's share these moves take, as far as this table knows, bytes. */
  growthBy(moves: readonly Move[]): number {
    return moves.reduce((growth, move) => {
      const known = this.placeOf(move.partition, move.cursor);
      return growth + bytesOf(move.cursor, move) - bytesOf(move.cursor, known);
    }, 0);
  }

  /** Something of this name has another size. `owner`: "" if the entry doesn't say it. */
  #count(
    name: string,
    { growth, owner, usedAt }: { growth: number; owner: string; usedAt: number },
  ): void {
    const known = this.#names.get(name) ?? { owner, bytes: 0, usedAt };
    // ⛔ The newest entry with an owner counts. A copy may stand behind it.
    const isNewest = known.owner === "" || usedAt >= known.usedAt;
    if (owner !== "" && owner !== known.owner && isNewest) {
      this.shares.add(known.owner, -known.bytes);
      this.shares.add(owner, known.bytes);
      known.owner = owner;
    }
    known.bytes += growth;
    known.usedAt = Math.max(known.usedAt, usedAt);
    this.shares.add(known.owner, growth);
    if (known.bytes === 0) this.#names.delete(name);
    else this.#names.set(name, known);
  }

  #forgetPartition(name: string): void {
    for (const [cursor, place] of this.#partitions.get(name)?.places ?? []) {
      this.#count(cursor, { growth: -bytesOf(cursor, place), owner: "", usedAt: 0 });
    }
    this.#partitions.delete(name);
  }

  /** All names that have a position or a saved group. */
  get names(): ReadonlyMap<string, Readonly<NamedCursors>> {
    return this.#names;
  }

  /** `null`: the entry belongs to an earlier topic of that name. */
  #placesOf({ name, bornSegment }: PartitionIdentity): Map<string, Place> | null {
    const known = this.#partitions.get(name);
    if (known !== undefined && known.bornSegment > bornSegment) return null;
    if (known?.bornSegment === bornSegment) return known.places;
    this.#forgetPartition(name);
    const places = new Map<string, Place>();
    this.#partitions.set(name, { bornSegment, places });
    return places;
  }

  /** The positions of the partition's cursors, by name. */
  cursorsOf({ name, bornSegment }: PartitionIdentity): Map<string, number> {
    const known = this.#partitions.get(name);
    const cursors = new Map<string, number>();
    if (known?.bornSegment !== bornSegment) return cursors;
    for (const [cursor, { offset }] of known.places) {
      if (offset !== null) cursors.set(cursor, offset);
    }
    return cursors;
  }

  /** The position of one cursor, with what a Kafka client has added to it. */
  placeOf(
    { name, bornSegment }: PartitionIdentity,
    cursor: string,
  ): { offset: number; note: CommitNote | null } | undefined {
    const known = this.#partitions.get(name);
    const { note = null, offset = null } =
      (known?.bornSegment === bornSegment && known.places.get(cursor)) || {};
    return offset === null ? undefined : { offset, note };
  }

  /** The names of all cursors of those partitions that exist. */
  cursors(exists: (partition: PartitionIdentity) => boolean): Set<string> {
    const names = new Set<string>();
    for (const [name, { bornSegment, places }] of this.#partitions) {
      if (!exists({ name, bornSegment })) continue;
      for (const [cursor, { offset }] of places) if (offset !== null) names.add(cursor);
    }
    return names;
  }

  /** The positions of all cursors, or of one. */
  *positions(wanted: string | null = null): Iterable<CursorPosition> {
    for (const position of this.places(wanted)) {
      if (position.partition.name !== GROUP_ITSELF.name) yield position;
    }
  }

  /** The same with the states of groups, whose partition is {@link GROUP_ITSELF}. */
  *places(wanted: string | null = null): Iterable<CursorPosition> {
    for (const [name, { bornSegment, places }] of this.#partitions) {
      const partition = { name, bornSegment };
      for (const cursor of wanted === null ? places.keys() : [wanted]) {
        const { movedAt = 0, note = null, offset = null } = places.get(cursor) ?? {};
        if (offset !== null) yield { partition, cursor, offset, note, movedAt };
      }
    }
  }

  /** The states of groups, by their names. Without a note a group is forgotten. */
  get groups(): ReadonlyMap<string, Pick<Place, "note">> {
    return this.#partitions.get(GROUP_ITSELF.name)?.places ?? new Map();
  }

  /** The names of the partitions with cursors. Some may have been deleted. */
  get partitions(): Iterable<string> {
    return this.#partitions.keys();
  }

  /**
   * Removes the cursors of deleted topics from memory, and cursors that were forgotten by entries before `first`, which
   * are trimmed.
   */
  drop({ first, isDeleted }: { first: number; isDeleted: IsDeleted }): void {
    for (const [name, { bornSegment, places }] of this.#partitions) {
      if (isGone({ name, bornSegment }, isDeleted)) this.#forgetPartition(name);
      for (const [cursor, { offset, movedAt }] of places) {
        if (offset === null && movedAt < first) places.delete(cursor);
      }
    }
    for (const [name, { movedAt, state }] of this.#transactionalIds) {
      if (state === null && movedAt < first) this.#transactionalIds.delete(name);
    }
  }

  /** How many cursors, groups and transactional ids {@link copies} keeps, without those that were forgotten. */
  keptCount(isDeleted: IsDeleted): number {
    let count = 0;
    for (const [name, { bornSegment, places }] of this.#partitions) {
      if (isGone({ name, bornSegment }, isDeleted)) continue;
      for (const { offset } of places.values()) if (offset !== null) count++;
    }
    for (const { state } of this.#transactionalIds.values()) if (state !== null) count++;
    return count;
  }

  /**
   * Encodes one copy for each group and transactional id, and each cursor of a partition that still exists. ⛔ Also for those that were
   * forgotten by entries from `first` on. Otherwise an older copy may stand after such an entry, outlive it, and bring
   * the cursor back.
   *
   * Each is encoded when it is taken, as there may be a million. What is read between two of them does no harm, except
   * {@link restarts}.
   */
  *copies({ first, isDeleted }: { first: number; isDeleted: IsDeleted }): Iterable<Uint8Array> {
    for (const [name, { bornSegment, places }] of this.#partitions) {
      const partition = { name, bornSegment };
      if (isGone(partition, isDeleted)) continue;
      for (const [cursor, place] of places) {
        if (place.offset === null && place.movedAt < first) continue;
        yield encodeMove({ partition, cursor, ...place }, this.#names.get(cursor)?.owner);
      }
    }
    for (const [name, { movedAt, state }] of this.#transactionalIds) {
      if (state !== null || movedAt >= first) yield encodeTransactionalId(name, state, movedAt);
    }
  }
}

function isGone(partition: PartitionIdentity, isDeleted: IsDeleted): boolean {
  return partition.name !== GROUP_ITSELF.name && isDeleted(partition);
}

/** What a position takes of its owner's share. ⛔ A forgotten one takes nothing: it stays until entries are trimmed. */
export function bytesOf(
  cursor: string,
  { note, offset }: Pick<Place, "note" | "offset"> = { note: null, offset: null },
): number {
  return offset === null ? 0 : POSITION_BYTES + cursor.length + (note?.metadata.length ?? 0);
}
