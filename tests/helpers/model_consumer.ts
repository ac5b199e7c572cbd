/**
 * A model of Kafka's consumer, for tests of the group coordinator. It subscribes to topic `t` in
 * group `g`.
 *
 * @module
 */

import {
  assignedPartitions,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
  GroupError,
  JOIN_EPOCH,
  type Joined,
  LEAVE_EPOCH,
  type MemberOfGeneration,
  parsePartitionId,
  partitionId,
  STATIC_LEAVE_EPOCH,
} from "../../server/features/groups/mod.ts";
import { NotLeaderError } from "../../server/common/mod.ts";
import type { Pair } from "./coordinator_pair.ts";

/** Session and rebalance timeout, in milliseconds. */
export const TIMEOUT_MS = 40_000;

/** `eager` and `cooperative` use the classic protocol. */
export type ConsumerKind = "eager" | "cooperative" | "consumer";

/** One consumer. The test decides when it takes its next step. */
export class ModelConsumer {
  /** The partitions that the application is processing. */
  owned: number[] = [];
  readonly kind: ConsumerKind;
  readonly #pair: Pair;
  readonly #client: { clientId: string; clientHost: string; instanceId: string | null };
  #memberId = "";
  #generation = JOIN_EPOCH;
  /** The last assignment. A partition that it lacks stays in {@link owned} until the next step. */
  #assigned: number[] = [];
  #next: "join" | Joined | "heartbeat" = "join";

  constructor(
    pair: Pair,
    { isStatic = false, kind, name }: { isStatic?: boolean; kind: ConsumerKind; name: string },
  ) {
    this.#pair = pair;
    this.kind = kind;
    this.#client = { clientId: name, clientHost: "h", instanceId: isStatic ? name : null };
    if (kind === "consumer") this.#memberId = `${name}-${pair.clock.nowMs()}`;
  }

  get identity(): MemberOfGeneration {
    return {
      memberId: this.#memberId,
      instanceId: this.#client.instanceId,
      generation: this.#generation,
    };
  }

  /** Sends the next request. @throws {GroupError} if a real client would end with this error. */
  async step(): Promise<void> {
    this.owned = this.#assigned;
    try {
      if (this.kind === "consumer") await this.#heartbeat(this.#generation);
      else if (this.#next === "join") await this.#join();
      else if (this.#next === "heartbeat") {
        await this.#pair.coordinator.heartbeat("g", this.identity);
      } else await this.#sync(this.#next);
    } catch (error) {
      this.#handleError(error);
    }
  }

  /** Stops consuming, and leaves the group. A static classic member sends nothing. */
  async close(): Promise<void> {
    this.owned = [];
    const isStatic = this.#client.instanceId !== null;
    try {
      if (this.kind === "consumer") {
        await this.#heartbeat(isStatic ? STATIC_LEAVE_EPOCH : LEAVE_EPOCH);
      } else if (!isStatic) await this.#pair.coordinator.leave("g", [this.identity]);
    } catch (error) {
      if (error instanceof NotLeaderError) return await this.close();
      if (!(error instanceof GroupError)) throw error;
    }
  }

  #handleError(error: unknown): void {
    if (error instanceof NotLeaderError) return;
    if (!(error instanceof GroupError)) throw error;
    this.#next = "join";
    if (error.problem === "rebalancing") return;
    const problems = ["memberIdRequired", "unknownMember", "illegalGeneration", "fencedEpoch"];
    if (!problems.includes(error.problem)) throw error;
    this.owned = [];
    this.#assigned = [];
    this.#generation = JOIN_EPOCH;
    if (this.kind !== "consumer" && error.problem !== "illegalGeneration") {
      this.#memberId = error.memberId;
    }
  }

  async #heartbeat(epoch: number): Promise<void> {
    const response = await this.#pair.coordinator.consumerHeartbeat("g", {
      ...this.#client,
      memberId: this.#memberId,
      epoch,
      rebalanceTimeoutMs: TIMEOUT_MS,
      topics: ["t"],
      pattern: null,
      assignor: null,
      owned: this.owned.map((index) => partitionId(this.#pair.topicId, index)),
    });
    this.#generation = response.epoch;
    if (response.partitions !== null) {
      this.#assign(response.partitions.map((id) => parsePartitionId(id).index));
    }
  }

  async #join(): Promise<void> {
    if (this.kind === "eager") {
      this.owned = [];
      this.#assigned = [];
    }
    const metadata = encodeSubscription({ topics: ["t"], owned: [["t", this.owned]] });
    const joined = await this.#pair.coordinator.join("g", {
      ...this.#client,
      memberId: this.#memberId,
      sessionTimeoutMs: TIMEOUT_MS,
      rebalanceTimeoutMs: TIMEOUT_MS,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata }],
      supportsMemberIdRequired: true,
      canSkipAssignment: true,
    });
    this.#memberId = joined.memberId;
    this.#generation = joined.generation;
    this.#next = joined;
  }

  async #sync(joined: Joined): Promise<void> {
    this.#next = "join";
    const assignments = this.#assignAsLeader(joined);
    const synced = await this.#pair.coordinator.sync("g", {
      ...joined,
      ...this.identity,
      assignments,
    });
    this.#assign(assignedPartitions(synced.assignment).flatMap(([, indexes]) => indexes));
    if (this.owned.length === this.#assigned.length) this.#next = "heartbeat";
  }

  /** Assigns round-robin, but withholds a partition until its owner has revoked it (KIP-429). */
  #assignAsLeader({ members }: Joined) {
    const all = [...this.#pair.metadata.state.topics.get("t")!.partitions.keys()];
    const claims = members.map(({ metadata }) =>
      decodeSubscription(metadata)!.owned.flatMap(([, indexes]) => indexes)
    );
    return members.map(({ memberId }, i) => {
      const isFree = (index: number) => !claims.toSpliced(i, 1).flat().includes(index);
      const indexes = all.filter((index) => index % members.length === i && isFree(index));
      return { memberId, assignment: encodeAssignment([["t", indexes]]) };
    });
  }

  #assign(partitions: number[]): void {
    this.#assigned = partitions;
    this.owned = [...new Set([...this.owned, ...partitions])];
  }
}
