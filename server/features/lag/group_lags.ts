/**
 * Consumer lag metrics. Only the group coordinator reports them, so each group appears once. A
 * scrape refreshes values that are older than {@link AGE_MS_MAX}. If other nodes don't respond, it
 * returns stale values instead of blocking, because the node's other metrics matter most during an
 * outage.
 *
 * @module
 */

import { type Clock, sleep } from "../../../world/mod.ts";
import { BoundedMap, type GroupReport } from "../../common/mod.ts";
import type { SampledGroup } from "./group_inspector.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";

/** Minimum interval between refreshes, in milliseconds. A refresh costs an RPC to every node. */
const AGE_MS_MAX = 5000;
/** Time for which the last known age of a lag is reported, in milliseconds. */
const READING_MS_MAX = 180_000;
/** Maximum time that a scrape waits for a refresh, in milliseconds. */
const WAIT_MS_MAX = 200;
/** Maximum number of (group, topic) pairs to report. Those with the largest lag are chosen. */
export const LAGS_MAX = 1000;

/** The lag of all groups. */
export interface GroupLagList {
  /** Total number of groups. */
  groups: number;
  /** Lag by group and topic, largest first, at most {@link LAGS_MAX} rows. */
  lags: { group: string; topic: string; lag: number; missed: number; members: number }[];
  /**
   * The same for partitions without a committed offset. They raise no alert, because some groups
   * never commit.
   */
  withoutCommit: { group: string; topic: string; lag: number }[];
}

/** Dependencies of {@link GroupLags}. */
export interface GroupLagsDeps {
  readonly clock: Clock;
  readonly isCoordinator: () => boolean;
  readonly reports: () => Promise<readonly GroupReport[]>;
  /** See `GroupInspector.sample`. */
  readonly sample: (reports: readonly GroupReport[]) => Promise<readonly SampledGroup[]>;
  /** Returns the number of stored groups, including idle ones that `reports` omits. */
  readonly storedCount: () => number;
  /** Returns the number of deleted records that the group's commits have skipped. */
  readonly skipped: (group: string, topic: string) => number;
}

