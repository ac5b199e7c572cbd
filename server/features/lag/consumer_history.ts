/**
 * The history of groups and queues over the last hour, such as their lag. The group coordinator
 * samples the groups, and the Raft leader the queues.
 *
 * Both roles can move to another node. So each node keeps its own samples in memory, and a reader
 * merges those of all nodes. The samples of a node that is down or has restarted are missing.
 *
 * @module
 */

import {
  type BackgroundJob,
  type GroupReport,
  SAMPLE_MS,
  SampledSeries,
  type Samples,
  SAMPLES_MAX,
  type Trend,
  trendsOf,
} from "../../common/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import { type RebalanceEvent, type RebalanceLog, REBALANCES_MAX } from "../groups/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import type { QueueApi, QueueName } from "../queues/mod.ts";
import { defineService, type LocalEndpoint, rpc, serve } from "../../rpc/mod.ts";
import { CRASH_LOOP, type Stall, stallsOf } from "./group_verdict.ts";

/** Maximum number of (group, topic) pairs, and of queues, with a history. */
const LAG_SERIES_MAX = 5000;
const QUEUES_MAX = 1000;
/** Maximum number of lagging partitions whose progress is tracked. */
const STALLS_MAX = 20_000;
/** Bounds of the stalls that a node returns for all groups together. */
const LISTED_STALLS = { groups: 500, perGroup: 4 };
/**
 * Sampling skips one interval for each such number of committed offsets, which bounds its share of
 * the CPU.
 */
const OFFSETS_PER_INTERVAL = 100_000;
/** Maximum time to wait for another node's records, in milliseconds. */
const TIMEOUT_MS = 500;
const HISTORY_MS = SAMPLES_MAX * SAMPLE_MS;

/** What the nodes have recorded about a group. */
export interface GroupEvents {
  readonly stalls: readonly Stall[];
  /** Newest first. */
  readonly rebalances: readonly RebalanceEvent[];
}

/** Lag samples by node, and the current Unix time in milliseconds. */
export interface LagHistory {
  readonly nowMs: number;
  readonly samples: readonly Samples[];
}

const QUEUE_COUNTS = ["available", "acquired", "delayed", "deadLetters"] as const;
type QueueCounts<T> = Record<typeof QUEUE_COUNTS[number], T>;
/** The message counts of a queue over time. */
export type QueueTrends = QueueCounts<Trend>;

const HISTORY_RPC = defineService("consumerHistory", {
  lags: rpc<{ groups: readonly string[]; fromMs: number }, Samples>({ timeoutMs: TIMEOUT_MS }),
  stalls: rpc<number, [group: string, Stall[]][]>({ timeoutMs: TIMEOUT_MS }),
  events: rpc<string, GroupEvents>({ timeoutMs: TIMEOUT_MS }),
  queue: rpc<{ queue: string; topic: string; fromMs: number }, QueueCounts<Samples>>({
    timeoutMs: TIMEOUT_MS,
  }),
});

/** Dependencies of {@link ConsumerHistory}. */
export interface ConsumerHistoryDeps
  extends Pick<NodeContext, "clock" | "isLive" | "isRaftLeader" | "jobs" | "metadata" | "routes"> {
  readonly reports: () => Promise<readonly GroupReport[]>;
  readonly rebalances: RebalanceLog;
  readonly queues: Pick<QueueApi, "reports">;
}

