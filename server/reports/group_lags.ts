/**
 * How far groups lag, for monitoring. Only the node that coordinates groups tells, so that each group is reported once.
 * The numbers are at most {@link AGE_MS_MAX} old when somebody asks for the first time after that, unless other nodes
 * don't answer: monitoring needs the node's other numbers just then.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/mod.ts";
import type { GroupReport } from "../common/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";

/** Groups are looked at no more often, milliseconds. It takes a call to every node. */
const AGE_MS_MAX = 5000;
/** Whoever asks waits no longer for it, milliseconds. */
const WAIT_MS_MAX = 200;
/** Pairs of a group and a topic. Those with the largest lag are reported. */
export const LAGS_MAX = 1000;

/** How far groups lag. */
export interface GroupLagList {
  /** Numbers of all groups and their members. */
  groups: number;
  members: number;
  /** Messages that a group has not consumed in a topic. With many groups only those that lag most. */
  lags: { group: string; topic: string; lag: number; missed: number; members: number }[];
}

/** What the numbers come from. */
export interface GroupLagsParts {
  readonly clock: Clock;
  readonly isCoordinator: () => boolean;
  readonly reports: () => Promise<readonly GroupReport[]>;
  /** Trimmed records that the group's commits have passed. */
  readonly skipped: (group: string, topic: string) => number;
}

/** Caches the lag of all groups for the metrics. */
export class GroupLags {
  readonly #parts: GroupLagsParts;
  #known: { lags: GroupLagList; atMs: number } | null = null;
  #looking: Promise<void> | null = null;
  readonly metrics: Metrics = [
    defineRowMetrics({ rows: async () => [await this.now()].filter((list) => list !== null) }, {
      walrus_consumer_groups: gauge(
        "Consumer groups. Only the group coordinator reports groups.",
        (list) => list.groups,
      ),
    }),
    defineRowMetrics({ rows: () => this.#lags(), labels: ["group", "topic"] }, {
      walrus_consumer_group_lag_records: gauge(
        "High watermark minus committed offset, summed over a topic's partitions. Only the 1,000 largest.",
        ({ lag }) => lag,
      ),
      walrus_consumer_group_missed_records_total: counter(
        "Records that were deleted before a group had committed them. Only for groups whose lag is reported.",
        ({ missed }) => missed,
      ),
    }),
    defineRowMetrics({
      rows: async () => [...new Map((await this.#lags()).map((row) => [row.group, row])).values()],
      labels: ["group"],
    }, {
      walrus_consumer_group_members: gauge(
        "Members of a group whose lag is reported.",
        (row) => row.members,
      ),
    }),
  ];

  constructor(parts: GroupLagsParts) {
    this.#parts = parts;
  }

  /** `null`: another node coordinates groups, or nothing is known yet. Never rejects. */
  async now(): Promise<GroupLagList | null> {
    const { clock, isCoordinator } = this.#parts;
    if (!isCoordinator()) return this.#known = null;
    if (clock.nowMs() - (this.#known?.atMs ?? -Infinity) > AGE_MS_MAX) {
      this.#looking ??= this.#look().finally(() => this.#looking = null);
      await Promise.race([this.#looking, sleep(clock, WAIT_MS_MAX)]);
    }
    return this.#known?.lags ?? null;
  }

  async #lags(): Promise<GroupLagList["lags"]> {
    return (await this.now())?.lags ?? [];
  }

  async #look(): Promise<void> {
    const { clock, reports, skipped } = this.#parts;
    try {
      const lags = lagsOf(await reports(), skipped);
      this.#known = { lags, atMs: clock.nowMs() };
    } catch {
      // No majority answers. What was known gets older.
    }
  }
}

/** Sums up the lag of each group in each topic. */
export function lagsOf(
  reports: readonly GroupReport[],
  skipped: GroupLagsParts["skipped"],
): GroupLagList {
  const rows: GroupLagList["lags"] = reports.flatMap(({ group, members, positions }) => {
    const byTopic = new Map<string, GroupLagList["lags"][number]>();
    for (const { committed, end, lag, topic } of positions) {
      if (lag === null) continue;
      const row = byTopic.get(topic) ??
        { group, topic, lag: 0, missed: skipped(group, topic), members: members.length };
      byTopic.set(topic, row);
      row.lag += lag;
      // The lag doesn't count trimmed records.
      row.missed += Math.max(0, end! - committed! - lag);
    }
    return [...byTopic.values()];
  });
  return {
    groups: reports.length,
    members: reports.reduce((sum, { members }) => sum + members.length, 0),
    lags: rows.sort((a, b) => b.lag - a.lag).slice(0, LAGS_MAX),
  };
}
