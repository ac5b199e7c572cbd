/**
 * A simulated member that uses the classic group protocol, with eager rebalancing.
 *
 * @module
 */

import {
  assignedPartitions,
  encodeAssignment,
  encodeSubscription,
} from "../../server/features/groups/mod.ts";
import { ERROR_CODES } from "../../server/protocols/kafka/codec/mod.ts";
import {
  earliestExpiryMs,
  GROUP,
  GroupMember,
  type Identity,
  isCoordinatorLost,
  type MemberClient,
  mustSucceed,
} from "./group_member.ts";

/** The minimum session timeout that a node accepts. */
const SESSION_MS = 6000;
const REBALANCE_MS = 1000;

/**
 * A member that sends its heartbeats between two batches, and gives up all partitions to rejoin.
 */
export class ClassicMember extends GroupMember {
  #id = "";
  #generation = -1;
  #isJoined = false;
  /** The send time of the last successful heartbeat. */
  #heartbeatMs = -Infinity;
  /**
   * The member's identity at its last assignment. A join may fail after the id or the generation
   * has changed.
   */
  #former: Identity = { memberId: "", generationId: -1 };

  override get settledPartitions(): Iterable<number> {
    return this.#isJoined ? this.positions.keys() : [];
  }

  protected override get identity(): Identity {
    return { memberId: this.#id, generationId: this.#generation };
  }

  protected override async poll(): Promise<void> {
    const { clock, random } = this.deps;
    if (!this.#isJoined) await this.#join();
    this.#isJoined = true;
    if (this.positions.size > 0 && !random.chance(0.2)) return;
    const coordinator = await this.coordinator();
    const sentMs = clock.nowMs();
    mustSucceed(await coordinator.ask("Heartbeat", 3, { groupId: GROUP, ...this.identity }));
    this.#heartbeatMs = sentMs;
  }

  protected override onError(code: number | null): void {
    if (code === ERROR_CODES.UNKNOWN_MEMBER_ID) this.#id = "";
    if (!isCoordinatorLost(code)) this.#isJoined = false;
    this.#heartbeatMs = -Infinity;
  }

  protected override async consume(partition: number): Promise<void> {
    await this.processAndCommit(partition);
    // A deposed coordinator may have accepted the heartbeat, but it can't accept a commit.
    if (this.#heartbeatMs > -Infinity) this.#own([...this.positions.keys()], this.#heartbeatMs);
  }

  protected override sendLeave(coordinator: MemberClient): Promise<{ errorCode: number }> {
    return coordinator.ask("LeaveGroup", 3, { groupId: GROUP, members: [{ memberId: this.#id }] });
  }

  /** `stableMs` is a time at which the coordinator was not yet waiting for the member to rejoin. */
  #own(partitions: readonly number[], stableMs: number): void {
    const ownership = { partitions, untilMs: earliestExpiryMs(stableMs, REBALANCE_MS) };
    this.group.history.owns(this.name, ownership, this.deps.clock.nowMs());
  }

  async #join(): Promise<void> {
    const { clock, onResponse, random, topic } = this.deps;
    const startMs = clock.nowMs();
    this.#own([], startMs);
    const coordinator = await this.coordinator();
    const request = {
      groupId: GROUP,
      protocolType: "consumer",
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocols: [{ name: "any", metadata: encodeSubscription({ topics: [topic], owned: [] }) }],
    };
    let joined = await coordinator.ask("JoinGroup", 5, { ...request, memberId: this.#id });
    if (joined.errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) {
      this.#id = joined.memberId;
      joined = await coordinator.ask("JoinGroup", 5, { ...request, memberId: this.#id });
    }
    onResponse(this.name, `join → ${joined.errorCode} generation ${joined.generationId}`);
    mustSucceed(joined);
    this.#id = joined.memberId;
    this.#generation = joined.generationId;
    // Randomize the assignment, so that two assignments for one generation would differ.
    const shift = random.below(this.deps.partitions * this.deps.members);
    const partitions = Array.from({ length: this.deps.partitions }, (_, i) => i);
    const synced = await coordinator.ask("SyncGroup", 3, {
      groupId: GROUP,
      ...this.identity,
      assignments: joined.members.map(({ memberId }, i) => ({
        memberId,
        assignment: encodeAssignment([[
          topic,
          partitions.filter((partition) => (partition + shift) % joined.members.length === i),
        ]]),
      })),
    });
    const assigned = assignedPartitions(synced.assignment).flatMap(([, indexes]) => indexes);
    onResponse(this.name, `sync → ${synced.errorCode} ${assigned.join()}`);
    mustSucceed(synced);
    this.group.history.assigned(this.#generation, this.#id, assigned);
    this.#own(assigned, startMs);
    await this.commitLate(this.#former, this.positions);
    this.positions = new Map();
    this.#former = this.identity;
    for (const partition of assigned) {
      const since = this.#generation;
      this.positions.set(partition, { next: await this.startOffsetOf(partition), since });
    }
  }
}
