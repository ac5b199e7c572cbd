/**
 * The groups of the offset table. Recently used groups are resident, and the others are spilled.
 *
 * @module
 */

import { BoundedMap } from "../../../common/mod.ts";
import type { StateShares } from "../../../quotas/mod.ts";
import { SPILLED_BYTES_MAX, SpillMap, type SpillMapDeps } from "../spill/mod.ts";
import type { OffsetCommit, PartitionIdentity } from "./offset_record.ts";
import { storedCharge } from "./stored_charge.ts";
import {
  diskBytesOf,
  type GroupSize,
  isGroupState,
  isPinned,
  type NumberedPartition,
  residentBytesOf,
  StoredGroup,
  type StoredOffset,
} from "./stored_group.ts";
import { wrapU32 } from "../../../../world/mod.ts";
import { hasTopicEpoch, type PartitionInfo } from "../../../metadata/mod.ts";

/** Fraction of the pool that resident groups may use even if the pool is full. */
const CACHE_FRACTION_MIN = 1 / 8;
/** Time without an access after which a group is spilled, in milliseconds. */
const IDLE_MS = 60_000;
/** Number of groups that {@link StoredGroups.active} includes because of a recent record. */
const RECENT_GROUPS_MAX = 5000;

/** Dependencies of {@link StoredGroups}. */
export interface StoredGroupsDeps extends Omit<SpillMapDeps<StoredGroup>, "decode" | "encode"> {
  /** Overrides the memory for resident groups, in bytes. Default: the free part of the pool. */
  readonly cacheBytes?: number | undefined;
}

/**
 * Holds the groups, and charges them to their owners. `OffsetTable` owns it. Methods throw as those
 * of `SpillMap`.
 */
export class StoredGroups {
  readonly #groups: SpillMap<StoredGroup>;
  readonly #quotas: StateShares;
  readonly #cacheBytes: number | undefined;
  /** The partitions with records, by name and by number. A name has one for each topic epoch. */
  readonly #named: Map<string, NumberedPartition[]> = new Map();
  readonly #numbered: Map<number, NumberedPartition> = new Map();
  readonly #withMembers: Set<string> = new Set();
  readonly #recent = new BoundedMap<string, null>(RECENT_GROUPS_MAX);
  #nextNumber = 0;
  /** The memory of the resident groups that aren't pinned. */
  #cachedBytes = 0;
  /**
   * The timestamp of the last applied commit. It replaces the real clock in deciding which groups
   * are idle, and move from memory to the temporary file. So while the node reads the offsets topic
   * from its start, old groups leave memory at once.
   */
  #nowMs = 0;
  /** The last group that was accessed, which is resident, and the last one that was written. */
  #accessed: StoredGroup | null = null;
  #written: StoredGroup | null = null;

  constructor(quotas: StateShares, deps: StoredGroupsDeps) {
    this.#quotas = quotas;
    this.#cacheBytes = deps.cacheBytes;
    this.#groups = new SpillMap<StoredGroup>({
      ...deps,
      encode: (writer, group) => group.encode(writer),
      decode: (reader, id) => StoredGroup.decode(reader, { id, numbered: this.#numbered }),
    });
  }

  get size(): number {
    return this.#groups.size;
  }

  /** The groups whose persisted state has members. */
  get withMembers(): ReadonlySet<string> {
    return this.#withMembers;
  }