/** Owns this node's samples, and reads those of all nodes for the broker. */
export class ConsumerHistory {
  readonly #deps: ConsumerHistoryDeps;
  readonly #job: BackgroundJob;
  readonly #lags = new SampledSeries(LAG_SERIES_MAX);
  readonly #queues = byCount(() => new SampledSeries(QUEUES_MAX));
  #stalls: ReadonlyMap<string, readonly Stall[]> = new Map();
  #intervalsToSkip = 0;
  readonly endpoints = serve(HISTORY_RPC, {
    lags: ({ fromMs, groups }) => {
      const names = new Set(groups);
      return this.#lags.read(fromMs, ({ name }) => names.has(name));
    },
    stalls: (beforeMs) =>
      this.#stalls.entries().map(([group, stalls]): [string, Stall[]] => [
        group,
        stalls.filter(({ firstMs }) => firstMs <= beforeMs).slice(0, LISTED_STALLS.perGroup),
      ]).filter(([, stalls]) => stalls.length > 0).take(LISTED_STALLS.groups).toArray(),
    events: (group) => (
      { stalls: this.#stalls.get(group) ?? [], rebalances: this.#deps.rebalances.of(group) }
    ),
    queue: ({ fromMs, queue, topic }) =>
      byCount((count) =>
        this.#queues[count].read(fromMs, (each) => each.name === queue && each.topic === topic)
      ),
  });

  constructor(deps: ConsumerHistoryDeps) {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: "consumer-history",
      impact: "the charts of groups and queues have gaps",
      advice: "Check that a majority of the nodes is reachable",
      severity: "note",
    });
  }

  start(): void {
    this.#job.every(SAMPLE_MS, () => Promise.all([this.#sampleGroups(), this.#sampleQueues()]));
  }

  stop(): void {
    this.#job.stop();
  }

  /** Returns the lag of the groups in the last `spanMs`. */
  async lags(groups: readonly string[], spanMs: number = HISTORY_MS): Promise<LagHistory> {
    const nowMs = this.#deps.clock.wallMs();
    return {
      nowMs,
      samples: await this.#askAll(this.endpoints.lags, { groups, fromMs: nowMs - spanMs }),
    };
  }

  /** Returns a group's stalls, which may be outdated, and its last rebalances. */
  async events(group: string): Promise<GroupEvents> {
    const all = await this.#askAll(this.endpoints.events, group);
    const rebalances = all.flatMap((each) => each.rebalances).sort((a, b) => b.atMs - a.atMs);
    return {
      stalls: all.flatMap((each) => each.stalls),
      rebalances: rebalances.slice(0, REBALANCES_MAX),
    };
  }

  /** Returns some stalls of each group that are old enough for a verdict. They may be outdated. */
  async stalls(): Promise<Map<string, Stall[]>> {
    const all = await this.#askAll(
      this.endpoints.stalls,
      this.#deps.clock.wallMs() - CRASH_LOOP.msMin,
    );
    const byGroup = new Map<string, Stall[]>();
    for (const [group, stalls] of all.flat()) {
      byGroup.getOrInsert(group, []).push(...stalls);
    }
    return byGroup;
  }

  /** Returns a queue's counts in the last hour. */
  async queue({ queue, topic }: QueueName): Promise<QueueTrends> {
    const nowMs = this.#deps.clock.wallMs();
    const all = await this.#askAll(this.endpoints.queue, {
      queue,
      topic,
      fromMs: nowMs - HISTORY_MS,
    });
    return byCount((count) => trendsOf(all.map((each) => each[count]), nowMs)(queue));
  }

  async #askAll<Request, Response>(
    { handler, method }: LocalEndpoint<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response[]> {
    const { isLive, metadata, routes: { nodeId, peers } } = this.#deps;
    const others = [...metadata.state.nodes.keys()].filter((id) => id !== nodeId && isLive(id));
    const results = await Promise.allSettled(others.map((id) => method.call(peers, id, request)));
    const responses = results.filter((each) => each.status === "fulfilled").map(({ value }) =>
      value
    );
    return [await handler(request), ...responses];
  }

  async #sampleGroups(): Promise<void> {
    const { clock, rebalances, reports, routes } = this.#deps;
    const isCoordinator = routes.segments.leaderSegment(INTERNAL_OFFSETS_TOPIC) !== undefined;
    if (this.#intervalsToSkip-- > 0 || !isCoordinator) return;
    const all = await reports();
    const atMs = Math.round(clock.wallMs());
    const stalls = new Map<string, Stall[]>();
    let offsetCount = 0;
    let stallCount = 0;
    // Groups with little lag come last, so they are the ones that exceed the limit.
    await clock.scheduler.forEach(
      all.toSorted((a, b) => (b.lag ?? 1) - (a.lag ?? 1)),
      (report) => {
        const { group, positions } = report;
        offsetCount += positions.length;
        if (stallCount >= STALLS_MAX) return;
        const before = this.#stalls.get(group) ?? [];
        const found = stallsOf(report, { atMs, before, rebalances: rebalances.of(group) });
        if (found.length > 0) stalls.set(group, found);
        stallCount += found.length;
      },
    );
    this.#stalls = stalls;
    this.#intervalsToSkip = Math.floor(offsetCount / OFFSETS_PER_INTERVAL);
    this.#lags.add(
      atMs,
      all.flatMap(({ group, topics }) =>
        topics.map(({ lag, topic }) => ({ name: group, topic, value: lag }))
      ),
    );
  }

  async #sampleQueues(): Promise<void> {
    const { clock, isRaftLeader, metadata, queues } = this.#deps;
    if (!isRaftLeader()) return;
    const oldest = [...metadata.state.queues.byId.values().take(QUEUES_MAX)];
    const reports = await queues.reports(oldest.map(({ name, topic }) => ({ queue: name, topic })));
    const atMs = Math.round(clock.wallMs());
    for (const count of QUEUE_COUNTS) {
      const readings = reports.map(({ [count]: value, queue, topic, unavailable }) => (
        { name: queue, topic, value: unavailable > 0 ? null : value }
      ));
      this.#queues[count].add(atMs, readings);
    }
  }
}

function byCount<T>(make: (count: typeof QUEUE_COUNTS[number]) => T): QueueCounts<T> {
  return Object.fromEntries(QUEUE_COUNTS.map((count) => [count, make(count)])) as QueueCounts<T>;
}
