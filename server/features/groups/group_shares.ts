/**
 * Memory quotas for groups and committed offsets. `--memory` reserves a budget for groups, and each user that owns
 * groups gets a fair share of that budget. When a user has used up its share, its least recently used empty groups are
 * evicted with their offsets. Requests are rejected only if there is nothing to evict.
 *
 * The offset table accounts for committed data. This module adds the groups in the coordinator's memory and the
 * writes in flight.
 *
 * Rule Y4 is defined in docs/internals/memory.md.
 *
 * @module
 */

import { type Clock, type Logger, LogLimiter } from "../../../world/mod.ts";
import {
  bytesOf,
  type CommittedOffsets,
  GROUP_STATE,
  type OffsetCommit,
  type OffsetTable,
  type StoredOffset,
} from "./offsets/mod.ts";
import { ANONYMOUS, type MetadataState } from "../../metadata/mod.ts";
import type { HeldRequest } from "./classic_group.ts";
import { GroupError } from "./group_error.ts";

/**
 * Coordinator memory per group, excluding member metadata, in bytes. Measured as the growth of the process, including
 * garbage.
 */
export const GROUP_BYTES = 9000;
/** Request buffers up to this many bytes are not charged, so that an exhausted quota doesn't block rebalances. */
const UNCHARGED_BYTES_MAX = 64 * 1024;
/** Minimum fraction of an owner's usage to evict at once, because finding the oldest groups is expensive. */
const EVICTED_FRACTION = 1 / 8;
/** After an eviction finds nothing, the owner's requests are rejected without a new scan for this many milliseconds. */
const BACKOFF_MS = 1000;
/** Maximum number of attempts per request. Concurrent requests may use up the memory that an eviction freed. */
const ATTEMPTS_MAX = 10;
/** Estimated CPU time of a retry, in milliseconds. */
const RETRY_COST_MS = 0.25;
/** Minimum interval between log lines about evictions, in milliseconds. */
const LOG_INTERVAL_MS = 60_000;

/** The committed offsets and group states to delete, by group id. */
export type OffsetsToDelete = ReadonlyMap<string, readonly StoredOffset[]>;

/**
 * Finds the offsets to delete. `predicate` receives the group id and the time of its last use by a Kafka client, or
 * `null` for an offset that never expires. ⛔ Offsets committed after this scan survive: see `OffsetAppend.delete()`.
 */
export async function findUnused(
  clock: Clock,
  table: OffsetTable,
  predicate: (name: string, usedMs: number | null) => boolean,
): Promise<OffsetsToDelete> {
  const found = new Map<string, StoredOffset[]>();
  await clock.scheduler.forEach(table.entries(), (stored) => {
    const { groupId, commitMetadata } = stored;
    const savedMs = table.offsetOf(GROUP_STATE, groupId)?.commitMetadata?.committedMs ?? 0;
    const usedMs = commitMetadata && Math.max(commitMetadata.committedMs, savedMs);
    if (predicate(groupId, usedMs)) found.getOrInsert(groupId, []).push(stored);
  });
  return found;
}

/** The group's owner has reached its memory quota. */
export class GroupQuotaError extends GroupError {
  /** @param bytes The additional memory that the request needs. */
  constructor(readonly bytes: number, message: string) {
    super("full", message);
  }
}

/** Dependencies of {@link GroupQuotas}. */
export interface GroupQuotasDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly committedOffsets: Pick<CommittedOffsets, "table">;
  readonly metadata: { readonly state: Pick<MetadataState, "users"> };
  /** Returns the owner of a group that the coordinator has loaded. */
  readonly liveOwnerOf: (name: string) => string | undefined;
  /** Whether the group has members. */
  readonly hasMembers: (name: string) => boolean;
  /** Deletes the groups that are still empty. It calls `isIdle` immediately before it deletes each one. */
  readonly deleteUnused: (
    groups: OffsetsToDelete,
    isIdle: (name: string) => boolean,
  ) => Promise<void>;
}

