/**
 * Deletes idle groups, and the offsets of deleted topics. As in Kafka (KIP-211), an offset expires
 * when both its commit and the departure of the group's last member are older than
 * `offsets.retention.minutes`.
 *
 * By default, that time is a week for an offset whose message was deleted, and else has no limit.
 * Abandoned groups would then fill their user's memory quota, until new groups are rejected. So
 * while a quota is *crowded*, its longest-idle groups expire, if they have been idle for a week.
 * Each scan takes those within a tenth of the age of the oldest one that the scan before has found.
 *
 * @module
 */

import type { Clock, Logger } from "../../../world/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import {
  isGroupState,
  type OffsetTable,
  type OffsetWriter,
  type StoredGroup,
  type StoredOffset,
  Sweep,
} from "./offsets/mod.ts";
import { earliestWallMs } from "../../replication/mod.ts";
import { assertContained } from "../contract/mod.ts";
import { CLUSTER_SETTINGS, hasTopicEpoch, logStartOffsetOf } from "../../metadata/mod.ts";

/** Time for which an empty group without offsets stays visible, in milliseconds. */
const EMPTY_GROUP_MS = 60_000;
const UNLIMITED_MS = 60_000 * CLUSTER_SETTINGS.offsetsRetentionMinutes.default;
/** Minimum idle time of a group that expires by default. It is Kafka's default. */
const IDLE_MS_MIN = 7 * 86_400_000;
/** The used fraction of a crowded quota. The alert fires at 0.8. */
const CROWDED_FRACTION = 0.7;
/** Maximum number of groups that one log line names. */
const NAMED_MAX = 20;

/** Dependencies of {@link GroupExpiry}. */
export interface GroupExpiryDeps {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "isDeleted" | "partitionNow">;
  readonly table: OffsetTable;
  readonly writer: OffsetWriter;
  readonly logger: Logger;
  readonly retentionMs: () => number;
  /** Returns how much of its quota for new groups a user has used, from 0 to 1. */
  readonly usedFraction: (owner: string) => number;
  /**
   * Returns the wall-clock time since which a loaded group is empty: `Infinity` if it isn't, 0 if
   * it isn't loaded.
   */
  readonly emptySinceMs: (groupId: string) => number;
  /** Called when the tombstone of a group's state is appended. */
  readonly onExpired: (groupId: string) => void;
}

/**
 * Expires records for the group coordinator. Offsets that were committed over HTTP don't expire.
 */
export class GroupExpiry {
  readonly #deps: GroupExpiryDeps;
  readonly #sweep: Sweep;
  /** The longest idle time in each crowded quota, in milliseconds, as of the last scan. */
  #oldestMs: ReadonlyMap<string, number> = new Map();

  constructor(deps: GroupExpiryDeps) {
    this.#deps = deps;
    this.#sweep = new Sweep(deps.clock);
  }

