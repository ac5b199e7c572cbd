/**
 * Deletes idle groups, and the offsets of deleted topics. As in Kafka (KIP-211), an offset expires
 * when both its commit and the departure of the group's last member are older than
 * `offsets.retention.minutes`.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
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
import { hasTopicEpoch } from "../../metadata/mod.ts";

/** Time for which an empty group without offsets stays visible, in milliseconds. */
const EMPTY_GROUP_MS = 60_000;

/** Dependencies of {@link GroupExpiry}. */
export interface GroupExpiryDeps {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "isDeleted" | "partitionNow">;
  readonly table: OffsetTable;
  readonly writer: OffsetWriter;
  readonly retentionMs: () => number;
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

  constructor(deps: GroupExpiryDeps) {
    this.#deps = deps;
    this.#sweep = new Sweep(deps.clock);
  }

  /** Called periodically, while the table is loaded. */
  maybeRun(): Promise<void> {
    const { clock, onExpired, table, writer } = this.#deps;
    const now = { wallMs: earliestWallMs(clock), retentionMs: this.#deps.retentionMs() };
    const expiredOf = (group?: StoredGroup) => group ? this.#expiredOf(group, now) : [];
    return this.#sweep.maybeRun({
      entries: table.groups,
      retentionMs: now.retentionMs,
      select: (group) => expiredOf(group).length > 0 ? group.id : null,
      expire: (names) =>
        writer.appendEach(names, (append, name) => {
          for (const record of expiredOf(table.groups.get(name))) {
            if (append.isFull) return "again";
            this.#assertUnused(name, record);
            append.delete(record);
            if (isGroupState(record.partition)) onExpired(name);
          }
        }),
    });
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

  #expiredOf(
    { id, records, state }: StoredGroup,
    { retentionMs, wallMs }: { retentionMs: number; wallMs: number },
  ): StoredOffset[] {
    const { emptySinceMs, routes } = this.#deps;
    const emptyMs = wallMs - Math.max(emptySinceMs(id), state?.committedMs ?? 0);
    return [...records.values()].filter(({ commitMetadata, partition }) => {
      if (isGroupState(partition)) {
        return emptyMs > (records.size === 1 ? EMPTY_GROUP_MS : retentionMs);
      }
      // A mirror can't renew its offsets while it is paused or its source is down.
      const isCopy = commitMetadata?.isMirrored &&
        routes.partitionNow(partition.name)?.topic.mirror !== undefined;
      const ageMs = isCopy ? 0 : wallMs - (commitMetadata?.committedMs ?? Infinity);
      // ⛔ A topic that is only missing from local metadata may be new.
      return Math.min(ageMs, emptyMs) > retentionMs ||
        this.#isDeleted(partition);
    });
  }
}
