/**
 * The in-memory view of the offsets topic (`offset_record.ts`): committed offsets, group states and transactional ids.
 *
 * @module
 */

import { StateShares } from "../../../quotas/mod.ts";
import { poolBytes } from "../../../common/mod.ts";
import {
  type CommitMetadata,
  GROUP_STATE,
  type OffsetCommit,
  type OffsetRecord,
  type OffsetRecordKey,
  type PartitionIdentity,
} from "./offset_record.ts";

/** Memory that each node uses per committed offset or group state, excluding strings, in bytes. */
export const OFFSET_BYTES = 400;

interface OffsetValue {
  readonly offset: number;
  /** `null` if the offset never expires. */
  readonly commitMetadata: CommitMetadata | null;
  /** See {@link OffsetCommit.storedAt}. */
  readonly storedAt: number;
}

/** A committed offset with its key. */
export interface StoredOffset extends OffsetRecordKey, OffsetValue {}

/** The committed offsets of one partition, by group id. */
interface PartitionOffsets {
  readonly partition: PartitionIdentity;
  readonly byGroup: Map<string, OffsetValue>;
}

/** Memory accounting for a group's committed offsets and persisted state. */
export interface GroupOffsets {
  /** Empty if unknown. */
  owner: string;
  /** Memory charged to the owner's quota. */
  bytes: number;
}

/** The stored records of a transactional id. */
export interface StoredId {
  readonly state: Uint8Array;
  /** The changes to the open transaction since `state`, in log order. */
  readonly changes: Uint8Array[];
}

/** Holds the state that results from all records before `end`. Refreshes and the offset writer apply records to it. */
export class OffsetTable {
  /** The offset of the next record to apply. */
  end = 0;
  /** Segments below this number have been checked for data loss. The table holds no record that they lost. */
  checkedSegment = 0;
  /** Keyed by {@link idOf}. The offsets of a deleted topic remain until their tombstones are applied. */
  readonly #partitions: Map<string, PartitionOffsets> = new Map();
  /** Keyed by group id. */
  readonly #groups: Map<string, GroupOffsets> = new Map();
  readonly #transactionalIds: Map<string, StoredId & { offset: number }> = new Map();
  /** Each owner's memory quota and usage. The coordinator adds the memory of its loaded groups. */
  readonly quotas: StateShares;

  /** @param bytesMax Memory limit for committed offsets on every node, plus member state on the coordinator. */
  constructor(bytesMax: number = poolBytes("groups")) {
    this.quotas = new StateShares(bytesMax);
  }

  /** Clears the table, so that the topic is read again from the start. */
  clear(): void {
    this.#partitions.clear();
    for (const { bytes, owner } of this.#groups.values()) this.quotas.add(owner, -bytes);
    this.#groups.clear();
    this.#transactionalIds.clear();
    this.end = 0;
  }

  /** Applies the next record, which is at `offset` in the offsets topic. */
  apply(entry: OffsetRecord, offset: number): void {
    this.end = offset + 1;
    if (entry.kind === "offset") this.#applyCommit(entry, offset);
    else if (entry.kind === "change") {
      // The id has no state if compaction has kept only a later state record, which supersedes the change.
      if (entry.change) this.#transactionalIds.get(entry.name)?.changes.push(entry.change.slice());
    } else if (entry.state === null) this.#transactionalIds.delete(entry.name);
    else {this.#transactionalIds.set(entry.name, {
        state: entry.state.slice(),
        changes: [],
        offset,
      });}
  }

  #applyCommit(commit: OffsetCommit & { owner: string }, at: number): void {
    const { groupId, commitMetadata, offset, owner, partition, storedAt = at } = commit;
    const id = idOf(partition);
    const byGroup = this.#partitions.get(id)?.byGroup ?? new Map<string, OffsetValue>();
    if (byGroup.size === 0) this.#partitions.set(id, { partition, byGroup });
    const growth = bytesOf(groupId, commit) - bytesOf(groupId, byGroup.get(groupId));
    if (offset === null) byGroup.delete(groupId);
    else byGroup.set(groupId, { offset, commitMetadata, storedAt });
    if (byGroup.size === 0) this.#partitions.delete(id);

    const group = this.#groups.getOrInsert(groupId, { owner, bytes: 0 });
    if (owner !== "" && owner !== group.owner) {
      this.quotas.add(group.owner, -group.bytes);
      this.quotas.add(owner, group.bytes);
      group.owner = owner;
    }
    group.bytes += growth;
    this.quotas.add(group.owner, growth);
    if (group.bytes === 0) this.#groups.delete(groupId);
  }

  /** Whether the table has a value for the record's key. */
  has(entry: OffsetRecord): boolean {
    if (entry.kind === "offset") return this.offsetOf(entry.partition, entry.groupId) !== undefined;
    return entry.kind === "id" && this.#transactionalIds.has(entry.name);
  }

  /** The stored records of each transactional id, and the offset of its state record. */
  get transactionalIds(): ReadonlyMap<string, StoredId & { offset: number }> {
    return this.#transactionalIds;
  }

  /** Returns the additional memory that these commits would use, in bytes. */
  growthBy(commits: readonly OffsetCommit[]): number {
    return commits.reduce((growth, commit) => {
      const stored = this.offsetOf(commit.partition, commit.groupId);
      return growth + bytesOf(commit.groupId, commit) - bytesOf(commit.groupId, stored);
    }, 0);
  }

  /** All groups that have a committed offset or a persisted state. */
  get groups(): ReadonlyMap<string, Readonly<GroupOffsets>> {
    return this.#groups;
  }

  /** Returns the partition's offsets by group. For {@link GROUP_STATE}, the commit metadata holds the group state. */
  committedOffsetsOf(partition: PartitionIdentity): ReadonlyMap<string, OffsetValue> {
    return this.#partitions.get(idOf(partition))?.byGroup ?? new Map();
  }

  /** Returns a group's committed offset for a partition, with its commit metadata. */
  offsetOf(partition: PartitionIdentity, groupId: string): OffsetValue | undefined {
    return this.#partitions.get(idOf(partition))?.byGroup.get(groupId);
  }

  /** The partitions that have committed offsets. They may include partitions of deleted topics. */
  get partitions(): PartitionIdentity[] {
    return Array.from(this.#partitions.values(), ({ partition }) => partition)
      .filter(({ name }) => name !== GROUP_STATE.name);
  }

  /** Yields the committed offsets of all groups, or of one. */
  *committedOffsets(groupFilter: string | null = null): Iterable<StoredOffset> {
    for (const stored of this.entries(groupFilter)) {
      if (stored.partition.name !== GROUP_STATE.name) yield stored;
    }
  }

  /** Yields the committed offsets and also the group states, whose partition is {@link GROUP_STATE}. */
  *entries(groupFilter: string | null = null): Iterable<StoredOffset> {
    for (const { partition, byGroup } of this.#partitions.values()) {
      for (const groupId of groupFilter === null ? byGroup.keys() : [groupFilter]) {
        const value = byGroup.get(groupId);
        if (value !== undefined) yield { partition, groupId, ...value };
      }
    }
  }
}

function idOf({ topicEpoch, name }: PartitionIdentity): string {
  return `${topicEpoch} ${name}`;
}

/** Returns the memory that a committed offset uses, in bytes. */
export function bytesOf(
  groupId: string,
  value: Pick<OffsetCommit, "commitMetadata" | "offset"> | undefined,
): number {
  if (value === undefined || value.offset === null) return 0;
  return OFFSET_BYTES + groupId.length + (value.commitMetadata?.metadata.length ?? 0);
}
