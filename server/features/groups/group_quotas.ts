/**
 * Memory quotas for groups and committed offsets. `--memory` reserves a budget for groups, and each
 * user that owns groups gets a fair share of that budget. When it is full, new groups are rejected
 * and existing groups continue.
 *
 * The offset table, the node's copy of the offsets topic, counts the memory of committed records.
 * This module adds the groups in the coordinator's memory and the writes in flight.
 *
 * ⛔ Committed offsets of the last week are never deleted to make room (rule Y4 in
 * docs/internals/memory.md).
 *
 * @module
 */

import { type Clock, type Logger, LogLimiter } from "../../../world/mod.ts";
import { counter, defineMetrics, type Metrics } from "../../metrics/mod.ts";
import type { MemoryPurpose, StateShares } from "../../quotas/mod.ts";
import type { CommittedOffsets, OffsetCommit } from "./offsets/mod.ts";
import { ANONYMOUS, type MetadataState } from "../../metadata/mod.ts";
import type { HeldRequest } from "./classic_group.ts";
import type { SavedConsumers } from "./consumer_group.ts";
import { GroupError } from "./group_error.ts";
import { isUserName } from "../../common/mod.ts";

/**
 * Coordinator memory per group, excluding member metadata, in bytes. Measured as the growth of the
 * process, including garbage.
 */
export const GROUP_BYTES = 9000;
/** Coordinator memory per assigned partition of a consumer protocol group, in bytes. */
const PARTITION_BYTES = 100;
/**
 * A waiting request up to this many bytes is not charged. The connection limit bounds their total.
 */
const UNCHARGED_BYTES_MAX = 4096;
/** Rate limit for log lines about rejections: one per user and minute. */
const LOG_LIMIT = { intervalMs: 60_000, keysMax: 10 };

const REMEDY =
  "unused groups with walrus cli groups delete --pattern, lower offsets.retention.minutes, raise the user's --group-bytes quota, or increase --memory";
/** The name of each limit in error messages. */
const LIMIT_NAMES: Readonly<Record<MemoryPurpose, string>> = {
  create: "new groups",
  extend: "groups and committed offsets",
  activate: "group members",
};

/**
 * The memory that is charged for a loaded group, in addition to {@link GROUP_BYTES} and the offset
 * table.
 */
export interface GroupCharge {
  /** The user whose memory quota the group is charged to. */
  owner: string;
  memberBytes: number;
  /**
   * Memory for the assignment of a consumer protocol group, which the coordinator computes itself.
   */
  assignmentBytes?: number;
  /**
   * Whether the group was stored when it was loaded. It then uses active memory, which is never all
   * taken.
   */
  readonly wasStored: boolean;
}

/** Dependencies of {@link GroupQuotas}. */
export interface GroupQuotasDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly committedOffsets: Pick<CommittedOffsets, "table">;
  readonly metadata: { readonly state: Pick<MetadataState, "users"> };
  /** Returns the owner of a group that the coordinator has loaded. */
  readonly liveOwnerOf: (name: string) => string | undefined;
}

/**
 * Charges group memory to its owners, and reports rejections. The group coordinator owns and calls
 * it.
 */
export class GroupQuotas {
  readonly #deps: GroupQuotasDeps;
  readonly #shares: StateShares;
  readonly #logLimiter = new LogLimiter(LOG_LIMIT);
  #rejections = 0;

  constructor(deps: GroupQuotasDeps) {
    this.#deps = deps;
    this.#shares = deps.committedOffsets.table.quotas;
  }

  get metrics(): Metrics {
    return [
      defineMetrics({
        walrus_group_limit_rejections_total: counter(
          "Joins, assignments and offset commits that were rejected because of a memory or size limit for groups.",
          () => this.#rejections,
        ),
      }),
      {
        limit: "group_bytes",
        what: "memory for groups and committed offsets",
        advice: `At the limit, new groups are rejected. Delete ${REMEDY}`,
        severity: "warning",
        max: this.#shares.max,
        use: () => this.#shares.nearestLimit((owner) => this.#capacityTo("create", owner)),
      },
    ];
  }

  /**
   * Returns the user that a group is charged to: its creator, or `caller` for a new group. A group
   * that belongs to a removed user or to `anonymous` passes to the next user that accesses it.
   */
  ownerOf(name: string, caller: string): string {
    const { committedOffsets, liveOwnerOf } = this.#deps;
    const owner = liveOwnerOf(name) ?? committedOffsets.table.groups.get(name)?.owner ?? "";
    const isUnowned = owner === "" || owner === ANONYMOUS || this.#isRemoved(owner);
    return isUnowned && caller !== "" ? caller : owner;
  }

