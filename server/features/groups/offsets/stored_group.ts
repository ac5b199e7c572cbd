/**
 * The records of one group: its committed offsets and its state. An idle group is moved (*spilled*)
 * from memory to a temporary file, where it has this layout:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4, n | owner |
 * | 4 | size of its records on disk |
 * | 4, 4n | the partitions, as their numbers in this process |
 * | 8, 8, 8 | for each partition: the offset, `storedAt` and `writtenMs` … |
 * | 1, 4, 8, 4, n, 1, 1 | … and, if it has commit metadata, the leader epoch plus 1, the commit time, the string, `isMirrored` and `isEarliest` |
 *
 * @module
 */

import type { ByteReader, ByteWriter } from "../../../../world/mod.ts";
import { SPILLED_BYTES_MAX } from "../spill/mod.ts";
import {
  type CommitMetadata,
  GROUP_STATE,
  type OffsetCommit,
  type OffsetRecordKey,
  type PartitionIdentity,
} from "./offset_record.ts";
import { RECORD_BYTES, textBytes } from "./stored_charge.ts";

/** Memory per resident offset or group state, excluding strings, in bytes. */
export const OFFSET_BYTES = 400;

/** A committed offset. For {@link GROUP_STATE}, the commit metadata holds the group state. */
export interface StoredOffset extends OffsetRecordKey {
  readonly offset: number;
  /** `null` if the offset never expires. */
  readonly commitMetadata: CommitMetadata | null;
  /** See {@link OffsetCommit.storedAt}. */
  readonly storedAt: number;
  /**
   * Without commit metadata: the timestamp of the record, which is its commit time. 0 if unknown.
   */
  readonly writtenMs: number;
}

/** A partition with records. All groups share one such object. */
export interface NumberedPartition extends PartitionIdentity {
  readonly number: number;
  groupCount: number;
}

/** The size of a group's records. */
export interface GroupSize {
  count: number;
  diskBytes: number;
}

/**
 * Returns the size of a record in the offsets topic, or 0 for a tombstone. This is also an upper
 * bound for the space that the record needs in the temporary file for idle groups.
 */
export function diskBytesOf(record: OffsetCommit | undefined): number {
  if (record === undefined || record.offset === null) return 0;
  const { commitMetadata, groupId, partition } = record;
  return RECORD_BYTES + textBytes(groupId) + partition.name.length +
    textBytes(commitMetadata?.metadata ?? "");
}

/** Returns the memory that a resident group uses, in bytes. */
export function residentBytesOf({ count, diskBytes }: GroupSize): number {
  return count * (OFFSET_BYTES - RECORD_BYTES) + diskBytes;
}

/** Whether a group is too large to be spilled. Loading it for each request would block the node. */
export function isPinned({ diskBytes }: GroupSize): boolean {
  return diskBytes > SPILLED_BYTES_MAX;
}

/** One group. Only `StoredGroups` changes it. */
export class StoredGroup implements GroupSize {
  readonly id: string;
  /** The user whose quota the group is charged to. Empty if unknown. */
  owner = "";
  count = 0;
  diskBytes = 0;
  /** The newest commit time of all groups when this one was last accessed. */
  accessedMs = 0;
  #records: Map<NumberedPartition, StoredOffset> | null = null;
  /** The records are decoded on demand, because a listing needs only the partitions. */
  #encoded: { partitions: NumberedPartition[]; reader: ByteReader } | null = null;

  constructor(id: string) {
    this.id = id;
  }

  /** Decodes a spilled group. `numbered` has all partitions by number. */
  static decode(
    reader: ByteReader,
    { id, numbered }: { id: string; numbered: ReadonlyMap<number, NumberedPartition> },
  ): StoredGroup {
    const group = new StoredGroup(id);
    const partitions: NumberedPartition[] = [];
    group.owner = reader.string();
    group.diskBytes = reader.u32();
    group.count = reader.u32();
    while (partitions.length < group.count) partitions.push(numbered.get(reader.u32())!);
    group.#encoded = { partitions, reader };
    return group;
  }

  encode(writer: ByteWriter): void {
    writer.string(this.owner).u32(this.diskBytes).u32(this.count);
    for (const { number } of this.records.keys()) writer.u32(number);
    for (const { commitMetadata, offset, storedAt, writtenMs } of this.records.values()) {
      writer.u64(offset).u64(storedAt).u64(writtenMs).bool(commitMetadata !== null);
      if (commitMetadata === null) continue;
      const { committedMs, leaderEpoch, metadata } = commitMetadata;
      writer.u32(leaderEpoch + 1).u64(committedMs).string(metadata);
      writer.bool(commitMetadata.isMirrored ?? false).bool(commitMetadata.isEarliest ?? false);
    }
  }

  /**
   * The partitions of its records, which include {@link GROUP_STATE} and those of deleted topics.
   */
  get partitions(): readonly PartitionIdentity[] {
    return this.#encoded?.partitions ?? [...this.records.keys()];
  }

  get records(): Map<NumberedPartition, StoredOffset> {
    return this.#records ?? this.decodeRecords();
  }

  /** The committed offsets, without the state. */
  get offsets(): StoredOffset[] {
    return [...this.records.values()].filter(({ partition }) => !isGroupState(partition));
  }

  /** The persisted state, or `null` if the group never had members. */
  get state(): CommitMetadata | null {
    return this.records.values().find(({ partition }) => isGroupState(partition))?.commitMetadata ??
      null;
  }

  /** Decodes the records now, which releases the buffer that they were read from. */
  decodeRecords(): Map<NumberedPartition, StoredOffset> {
    const records = this.#records ??= new Map<NumberedPartition, StoredOffset>();
    if (this.#encoded === null) return records;
    const { partitions, reader } = this.#encoded;
    this.#encoded = null;
    for (const partition of partitions) {
      const offset = reader.u64();
      const storedAt = reader.u64();
      const writtenMs = reader.u64();
      const commitMetadata = !reader.bool() ? null : {
        leaderEpoch: reader.u32() - 1,
        committedMs: reader.u64(),
        metadata: reader.string(SPILLED_BYTES_MAX),
        ...reader.bool() && { isMirrored: true as const },
        ...reader.bool() && { isEarliest: true as const },
      };
      records.set(partition, {
        partition,
        groupId: this.id,
        offset,
        commitMetadata,
        storedAt,
        writtenMs,
      });
    }
    return records;
  }
}

/** Whether this is the pseudo-partition of a group's state record. */
export function isGroupState({ name }: PartitionIdentity): boolean {
  return name === GROUP_STATE.name;
}