  /** Called periodically, while the table is loaded. */
  async maybeRun(): Promise<void> {
    const { clock, logger, onExpired, table, usedFraction, writer } = this.#deps;
    const wallMs = earliestWallMs(clock);
    const retentionMs = this.#deps.retentionMs();
    const oldestMs = new Map<string, number>();
    let isScanned = false;
    const isCrowded = ({ owner }: StoredGroup) =>
      retentionMs === UNLIMITED_MS && usedFraction(owner) >= CROWDED_FRACTION;
    const expiredOf = (group: StoredGroup) => {
      const limitMs = isCrowded(group)
        ? Math.max(IDLE_MS_MIN, 0.9 * (this.#oldestMs.get(group.owner) ?? Infinity))
        : retentionMs;
      return this.#expiredOf(group, { wallMs, retentionMs: limitMs });
    };
    await this.#sweep.maybeRun({
      entries: table.groups,
      retentionMs,
      select: (group) => {
        isScanned = true;
        if (expiredOf(group).length > 0) return group.id;
        const idleMs = isCrowded(group) ? this.#idleMsOf(group, wallMs) : 0;
        if (idleMs > (oldestMs.get(group.owner) ?? 0)) oldestMs.set(group.owner, idleMs);
        return null;
      },
      expire: async (names) => {
        const evicted = new Set<string>();
        await writer.appendEach(names, (append, name) => {
          const group = table.groups.get(name);
          for (const record of group ? expiredOf(group) : []) {
            if (append.isFull) return "again";
            this.#assertUnused(name, record);
            append.delete(record);
            if (isGroupState(record.partition)) onExpired(name);
            else if (isCrowded(group!) && !this.#isDeleted(record.partition)) evicted.add(name);
          }
        });
        if (evicted.size === 0) return;
        logger.log(
          "warn",
          "expired the offsets of the longest-idle groups, as group_bytes is nearly full",
          {
            count: evicted.size,
            groups: [...evicted.values().take(NAMED_MAX)].join(", "),
          },
        );
      },
    });
    if (isScanned) this.#oldestMs = oldestMs;
  }

  /** Returns the largest age of the group's offsets that can expire, in milliseconds. */
  #idleMsOf(group: StoredGroup, wallMs: number): number {
    return group.offsets.reduce(
      (most, each) => Math.max(most, this.#ageMsOf(group, each, wallMs)),
      0,
    );
  }

  #ageMsOf({ id, state }: StoredGroup, record: StoredOffset, wallMs: number): number {
    const { emptySinceMs, routes } = this.#deps;
    const { commitMetadata, partition } = record;
    const emptyMs = wallMs - Math.max(emptySinceMs(id), state?.committedMs ?? 0);
    if (isGroupState(partition)) return emptyMs;
    // A mirror can't renew its offsets while it is paused or its source is down.
    const isCopy = commitMetadata?.isMirrored &&
      routes.partitionNow(partition.name)?.topic.mirror !== undefined;
    return Math.min(emptyMs, isCopy ? 0 : wallMs - (commitMetadata?.committedMs ?? Infinity));
  }

  #assertUnused(groupId: string, { commitMetadata, partition }: StoredOffset): void {
    const { emptySinceMs } = this.#deps;
    if (!isGroupState(partition)) {
      if (this.#isDeleted(partition)) return;
      assertContained(
        commitMetadata !== null,
        "an offset that was committed over HTTP never expires",
      );
    }
    assertContained(emptySinceMs(groupId) < Infinity, "a group with members never expires");
  }

  /** ⛔ MR14. If a mirror has replaced its copy of a topic, the old copy's offsets still apply. */
  #isDeleted({ name, topicEpoch }: StoredOffset["partition"]): boolean {
    const { routes } = this.#deps;
    return routes.isDeleted({ partition: name, topicEpoch }) &&
      !hasTopicEpoch(routes.partitionNow(name), topicEpoch);
  }

  /** Whether the default retention applies, and the group could no longer resume at the offset. */
  #isOutOfRange({ offset, partition: { name } }: StoredOffset): boolean {
    const partition = this.#deps.routes.partitionNow(name);
    return this.#deps.retentionMs() === UNLIMITED_MS && partition !== undefined &&
      offset >= 0 && offset < logStartOffsetOf(partition);
  }

  #expiredOf(
    group: StoredGroup,
    { retentionMs, wallMs }: { retentionMs: number; wallMs: number },
  ): StoredOffset[] {
    const { records } = group;
    return [...records.values()].filter((record) => {
      const ageMs = this.#ageMsOf(group, record, wallMs);
      if (isGroupState(record.partition)) {
        return ageMs > (records.size === 1 ? EMPTY_GROUP_MS : retentionMs);
      }
      if (ageMs > IDLE_MS_MIN && this.#isOutOfRange(record)) return true;
      // ⛔ A topic that is only missing from local metadata may be new.
      return ageMs > retentionMs || this.#isDeleted(record.partition);
    });
  }
}