/** Caches the lag of all groups for the metrics. */
export class GroupLags {
  readonly #deps: GroupLagsDeps;
  #cached: { lags: GroupLagList; atMs: number } | null = null;
  /**
   * The last readings of the age, by topic and group. One missed reading must not reset an alert.
   */
  readonly #ages = new BoundedMap<string, { ageMs: number; atMs: number }>(2 * LAGS_MAX);
  #refreshing: Promise<void> | null = null;
  readonly metrics: Metrics = [
    defineRowMetrics(
      { rows: async () => [await this.now()].filter((list) => list !== null) },
      {
        walrus_consumer_groups: gauge(
          "Number of consumer groups. Only the group coordinator reports it.",
          (list) => list.groups,
        ),
      },
    ),
    defineRowMetrics(
      { rows: () => this.#lags(), labels: ["group", "topic"] },
      {
        walrus_consumer_group_lag_records: gauge(
          "High watermark minus committed offset, summed over a topic's partitions. Exported for the 1,000 group/topic pairs with the highest lag.",
          ({ lag }) => lag,
        ),
        walrus_consumer_group_lag_seconds: gauge(
          "Age of the group's oldest unconsumed record, by its timestamp. Sampled in stalled partitions and in the one with the highest lag.",
          ({ group, lag, topic }) => {
            const last = this.#ages.get(`${topic} ${group}`);
            const isRecent = last !== undefined &&
              this.#deps.clock.nowMs() - last.atMs < READING_MS_MAX;
            return lag === 0 ? 0 : isRecent ? last.ageMs / 1000 : null;
          },
        ),
        walrus_consumer_group_missed_records_total: counter(
          "Records that were deleted before the group had consumed them. Exported for the 1,000 group/topic pairs with the highest lag.",
          ({ missed }) => missed,
        ),
      },
    ),
    defineRowMetrics({
      rows: async () => (await this.now())?.withoutCommit ?? [],
      labels: ["group", "topic"],
    }, {
      walrus_consumer_group_lag_without_commit_records: gauge(
        "Retained records in a topic's partitions where the group has no committed offset. Exported for the 1,000 highest values.",
        ({ lag }) => lag,
      ),
    }),
    defineRowMetrics({
      rows: async () => [...new Map((await this.#lags()).map((row) => [row.group, row])).values()],
      labels: ["group"],
    }, {
      walrus_consumer_group_members: gauge(
        "Number of members in the group. Exported for the groups that have a lag metric.",
        (row) => row.members,
      ),
    }),
  ];

  constructor(deps: GroupLagsDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the lag, or `null` if this node isn't the coordinator or has no values yet. Never
   * rejects.
   */
  async now(): Promise<GroupLagList | null> {
    const { clock, isCoordinator } = this.#deps;
    if (!isCoordinator()) {
      this.#cached = null;
      return null;
    }
    if (clock.nowMs() - (this.#cached?.atMs ?? -Infinity) > AGE_MS_MAX) {
      this.#refreshing ??= this.#refreshLags().finally(() => this.#refreshing = null);
      await Promise.race([this.#refreshing, sleep(clock, WAIT_MS_MAX)]);
    }
    return this.#cached?.lags ?? null;
  }

  async #lags(): Promise<GroupLagList["lags"]> {
    return (await this.now())?.lags ?? [];
  }

  async #refreshLags(): Promise<void> {
    const { clock, reports, skipped } = this.#deps;
    try {
      const all = await reports();
      const lags = lagsOf(all, skipped);
      lags.groups = Math.max(lags.groups, this.#deps.storedCount());
      this.#cached = { lags, atMs: clock.nowMs() };
      for (const [key, ageMs] of agesOf(await this.#deps.sample(all))) {
        this.#ages.renew(key, { ageMs, atMs: clock.nowMs() });
      }
    } catch {
      // No majority is reachable. Keep the stale values.
    }
  }
}

function agesOf(reports: readonly SampledGroup[]): Map<string, number> {
  const ages = new Map<string, number>();
  for (const { group, positions } of reports) {
    for (const { lagMs = null, topic } of positions) {
      if (lagMs === null) continue;
      const key = `${topic} ${group}`;
      ages.set(key, Math.max(lagMs, ages.get(key) ?? 0));
    }
  }
  return ages;
}

/** Sums the lag of each group by topic. */
export function lagsOf(
  reports: readonly GroupReport[],
  skipped: GroupLagsDeps["skipped"],
): GroupLagList {
  const rows: GroupLagList["lags"] = reports.flatMap(({ group, members, positions }) => {
    const byTopic = new Map<string, GroupLagList["lags"][number]>();
    for (const { committedOffset, endOffset, lag, topic } of positions) {
      if (lag === null || committedOffset === null) continue;
      const row = byTopic.get(topic) ??
        { group, topic, lag: 0, missed: skipped(group, topic), members: members.length };
      byTopic.set(topic, row);
      row.lag += lag;
      // The lag excludes records below the log start offset.
      row.missed += Math.max(0, endOffset! - committedOffset - lag);
    }
    return [...byTopic.values()];
  });
  const withoutCommit = reports.flatMap(({ group, topics }) =>
    topics.flatMap(({ lagWithoutCommit: lag, topic }) => lag === null ? [] : { group, topic, lag })
  );
  return {
    groups: reports.length,
    lags: largestOf(rows.filter(isReported(rows))),
    withoutCommit: largestOf(withoutCommit),
  };
}

function largestOf<Row extends { lag: number }>(rows: Row[]): Row[] {
  return rows.sort((a, b) => b.lag - a.lag).slice(0, LAGS_MAX);
}

/**
 * Reserves half of the rows for groups with members. Abandoned groups have the largest lag, and
 * would displace them.
 */
function isReported(rows: GroupLagList["lags"]): (row: GroupLagList["lags"][number]) => boolean {
  const empty = rows.filter(({ members }) => members === 0);
  const kept = new Set(
    largestOf(empty).slice(0, Math.max(LAGS_MAX / 2, LAGS_MAX - rows.length + empty.length)),
  );
  return (row) => row.members > 0 || kept.has(row);
}
