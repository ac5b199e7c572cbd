/**
 * The queues of the partitions that a node leads, for monitoring. The sum over all nodes is the whole.
 *
 * @module
 */

import type { QueueMetrics, QueueRow } from "../../client/report_types.ts";
import type { Clock } from "../../world/mod.ts";
import { withLimit } from "../common/mod.ts";
import type { Metadata } from "../metadata/mod.ts";
import type { LedQueues } from "./led_queues.ts";
import { queueReport } from "./queue_reports.ts";

/** Queues are looked at no more often, and whoever asks waits no longer for it, milliseconds. */
const AGE_MS_MAX = 5000;
const WAIT_MS_MAX = 200;
/** Queues in the metrics: those with problems, then those with most waiting messages. */
const ROWS_MAX = 1000;

/** What the numbers come from. */
export interface QueueMeterParts {
  readonly clock: Clock;
  readonly metadata: Pick<Metadata, "state">;
  readonly led: Pick<LedQueues, "lost" | "report">;
}

/** One per node. */
export class QueueMeter {
  readonly #parts: QueueMeterParts;
  #known = { rows: [] as QueueRow[], atMs: -Infinity };
  #looking: Promise<void> | null = null;

  constructor(parts: QueueMeterParts) {
    this.#parts = parts;
  }

  /** Never rejects. */
  async now(): Promise<QueueMetrics> {
    const { clock, led, metadata } = this.#parts;
    if (metadata.state.queues.byId.size === 0) return { lost: led.lost, led: [] };
    if (clock.nowMs() - this.#known.atMs > AGE_MS_MAX) {
      this.#looking ??= this.#look().finally(() => this.#looking = null);
      await withLimit(clock, WAIT_MS_MAX, this.#looking);
    }
    return { lost: led.lost, led: this.#known.rows };
  }

  async #look(): Promise<void> {
    const { clock, led, metadata } = this.#parts;
    const byId = new Map(metadata.state.queues.byId);
    const all = Map.groupBy(await led.report([...byId.keys()]), ({ id }) => id);
    const rows = [...all].map(([id, reports]): QueueRow => {
      const {
        deadLetters,
        delayed,
        dying,
        isFull,
        oldestMs,
        problem,
        queue,
        retried,
        taken,
        topic,
        waiting,
        workers,
      } = queueReport(byId.get(id)!, { reports, count: 0 });
      return {
        ...{ queue, topic, waiting, taken, delayed, retried, problem, workers: workers.length },
        ...{ dead_letters: deadLetters + dying, is_full: isFull },
        oldest_ms: oldestMs === null ? 0 : Math.max(0, Math.round(clock.wallMs() - oldestMs)),
      };
    });
    const isStuck = ({ is_full, problem }: QueueRow) => Number(is_full || problem !== null);
    rows.sort((a, b) => isStuck(b) - isStuck(a) || b.waiting - a.waiting);
    this.#known = { rows: rows.slice(0, ROWS_MAX), atMs: clock.nowMs() };
  }
}
