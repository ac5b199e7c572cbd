/**
 * The ownership of partitions in a consumer protocol group (KIP-848). A partition has at most one
 * owner, and moves to the member whose target has it only after its owner has revoked it.
 *
 * @module
 */

import { parsePartitionId, type PartitionId, partitionId } from "./assignor.ts";
import type { Member } from "./consumer_member.ts";

/** Dependencies of a {@link Reconciler}. */
export interface ReconcilerDeps {
  readonly groupEpoch: () => number;
  /** Called when a partition gets or loses its owner, which the group must persist. */
  readonly onChange: () => void;
}

/** Owns the `partitions` of each member, and moves them toward its `target`. The group calls it. */
export class Reconciler {
  readonly #deps: ReconcilerDeps;
  readonly #owners: Map<PartitionId, Member> = new Map();
  /** The group epoch that the previous coordinator had persisted, or 0. */
  #restoredEpoch = 0;

  constructor(deps: ReconcilerDeps) {
    this.#deps = deps;
  }

  /** Takes over the owners that the previous coordinator had persisted in the current epoch. */
  restore(members: Iterable<Member>): void {
    this.#restoredEpoch = this.#epoch;
    for (const member of members) {
      for (const partition of member.partitions.keys()) this.#owners.set(partition, member);
    }
  }

  /**
   * Moves a member toward its target assignment. `owned` is the heartbeat's list of partitions, or
   * `null` if it has none. Returns whether the member must still revoke partitions.
   *
   * ⛔ A revocation is never withdrawn, even if the partition returns to the member's target. The
   * member receives it anew after it has confirmed the revocation. Otherwise:
   *
   * 1. The member owns A and B, and is told to keep only A. It is slow to revoke B.
   * 2. B returns to its target. The member is told to keep A and B, and queues that assignment.
   * 3. Another member joins, and is to receive B.
   * 4. The member confirms the revocation of step 1, so B goes to the other member.
   * 5. The member applies the assignment of step 2. Both members consume B, and both may commit.
   */
  reconcile(member: Member, owned: ReadonlySet<PartitionId> | null): { isRevoking: boolean } {
    const toRevoke = [...member.partitions.keys()]
      .filter((each) => !member.target.has(each) || this.#mayBeRevoking(member, each));
    if (toRevoke.some((partition) => owned === null || owned.has(partition))) {
      if (member.state !== "unrevokedPartitions") member.listedCountMin = member.partitions.size;
      member.state = "unrevokedPartitions";
      member.pendingRevocation = new Set(toRevoke);
      // The member has completed one revocation, and gets the whole timeout for the next.
      if (owned !== null && owned.size < member.listedCountMin) {
        member.listedCountMin = owned.size;
        member.revokeByMs = Infinity;
      }
      return { isRevoking: true };
    }
    for (const partition of toRevoke) this.#releasePartition(member, partition);
    member.state = "stable";
    member.pendingRevocation = new Set();
    member.revokeByMs = Infinity;
    member.epoch = this.#epoch;
    for (const partition of member.target) {
      const owner = this.#owners.get(partition);
      if (owner === undefined) this.#assignPartition(member, partition);
      else if (owner !== member) member.state = "unreleasedPartitions";
    }
    return { isRevoking: false };
  }

  /**
   * Whether this coordinator or a previous one may have told the member to revoke the partition.
   *
   * Pending revocations are not persisted, but the group epoch is, and a revoking member is behind
   * it. So a member that was behind at a failover must revoke all its partitions. Classic members
   * and those that use HTTP needn't, because their lists include all that they may still consume.
   */
  #mayBeRevoking(member: Member, partition: PartitionId): boolean {
    if (member.pendingRevocation.has(partition)) return true;
    return member.epoch < this.#restoredEpoch && member.classic === null && !member.isHttp;
  }

  /** Whether a classic member would receive partitions if it rejoined. */
  canAdvance(member: Member): boolean {
    // An eager member stops consuming whenever it rejoins, so it waits until all its new partitions
    // are free.
    const isFree = (partition: PartitionId) => (this.#owners.get(partition) ?? member) === member;
    return member.state === "unreleasedPartitions" &&
      member.target.values().every(isFree);
  }

  /** Completes the revocations of a static member that has left temporarily. */
  suspend(member: Member): void {
    // It has stopped consuming, so the next owners needn't wait for its return.
    for (const partition of member.partitions.keys()) {
      if (!member.target.has(partition)) this.#releasePartition(member, partition);
    }
    member.state = "stable";
    member.pendingRevocation = new Set();
  }

  /** Gives the partitions of a static member to its new instance. */
  transfer(old: Member, member: Member): void {
    for (const partition of old.partitions.keys()) this.#assignPartition(member, partition);
  }

  releaseAll(member: Member): void {
    for (const partition of [...member.partitions.keys()]) {
      this.#releasePartition(member, partition);
    }
  }

  /**
   * ⛔ Keeps a re-created topic's partitions from being consumed by two members. A classic member
   * knows topics only by name. If it owned partition 2 of a deleted topic, it goes on to read
   * partition 2 of the new topic with that name, which has another id and no owner.
   *
   * The coordinator no longer knows the deleted topic's name. It therefore makes the member the
   * owner of partition 2 in each of its subscribed topics in which that partition has no owner,
   * until the member rejoins.
   */
  holdRecreatedPartitions(member: Member): void {
    const topicIds = new Set(member.topics.map(({ id }) => id));
    const stale = member.partitions.keys().map(parsePartitionId).filter(({ topicId }) =>
      !topicIds.has(topicId)
    );
    const indexes = new Set(stale.map(({ index }) => index));
    if (indexes.size === 0) return;
    for (const topic of member.topics) {
      for (let index = 0; index < topic.partitions; index++) {
        if (!indexes.has(index)) continue;
        const partition = partitionId(topic.id, index);
        if (!this.#owners.has(partition)) this.#assignPartition(member, partition);
      }
    }
  }

  isStable({ epoch, state }: Member): boolean {
    return epoch === this.#epoch && state === "stable";
  }

  isReconciled(member: Member): boolean {
    return this.isStable(member) && member.partitions.size === member.target.size;
  }

  #assignPartition(member: Member, partition: PartitionId): void {
    member.partitions.set(partition, this.#epoch);
    this.#owners.set(partition, member);
    this.#deps.onChange();
  }

  #releasePartition(member: Member, partition: PartitionId): void {
    member.partitions.delete(partition);
    if (this.#owners.get(partition) === member) this.#owners.delete(partition);
    this.#deps.onChange();
  }

  get #epoch(): number {
    return this.#deps.groupEpoch();
  }
}