  /**
   * Whether the owner is a user that no longer exists. An external identity has ACLs without being
   * a user.
   */
  #isRemoved(owner: string): boolean {
    const { users } = this.#deps.metadata.state;
    return isUserName(owner) && !users.byName.has(owner) && !users.acls.has(owner);
  }

  /** Returns how much of its quota for new groups the owner has used, from 0 to 1 or more. */
  usedFraction(owner: string): number {
    const { max, total } = this.#shares;
    const used = this.#shares.usedBy(owner);
    return owner === ""
      ? total / max
      : used / Math.max(1, used + this.#capacityTo("create", owner));
  }

  #capacityTo(purpose: MemoryPurpose, owner: string): number {
    // A call without a principal, such as an internal one, has no quota.
    if (owner === "") return Infinity;
    const quota = this.#deps.metadata.state.users.quotaOf(owner).groupBytes;
    return this.#shares.capacityTo(purpose, owner, quota);
  }

  #requireCapacity(purpose: MemoryPurpose, owner: string, bytes: number): void {
    if (bytes <= 0 || this.#capacityTo(purpose, owner) >= bytes) return;
    const shares = this.#shares;
    const mib = (count: number) => `${(count / 1024 / 1024).toFixed(1)} MiB`;
    throw new GroupError(
      "full",
      `user ${owner} has reached its memory limit for ${LIMIT_NAMES[purpose]} ` +
        `(group_bytes: ${mib(shares.usedBy(owner))} used; all users: ${mib(shares.total)} ` +
        `of ${mib(shares.max)}): delete ${REMEDY}`,
    );
  }

  #purposeOf(groupId: string): MemoryPurpose {
    const { committedOffsets: { table }, liveOwnerOf } = this.#deps;
    return table.groups.get(groupId) !== undefined || liveOwnerOf(groupId) !== undefined
      ? "extend"
      : "create";
  }

  /**
   * Checks that a group may be loaded. A share group that has a queue isn't new.
   * @throws {GroupError}
   */
  admit(groupId: string, { hasQueue, owner }: { hasQueue: boolean; owner: string }): void {
    const isStored = this.#purposeOf(groupId) === "extend";
    this.#requireCapacity(
      isStored ? "activate" : hasQueue ? "extend" : "create",
      owner,
      GROUP_BYTES,
    );
  }

  /** Charges a loaded group to its owner, regardless of the limits. */
  charge(group: GroupCharge): void {
    this.#add(group, 1);
  }

  /** Reverts {@link charge}. */
  release(group: GroupCharge): void {
    this.#add(group, -1);
  }

  #add({ assignmentBytes = 0, memberBytes, owner, wasStored }: GroupCharge, sign: 1 | -1): void {
    if (wasStored) this.#shares.addActive(owner, sign * GROUP_BYTES);
    else this.#shares.add(owner, sign * GROUP_BYTES);
    this.#shares.addActive(owner, sign * (memberBytes + assignmentBytes));
  }

  /** Transfers a loaded group to another owner's share. */
  transfer(group: GroupCharge, owner: string): void {
    this.release(group);
    group.owner = owner;
    this.charge(group);
  }

  /** Updates the memory charged for the group's members. @throws {GroupError} */
  resize(group: GroupCharge, memberBytes: number): void {
    this.#requireCapacity("activate", group.owner, memberBytes - group.memberBytes);
    this.#shares.addActive(group.owner, memberBytes - group.memberBytes);
    group.memberBytes = memberBytes;
  }

  /**
   * Charges an assignment regardless of the limits. Otherwise small joins could allocate unlimited
   * memory.
   */
  onAssigned(group: GroupCharge, { members }: SavedConsumers): void {
    this.release(group);
    group.assignmentBytes = PARTITION_BYTES *
      members.reduce((sum, { partitions }) => sum + partitions.length, 0);
    this.charge(group);
  }

  /**
   * Runs `handle` for a JoinGroup or SyncGroup request that may wait for other members. Until it
   * settles, the request's memory counts toward the quota of the user who owns the group, instead
   * of the node's shared memory for requests. Otherwise waiting requests could use up the shared
   * memory, and the node couldn't read the requests that they wait for (rule Y6 in
   * docs/internals/memory.md).
   *
   * @throws {GroupError}
   */
  async withRequestMemory<T>(
    owner: string,
    held: HeldRequest | undefined,
    handle: () => Promise<T>,
  ): Promise<T> {
    if (held === undefined) return await handle();
    const bytes = held.bytes > UNCHARGED_BYTES_MAX ? held.bytes : 0;
    this.#requireCapacity("activate", owner, bytes);
    this.#shares.addActive(owner, bytes);
    try {
      const response = handle();
      held.onCharged();
      return await response;
    } finally {
      this.#shares.addActive(owner, -bytes);
    }
  }

  /** Charges the commits of one group to the owner while `write` runs. @throws {GroupError} */
  async write(
    owner: string,
    commits: readonly OffsetCommit[],
    write: () => Promise<void>,
  ): Promise<void> {
    const bytes = this.#deps.committedOffsets.table.groups.growthBy(commits);
    if (bytes > 0) this.#requireCapacity(this.#purposeOf(commits[0]!.groupId), owner, bytes);
    this.#shares.add(owner, bytes);
    try {
      await write();
    } finally {
      this.#shares.add(owner, -bytes);
    }
  }

  /**
   * Counts and logs a request that a limit has rejected, because most Kafka responses carry only an
   * error code.
   */
  onFailed(error: unknown, { caller, groupId }: { caller: string; groupId: string }): void {
    if (!(error instanceof GroupError && ["full", "tooLarge"].includes(error.problem))) return;
    const { clock, logger } = this.#deps;
    const user = this.ownerOf(groupId, caller);
    this.#rejections++;
    if (!this.#logLimiter.admit(clock.nowMs(), user)) return;
    const fields = { user, group: groupId, reason: error.message };
    logger.log("warn", "rejected a group request at a limit", fields);
  }
}
