/**
 * The entries of the topic of cursors. Each is a message whose key says what it is about. The last one of a key counts, so
 * compaction removes the others. A tombstone forgets what the key names.
 *
 * | bytes | key of a cursor or a group |
 * | ----- | -------------------------- |
 * | 1 | 0 |
 * | 4 | number of the topic's very first segment. A later topic of the same name has a higher one |
 * | 4, n | the partition's name; empty: it is about the group itself |
 * | 4, n | the name of the cursor or group |
 *
 * | bytes | its value |
 * | ----- | --------- |
 * | 1 | flags. 1: it has a note; 2: it comes from a transaction |
 * | 4, n | the owner: whose share all cursors of this name are part of. Empty: the same as before |
 * | 8 | the cursor's position: offset of the next message to read |
 * | 8 | only from a transaction: see {@link Move.storedAt} |
 * | | the note: |
 * | 4 | the leader epoch that the client named, plus 1; 0: none |
 * | 8 | when, milliseconds since 1970 |
 * | 4, n | the client's own text. Of a group: its state as JSON |
 *
 * | bytes | key of a transactional id | its value (transactions/transactional_id.ts) |
 * | ----- | ------------------------- | -------------------------------------------- |
 * | 1, 4, n | 1, the id | its whole state. It replaces all earlier changes |
 * | 1, 4, n, 4 | 2, the id, the index of the change since that state | what a request has added to the open transaction |
 *
 * An append with long keys is compressed (records/value_batches.ts), so a group's name isn't stored for each partition.
 *
 * ⛔ A key has the topic's number (K1). Otherwise:
 *
 * 1. The topic `t` is deleted and created again, and its consumer commits 50.
 * 2. A slow node still moves that cursor of the old `t` to 7.
 * 3. Compaction keeps the later entry, and the commit of 50 is gone.
 *
 * @module
 */

import { ByteReader, ByteWriter } from "../../../../world/mod.ts";
import { APPEND_BYTES_MAX } from "../../../common/mod.ts";
import type { Message } from "../../../records/mod.ts";
import type { PartitionInfo } from "../../../metadata/mod.ts";

const KIND = { cursor: 0, transactionalId: 1, transactionChange: 2 } as const;
const HAS_COMMIT_METADATA = 1;
const IS_FROM_TRANSACTION = 2;

/** Names a partition. After its topic was deleted and created again it is a different one. */
export type PartitionIdentity = Pick<PartitionInfo, "name" | "topicEpoch">;

/** Instead of a partition: the entry is about the group itself. */
export const GROUP_ITSELF: PartitionIdentity = { name: "", topicEpoch: 0 };

/** What a Kafka client adds to a position. */
export interface CommitMetadata {
  /** −1: it knew none. */
  readonly leaderEpoch: number;
  readonly committedMs: number;
  /** The client's own text. Of a group itself: its state. */
  readonly metadata: string;
}

/** Names one cursor in one partition. */
export interface OffsetRecordKey {
  readonly partition: PartitionIdentity;
  readonly cursor: string;
}

/** A move of a cursor. */
export interface Move extends OffsetRecordKey {
  /** `null`: the cursor is forgotten. */
  readonly offset: number | null;
  /** `null`: it never expires. It was committed over HTTP, or by an operator. */
  readonly note: CommitMetadata | null;
  /** Of a transaction's offset: where in this topic it became pending. Default: the offset of its own entry. */
  readonly storedAt?: number | undefined;
}

/** What an entry says. `state`: `null` if the id is forgotten. `change`: `null` if a later state includes it. */
export type OffsetRecord =
  | Move & { readonly kind: "move"; readonly owner: string }
  | { readonly kind: "id"; readonly name: string; readonly state: Uint8Array | null }
  | { readonly kind: "change"; readonly name: string; readonly change: Uint8Array | null };

/** Encodes the key of a cursor or a group. */
export function encodeOffsetKey({ cursor, partition }: OffsetRecordKey): Uint8Array {
  return new ByteWriter().u8(KIND.cursor).u32(partition.topicEpoch).string(partition.name)
    .string(cursor).view;
}

/** Encodes its value. */
export function encodePosition({ note, offset, storedAt }: Move, owner: string): Uint8Array | null {
  if (offset === null) return null;
  const flags = (note === null ? 0 : HAS_COMMIT_METADATA) |
    (storedAt === undefined ? 0 : IS_FROM_TRANSACTION);
  const writer = new ByteWriter().u8(flags).string(owner).u64(offset);
  if (storedAt !== undefined) writer.u64(storedAt);
  if (note !== null) writer.u32(note.leaderEpoch + 1).u64(note.committedMs).string(note.metadata);
  return writer.view;
}

/** Encodes the key of a transactional id. */
export function encodeIdKey(name: string): Uint8Array {
  return new ByteWriter().u8(KIND.transactionalId).string(name).view;
}

/** Encodes the key of a change of its open transaction. */
export function encodeChangeKey(name: string, index: number): Uint8Array {
  return new ByteWriter().u8(KIND.transactionChange).string(name).u32(index).view;
}

/** The state or change of an id is a view. @throws {MalformedError} */
export function decodeEntry({ key, value }: Pick<Message, "key" | "value">): OffsetRecord {
  const names = new ByteReader(key!);
  const kind = names.u8();
  if (kind === KIND.transactionalId) return { kind: "id", name: names.string(), state: value };
  if (kind === KIND.transactionChange) {
    return { kind: "change", name: names.string(), change: value };
  }
  const topicEpoch = names.u32();
  const partition = { name: names.string(), topicEpoch };
  const cursor = names.string();
  const reader = value && new ByteReader(value);
  const flags = reader?.u8() ?? 0;
  return {
    kind: "move",
    partition,
    cursor,
    owner: reader?.string() ?? "",
    offset: reader?.u64() ?? null,
    storedAt: flags & IS_FROM_TRANSACTION ? reader!.u64() : undefined,
    note: (flags & HAS_COMMIT_METADATA) === 0 ? null : {
      leaderEpoch: reader!.u32() - 1,
      committedMs: reader!.u64(),
      metadata: reader!.string(APPEND_BYTES_MAX),
    },
  };
}
