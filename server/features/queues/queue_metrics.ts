/**
 * Queue metrics for the partitions that this node leads. Sum them over all nodes for a queue's
 * totals.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { withLimit } from "../../common/mod.ts";
import type { Metadata } from "../../metadata/mod.ts";
import {
  counter,
  defineMetrics,
  defineRowMetrics,
  gauge,
  highestUse,
  type Metrics,
} from "../../metrics/mod.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import { DELAYED_MAX } from "./delay_lists.ts";
import { BLOCKED_REASONS } from "./queue_messages.ts";
import { availableRangeOf, type QueueReport, queueReport } from "./queue_reports.ts";

/**
 * Cache lifetime of the statistics, and maximum time that a caller waits for a refresh, in
 * milliseconds.
 */
const AGE_MS_MAX = 5000;
const WAIT_MS_MAX = 200;
/**
 * Maximum number of queues in the metrics. Blocked and nearly full queues come first, then the
 * largest backlogs.
 */
const ROWS_MAX = 1000;

/** The statistics of a queue in the partitions that one node leads. */
export interface QueueRow extends
  Pick<
    QueueReport,
    "acquired" | "blockedBy" | "delayed" | "isFull" | "problem" | "queue" | "topic" | "available"
  > {
  /** The largest number of delayed messages in any one partition. */
  delayedMax: number;
  /** Number of messages that may or may not be available. A node of 0.8.0 omits it. */
  uncertain?: number;
  /** Number of workers that hold leases, up to 100. */
  workers: number;
  deadLetters: number;
  /** Lost jobs that no operator has accepted. */
  unacceptedLost?: number;
  /** Redeliveries on this node since it started. */
  redeliveries: number;
  /** Age of the first available message, or 0 if there is none. */
  oldestMs: number;
}

/** Dependencies of {@link QueueMeter}. */
export interface QueueMeterDeps {
  readonly clock: Clock;
  readonly metadata: Pick<Metadata, "state">;
  readonly leader: Pick<LeaderQueues, "lost" | "redeliveries" | "report">;
}

/** Caches the queue statistics. The metrics and the node's status report read it. */
export class QueueMeter {
  readonly #deps: QueueMeterDeps;
  #cached = { rows: [] as QueueRow[], atMs: -Infinity };
  #refreshing: Promise<void> | null = null;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_queue_lost_messages_total: counter(
        "Queue messages that were deleted before they were acknowledged.",
        () => this.#deps.leader.lost,
      ),
    }),
    defineRowMetrics(
      { rows: () => this.now(), labels: ["queue", "topic"] },
      {
        walrus_queue_available_messages: gauge(
          "Messages ready for delivery. An estimate while `walrus_queue_uncertain_messages` is above 0.",
          (row) => row.available,
        ),
        walrus_queue_uncertain_messages: gauge(
          "Messages counted as available or delayed whose state the leader has not determined.",
          (row) => row.uncertain ?? 0,
        ),
        walrus_queue_in_flight_messages: gauge(
          "Messages leased to workers.",
          (row) => row.acquired,
        ),
        walrus_queue_delayed_messages: gauge(
          "Messages that are not due yet.",
          (row) => row.delayed,
        ),
        walrus_queue_workers: gauge("Workers that hold leases, up to 100.", (row) => row.workers),
        walrus_queue_redeliveries_total: counter(
          "Messages that this node scheduled for redelivery after a failed attempt.",
          (row) => row.redeliveries,
        ),
        walrus_queue_dead_letter_messages: gauge(
          "Dead-lettered messages that were not redriven, discarded or deleted.",
          (row) => row.deadLetters,
        ),
        walrus_queue_oldest_message_age_seconds: gauge(
          "Age of the oldest available message.",
          (row) => row.oldestMs / 1000,
        ),
      },
    ),
    defineRowMetrics({
      rows: async () => (await this.now()).flatMap(reasonRows),
      labels: ["queue", "topic", "reason"],
    }, {
      walrus_queue_blocked: gauge(
        "1 if the queue is `full`, lacks `memory`, can't write `dead_letters`, or has a problem with `delayed_messages`.",
        (row) => row.isBlocked,
      ),
    }),
    {
      limit: "delayed_messages",
      what: "delayed messages per queue and partition",
      advice:
        "At the limit, the queue delivers no newer messages until some are due. Add partitions",
      max: DELAYED_MAX,
      use: async () =>
        highestUse(
          (await this.now()).map(({ delayedMax, queue, topic }) => ({
            used: delayedMax,
            by: { topic, queue },
          })),
        ),
    },
  ];

  constructor(deps: QueueMeterDeps) {
    this.#deps = deps;
  }

  /** Returns the cached statistics, and refreshes them if they are stale. Never rejects. */
  async now(): Promise<readonly QueueRow[]> {
    const { clock, metadata } = this.#deps;
    if (metadata.state.queues.byId.size === 0) return [];
    if (clock.nowMs() - this.#cached.atMs > AGE_MS_MAX) {
      this.#refreshing ??= this.#refresh().finally(() => this.#refreshing = null);
      await withLimit(clock, WAIT_MS_MAX, this.#refreshing);
    }
    return this.#cached.rows;
  }

  async #refresh(): Promise<void> {
    const { clock, leader, metadata } = this.#deps;
    const byId = new Map(metadata.state.queues.byId);
    const all = Map.groupBy(await leader.report([...byId.keys()]), ({ id }) => id);
    const rows = [...all].map(([id, reports]): QueueRow => {
      const report = queueReport(byId.get(id)!, { reports, count: 0 });
      const { oldestMs } = report;
      const { availableMax, availableMin } = availableRangeOf(report);
      return {
        queue: report.queue,
        topic: report.topic,
        available: report.available,
        uncertain: availableMax - availableMin,
        acquired: report.acquired,
        delayed: report.delayed,
        delayedMax: reports.reduce((most, { delayed }) => Math.max(most, delayed), 0),
        redeliveries: leader.redeliveries.get(id) ?? 0,
        workers: report.workers.length,
        deadLetters: report.deadLetters + report.deadLettersPending,
        oldestMs: oldestMs === null ? 0 : Math.max(0, Math.round(clock.wallMs() - oldestMs)),
        unacceptedLost: report.unacceptedLost,
        isFull: report.isFull,
        problem: report.problem,
        blockedBy: report.blockedBy,
      };
    });
    rows.sort((a, b) => urgencyOf(b) - urgencyOf(a) || b.available - a.available);
    this.#cached = { rows: rows.slice(0, ROWS_MAX), atMs: clock.nowMs() };
  }
}

function reasonRows({ blockedBy, queue, topic }: QueueRow) {
  return BLOCKED_REASONS.map((reason) => ({
    queue,
    topic,
    reason,
    isBlocked: blockedBy.includes(reason),
  }));
}

function urgencyOf(row: QueueRow): number {
  return Number(
    row.blockedBy.length > 0 || Boolean(row.unacceptedLost) || row.delayedMax > DELAYED_MAX / 2,
  );
}