/** Charges group memory to its owners and evicts inactive groups. The group coordinator owns and calls it. */
export class GroupQuotas {
  readonly #deps: GroupQuotasDeps;
  /** Evictions in progress, by owner. An eviction that freed nothing stays in the map for {@link BACKOFF_MS}. */
  readonly #evictions: Map<string, Promise<boolean>> = new Map();
  readonly #evictionLog = new LogLimiter({ intervalMs: LOG_INTERVAL_MS });

  constructor(deps: GroupQuotasDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the user that a group is charged to: its creator, or `caller` for a new group. A group that belongs to a
   * removed user or to `anonymous` passes to the next user that accesses it.
   */
  ownerOf(name: string, caller: string): string {
    const { committedOffsets, liveOwnerOf } = this.#deps;
    const owner = liveOwnerOf(name) ?? committedOffsets.table.groups.get(name)?.owner ?? "";
    const isUnowned = owner === "" || owner === ANONYMOUS || this.#isRemoved(owner);
    return isUnowned && caller !== "" ? caller : owner;
  }

  /** Whether the owner is a user that no longer exists. Principals that start with `@` are not users. */
  #isRemoved(owner: string): boolean {
    const { users } = this.#deps.metadata.state;
    return owner !== "" && owner !== ANONYMOUS && !owner.startsWith("@") &&
      !users.byName.has(owner);
  }

