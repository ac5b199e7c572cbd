/**
 * Aggregates the partition reports of a queue. This module is pure.
 *
 * @module
 */

import type { QueueInfo } from "../../metadata/mod.ts";
import type { PartitionQueueReport, QueueNumbers } from "./queue_messages.ts";

/** Maximum number of workers in a report. Those with the most acquired messages are listed. */
const WORKERS_MAX = 100;

/** The statistics of a queue across all partitions of its topic. */
export interface QueueReport extends QueueNumbers {
  /** Never reused, also if the queue is created again. */
  readonly id: number;
  readonly unacceptedLost: number;
  readonly behindTransaction: number;
  readonly queue: string;
  readonly topic: string;
  readonly isShareGroup: boolean;
  /** The reports of the partitions that responded, sorted by index. */
  readonly partitions: readonly PartitionQueueReport[];
  /** Number of partitions that didn't respond. The totals exclude them. */
  readonly unavailable: number;
}

/** Returns the bounds of the number of available messages. */
export function availableRangeOf(
  { available, availableMax, availableMin = 0, delayed }: QueueNumbers,
): { availableMin: number; availableMax: number } {
  return { availableMin, availableMax: availableMax ?? available + delayed };
}

/** Sums the partition reports of a queue. `count` is the expected number of partitions. */
export function queueReport(
  { id, isShareGroup, name, topic }: QueueInfo,
  { count, reports }: { reports: readonly PartitionQueueReport[]; count: number },
): QueueReport {
  // During a leader change, both leaders may report the same partition.
  const partitions = [...new Map(reports.map((each) => [each.partition, each])).values()]
    .sort((a, b) => a.partition - b.partition);
  const sum = (of: (report: PartitionQueueReport) => number) =>
    partitions.reduce((total, report) => total + of(report), 0);
  const workers = new Map<string, number>();
  for (const { acquired, worker } of partitions.flatMap((report) => report.workers)) {
    workers.set(worker, (workers.get(worker) ?? 0) + acquired);
  }
  const oldestMs = partitions.reduce((ms, each) => Math.min(ms, each.oldestMs ?? ms), Infinity);
  return {
    id,
    queue: name,
    topic,
    isShareGroup,
    partitions,
    unavailable: Math.max(0, count - partitions.length),
    available: sum(({ available }) => available),
    availableMin: sum((report) => availableRangeOf(report).availableMin),
    availableMax: sum((report) => availableRangeOf(report).availableMax),
    acquired: sum(({ acquired }) => acquired),
    delayed: sum(({ delayed }) => delayed),
    deadLettersPending: sum(({ deadLettersPending }) => deadLettersPending),
    deadLetters: sum(({ deadLetters }) => deadLetters),
    finished: sum(({ finished = 0 }) => finished),
    retriedTotal: sum(({ retriedTotal }) => retriedTotal),
    deadTotal: sum(({ deadTotal }) => deadTotal),
    lostTotal: sum(({ lostTotal }) => lostTotal),
    unacceptedLost: sum(({ unacceptedLost = 0 }) => unacceptedLost),
    behindTransaction: sum(({ behindTransaction = 0 }) => behindTransaction),
    oldestMs: oldestMs === Infinity ? null : oldestMs,
    isFull: partitions.some(({ isFull }) => isFull),
    problem: partitions.find(({ problem }) => problem !== null)?.problem ?? null,
    blockedBy: [...new Set(partitions.flatMap(({ blockedBy }) => blockedBy))],
    workers: [...workers].sort((a, b) => b[1] - a[1]).slice(0, WORKERS_MAX)
      .map(([worker, acquired]) => ({ worker, acquired })),
  };
}

/** Returns the report for a partition that has never had a message. */
export function emptyReport(id: number, partition: number): PartitionQueueReport {
  return {
    id,
    partition,
    start: 0,
    end: 0,
    available: 0,
    acquired: 0,
    delayed: 0,
    deadLettersPending: 0,
    deadLetters: 0,
    retriedTotal: 0,
    deadTotal: 0,
    lostTotal: 0,
    oldestMs: null,
    isFull: false,
    problem: null,
    blockedBy: NONE,
    workers: NONE,
    deadLetterRanges: NONE,
  };
}

const NONE: readonly never[] = [];