  /**
   * The groups that monitoring covers: those with members, then those with a recent record, newest
   * first.
   */
  get active(): Set<string> {
    return new Set([...this.#withMembers, ...[...this.#recent.keys()].reverse()]);
  }

  /** Returns a group, and makes it resident. Don't keep it across an `await`. */
  get(groupId: string): StoredGroup | undefined {
    const resident = this.#groups.resident.get(groupId);
    if (resident === this.#accessed) return resident;
    const group = this.#groups.take(groupId);
    if (group === undefined) return undefined;
    if (resident === undefined) this.#cachedBytes += cachedBytesOf(group);
    group.decodeRecords();
    return this.#addResident(group);
  }

  /** Like {@link get}, for reports. A spilled group stays spilled. */
  peek(groupId: string): StoredGroup | undefined {
    return this.#groups.get(groupId);
  }

  /** Yields all groups, without making them resident. */
  values(): Generator<StoredGroup, void, undefined> {
    return this.#groups.values();
  }

  /** Returns a group's record for a partition. */
  offsetIn(group: StoredGroup | undefined, partition: PartitionIdentity): StoredOffset | undefined {
    const numbered = this.#find(partition);
    return numbered && group?.records.get(numbered);
  }

  /**
   * Returns the record that applies to a partition: its own, or else that of the newest copy that
   * it has replaced.
   */
  currentOffsetIn(
    group: StoredGroup | undefined,
    partition: PartitionInfo,
  ): StoredOffset | undefined {
    const own = this.offsetIn(group, partition);
    if (own !== undefined || partition.topic.firstTopicEpoch === undefined) return own;
    return this.earlierOffsetsIn(group, partition)
      .find((stored) => hasTopicEpoch(partition, stored.partition.topicEpoch));
  }

  /** Returns a group's records for the earlier topic epochs of a partition, newest first. */
  earlierOffsetsIn(
    group: StoredGroup | undefined,
    { name, topicEpoch }: PartitionIdentity,
  ): StoredOffset[] {
    return (this.#named.get(name) ?? [])
      .filter((each) => each.topicEpoch < topicEpoch)
      .sort((a, b) => b.topicEpoch - a.topicEpoch)
      .flatMap((each) => group?.records.get(each) ?? []);
  }

  /** Applies the record at the log offset `at`. */
  apply(
    commit: OffsetCommit & { owner: string },
    { at, timestampMs }: { at: number; timestampMs: number },
  ): void {
    const { commitMetadata, offset, owner, storedAt = at } = commit;
    this.#nowMs = commitMetadata?.committedMs ?? this.#nowMs;
    const group = this.get(commit.groupId) ?? this.#addResident(new StoredGroup(commit.groupId));
    const { id: groupId, records } = group;
    const partition = this.#find(commit.partition) ?? this.#addPartition(commit.partition);
    const before = { owner: group.owner, charge: this.#chargeOf(group) };
    this.#cachedBytes -= cachedBytesOf(group);
    group.diskBytes += diskBytesOf(commit) - diskBytesOf(records.get(partition));
    const writtenMs = commitMetadata === null ? Math.max(0, Math.round(timestampMs)) : 0;
    if (offset === null) records.delete(partition);
    else {
      records.set(partition, {
        partition,
        groupId,
        offset,
        commitMetadata,
        storedAt,
        writtenMs,
      });
    }
    partition.groupCount += records.size - group.count;
    group.count = records.size;
    this.#cachedBytes += cachedBytesOf(group);
    if (owner !== "") group.owner = owner;
    const charge = this.#chargeOf(group);
    if (charge !== before.charge || group.owner !== before.owner) {
      this.#quotas.addStored(group.owner, charge);
      this.#quotas.addStored(before.owner, -before.charge);
    }

    if (partition.groupCount === 0) this.#removePartition(partition);
    if (isGroupState(partition)) {
      if (offset !== null && hasMembers(commitMetadata?.metadata)) this.#withMembers.add(groupId);
      else this.#withMembers.delete(groupId);
    } else if (offset !== null && group !== this.#written) {
      this.#written = group;
      this.#recent.renew(groupId, null);
    }
    if (group.count > 0) return;
    this.#groups.take(groupId);
    this.#recent.delete(groupId);
  }

  /** Returns the bytes by which these commits of one group would raise its charge. */
  growthBy(commits: readonly OffsetCommit[]): number {
    const group = commits[0] && this.get(commits[0].groupId);
    const size = { count: group?.count ?? 0, diskBytes: group?.diskBytes ?? 0 };
    const before = this.#chargeOf(size);
    for (const commit of commits) {
      const stored = this.offsetIn(group, commit.partition);
      // Savings don't count, because a request may repeat a partition.
      size.count += Number(commit.offset !== null && stored === undefined);
      size.diskBytes += Math.max(0, diskBytesOf(commit) - diskBytesOf(stored));
    }
    return this.#chargeOf(size) - before;
  }

  close(): void {
    this.#groups.close();
  }

  #chargeOf(size: GroupSize): number {
    // A group normally counts only a fraction of its size toward the quota, because it can move to
    // disk. Above `SPILLED_BYTES_MAX` it can't, so its full memory must count. Begin that at half
    // of the limit. Otherwise concurrent small commits could each pass the quota check, and
    // together push many groups over the limit.
    return size.diskBytes > SPILLED_BYTES_MAX / 2
      ? residentBytesOf(size)
      : storedCharge(size.diskBytes, this.#quotas.max);
  }

  /** Makes the group the most recently used one. Spills others first, as far as necessary. */
  #addResident(group: StoredGroup): StoredGroup {
    const { max, total } = this.#quotas;
    const groups = this.#groups;
    const bytesMax = this.#cacheBytes ?? Math.max(CACHE_FRACTION_MIN * max, max - total);
    let idleCount = 0;
    for (const oldest of groups.resident.values()) {
      if (isPinned(oldest)) continue;
      // Spill at most two idle groups per call, so that no request pauses for long.
      const isIdle = Math.abs(this.#nowMs - oldest.accessedMs) > IDLE_MS && idleCount++ < 2;
      if (!isIdle && this.#cachedBytes <= bytesMax) break;
      groups.addSpilled(oldest.id, groups.take(oldest.id)!);
      this.#cachedBytes -= cachedBytesOf(oldest);
    }
    group.accessedMs = this.#nowMs;
    groups.add(group.id, group);
    this.#accessed = group;
    return group;
  }

  #find({ name, topicEpoch }: PartitionIdentity): NumberedPartition | undefined {
    return this.#named.get(name)?.find((each) => each.topicEpoch === topicEpoch);
  }

  #addPartition({ name, topicEpoch }: PartitionIdentity): NumberedPartition {
    do this.#nextNumber = wrapU32(this.#nextNumber + 1); while (
      this.#numbered.has(this.#nextNumber)
    );
    const partition = { name, topicEpoch, number: this.#nextNumber, groupCount: 0 };
    this.#named.getOrInsert(name, []).push(partition);
    this.#numbered.set(partition.number, partition);
    return partition;
  }

  #removePartition(partition: NumberedPartition): void {
    const sameName = this.#named.get(partition.name)!;
    sameName.splice(sameName.indexOf(partition), 1);
    if (sameName.length === 0) this.#named.delete(partition.name);
    this.#numbered.delete(partition.number);
  }
}

function cachedBytesOf(size: GroupSize): number {
  return isPinned(size) ? 0 : residentBytesOf(size);
}

/** Avoids parsing the large states, which have members. */
function hasMembers(state: string | undefined): boolean {
  return state !== undefined &&
    (!state.includes('"members":[]') || JSON.parse(state).members.length > 0);
}