  #capacityFor(owner: string): number {
    const { committedOffsets, metadata } = this.#deps;
    const quota = metadata.state.users.byName.get(owner)?.quota.groupBytes ?? null;
    return committedOffsets.table.quotas.capacityFor(owner, quota);
  }

  /** Adds `bytes` to the owner's usage. A negative value releases memory. */
  add(owner: string, bytes: number): void {
    this.#deps.committedOffsets.table.quotas.add(owner, bytes);
  }

  /** Transfers a loaded group to another owner's share. */
  transfer(group: { owner: string; readonly bytes: number }, owner: string): void {
    this.add(group.owner, -group.bytes);
    this.add(owner, group.bytes);
    group.owner = owner;
  }

  /** @throws {GroupQuotaError} if the owner's share has no capacity for `bytes` more. */
  requireCapacity(owner: string, bytes: number): void {
    const { quotas } = this.#deps.committedOffsets.table;
    // A call without a principal, such as an internal one, has no quota.
    if (bytes <= 0 || owner === "" || this.#capacityFor(owner) >= bytes) return;
    const mib = (count: number) => `${Math.ceil(count / 1024 / 1024)} MiB`;
    throw new GroupQuotaError(
      bytes,
      `user ${owner} has reached its memory limit for groups and committed offsets ` +
        `(${mib(quotas.usedBy(owner))} used; all users: ${mib(quotas.total)} ` +
        `of ${mib(quotas.max)}): delete unused groups, raise the user's quota ` +
        `(walrus cli users quota <user> --group-bytes <bytes>), or increase --memory`,
    );
  }

  /**
   * Charges a request's buffer to the owner until `handle` settles. ⛔ A rebalance may take half an hour. The request
   * must not occupy the pool that all clients share for large requests during that time.
   *
   * @throws {GroupQuotaError}
   */
  withRequestMemory<T>(
    owner: string,
    held: HeldRequest | undefined,
    handle: () => Promise<T>,
  ): Promise<T> {
    if (held === undefined || held.bytes <= UNCHARGED_BYTES_MAX) return handle();
    this.requireCapacity(owner, held.bytes);
    this.add(owner, held.bytes);
    let isSettled = false;
    const response = Promise.try(handle).finally(() => {
      isSettled = true;
      this.add(owner, -held.bytes);
    });
    // Skip `onCharged` if the request is rejected immediately, because the request may be retried after an eviction.
    this.#deps.clock.soon(() => isSettled || held.onCharged());
    return response;
  }

  /** Charges the commits to the owner while `write` runs. @throws {GroupQuotaError} if the owner's share is full. */
  async write(
    owner: string,
    commits: readonly OffsetCommit[],
    write: () => Promise<void>,
  ): Promise<void> {
    let bytes = commits.reduce((sum, commit) => sum + bytesOf(commit.groupId, commit), 0);
    // Most commits overwrite an existing offset. Compute the exact growth only if the upper bound doesn't fit.
    if (this.#capacityFor(owner) < bytes) {
      bytes = Math.max(0, this.#deps.committedOffsets.table.growthBy(commits));
      this.requireCapacity(owner, bytes);
    }
    this.add(owner, bytes);
    try {
      await write();
    } finally {
      this.add(owner, -bytes);
    }
  }

  /** Runs `task`. If the owner's share is full, evicts groups and retries. */
  async withEviction<T>(owner: () => string, task: () => Promise<T>): Promise<T> {
    for (let attempt = 1;; attempt++) {
      try {
        return await task();
      } catch (error) {
        if (!(error instanceof GroupQuotaError) || attempt === ATTEMPTS_MAX) throw error;
        if (!await this.#evictOnce(owner(), error.bytes)) throw error;
        // Hundreds of requests may have waited for the same eviction, so yield to the event loop between their retries.
        await this.#deps.clock.scheduler.admit("request", RETRY_COST_MS);
      }
    }
  }

  /** Evicts groups, and returns whether the share may have capacity now. Concurrent requests share one eviction. */
  #evictOnce(owner: string, bytes: number): Promise<boolean> {
    return this.#evictions.getOrInsertComputed(owner, () => {
      const eviction = this.#freeCapacity(owner, bytes);
      const end = () => void this.#evictions.delete(owner);
      eviction.then((isFound) => isFound ? end() : this.#deps.clock.after(BACKOFF_MS, end), end);
      return eviction;
    });
  }

  async #freeCapacity(owner: string, bytes: number): Promise<boolean> {
    const { clock, committedOffsets: { table }, deleteUnused, logger } = this.#deps;
    const missingBytes = bytes - this.#capacityFor(owner);
    if (missingBytes <= 0) return true;
    // ⛔ Y4: the total exceeds the budget if this node has less memory than an earlier coordinator had. That must not
    // cause committed offsets to be deleted.
    if (table.quotas.total > table.quotas.max) return false;
    const targetBytes = Math.max(missingBytes, table.quotas.usedBy(owner) * EVICTED_FRACTION);
    const oldest = await this.#selectOldest(owner, targetBytes);
    if (oldest.size === 0) return false;
    if (this.#evictionLog.admit(clock.nowMs())) {
      const text = "evicted inactive groups and their offsets; the user reached its memory quota";
      const [first] = oldest.keys();
      logger.log("warn", text, { user: owner, groups: oldest.size, first });
    }
    // ⛔ The scans and appends are asynchronous. A group that commits in the meantime is active, and is not evicted.
    const isIdle = (name: string) => table.groups.get(name)?.usedAt === oldest.get(name);
    await deleteUnused(await findUnused(clock, table, (name) => oldest.has(name)), isIdle);
    return true;
  }

  /** Selects least recently used groups of the owner and of removed users, up to `bytes`. Returns their `usedAt`. */
  async #selectOldest(owner: string, bytes: number): Promise<Map<string, number>> {
    const { clock, committedOffsets: { table }, hasMembers } = this.#deps;
    const unused: { name: string; bytes: number; usedAt: number }[] = [];
    await clock.scheduler.forEach(table.groups, ([name, { bytes, owner: other, usedAt }]) => {
      const predicate = other === owner || this.#isRemoved(other);
      if (predicate && !hasMembers(name)) unused.push({ name, bytes, usedAt });
    });
    unused.sort((a, b) => a.usedAt - b.usedAt);
    const found = new Map<string, number>();
    for (let i = 0, sum = 0; i < unused.length && sum < bytes; i++) {
      found.set(unused[i]!.name, unused[i]!.usedAt);
      sum += unused[i]!.bytes + GROUP_BYTES;
    }
    return found;
  }
}
