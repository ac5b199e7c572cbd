/**
 * Schedules compaction for the partitions that this node leads: dirtiest first, one at a time, at a
 * limited rate. It also reports why partitions are blocked.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { sleep, type Timer } from "../../../world/mod.ts";
import { type BackgroundJob, RateLimit, UnavailableError } from "../../common/mod.ts";
import type { StoredRecords } from "../../records/mod.ts";
import {
  isBackedUp,
  isCompacted,
  logStartOffsetOf,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import { fetchPartition } from "../../controller/mod.ts";
import { counter, defineMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { addGap, type CleanerThread } from "./cleaner.ts";
import { type CompactionContext, DISABLED_REASON } from "./context.ts";
import { otherReplicasFor } from "./new_log.ts";
import { IDLE_PLAN, type Plan, planOf } from "./plan.ts";
import { CompactionRun } from "./run.ts";
import { statePlanOf } from "./state_plan.ts";

/** Size of one read, in bytes. Processing it blocks the main thread. */
const READ_BYTES = 128 * 1024;
/**
 * Minimum bytes charged to the rate limit per read, because small segments also have a fixed cost.
 */
const CHARGED_BYTES_MIN = 16 * 1024;
/** Interval at which a throttled run rereads the rate limit, in milliseconds. */
const RATE_CHECK_MS = 1000;
/** Maximum delay of the next check after a compacted topic seals a segment, in milliseconds. */
const CHECK_DELAY_MS = 1000;
/** Maximum number of times a failing partition's backoff doubles. */
const BACKOFF_FAILURES_MAX = 5;
/** Idle time after which the cleaner thread stops, in milliseconds. */
const IDLE_MS = 30_000;
/** Number of backup cycles after which a sealed segment that is not uploaded is reported. */
const UPLOAD_CYCLES_MAX = 5;
/** Maximum number of partitions per list in a report. */
const REPORTED_MAX = 20;

/** Dependencies of {@link Compactor}. */
export interface CompactorDeps extends CompactionContext {
  /** The name of the compactor's background job. */
  jobName: string;
  startCleaner: () => CleanerThread;
  /**
   * Whether this node is salvaging a segment of the partition. A partition has one rewrite at a
   * time.
   */
  isSalvaging: (partition: string) => boolean;
  /** Returns the names of the partitions that this compactor is responsible for. */
  partitions: () => Iterable<string>;
}

/** Conditions that prevent this node's compacted partitions from shrinking. */
export interface CompactionReport {
  /** A sample of the partitions whose compaction is blocked. */
  waiting: { partition: string; reason: string }[];
  /**
   * A sample of the partitions that have messages without a key. Compaction never removes those
   * messages.
   */
  keyless: { partition: string; messages: number }[];
}

/**
 * Runs compactions. The offsets topic has its own instance, because runs for other topics can take
 * hours.
 */
export class Compactor {
  readonly #deps: CompactorDeps;
  readonly #stop = new AbortController();
  readonly #totals = { runs: 0, failed: 0, readBytes: 0, removedBytes: 0 };
  /** The background job. It tracks failures per partition. */
  readonly #job: BackgroundJob;
  /** Plans from the last check, for the led partitions that are compacted or have a run due. */
  #plans: ReadonlyMap<string, Plan> = new Map();
  /** See `PlanView.checkedBefore`. An entry survives a change of leaders. */
  readonly #checked: Map<string, { before: number; topicEpoch: number }> = new Map();
  #running: string | null = null;
  #isWorking = false;
  #cleaner: CleanerThread | null = null;
  #lastRunMs = 0;
  /** Releases the buffer of the last read. */
  #release: (() => void) | undefined;
  /** Its rate is set before each read. */
  readonly #limit = new RateLimit(0, 0, { burstMs: 0 });
  #timer: Timer | null = null;
  #checkAtMs = Infinity;

  /** Declares the metrics of compaction, as sums over a node's compactors. */
  static metricsOf(all: readonly Compactor[]): Metrics {
    const sum = (of: (each: Compactor) => number) => () =>
      all.reduce((total, each) => total + of(each), 0);
    return [defineMetrics({
      walrus_compactions_in_progress: gauge(
        "Running compactions.",
        sum((each) => Number(each.#running !== null)),
      ),
      walrus_compactions_total: counter("Completed compactions.", sum((each) => each.#totals.runs)),
      walrus_compaction_failures_total: counter(
        "Failed compactions.",
        sum((each) => each.#totals.failed),
      ),
      walrus_compaction_read_bytes_total: counter(
        "Bytes read by compaction.",
        sum((each) => each.#totals.readBytes),
      ),
      walrus_compaction_reclaimed_bytes_total: counter(
        "Bytes removed by compaction.",
        sum((each) => each.#totals.removedBytes),
      ),
      walrus_compaction_dirty_bytes: gauge(
        "Uncompacted bytes in sealed segments of the partitions that this node leads.",
        sum((each) => each.#plans.values().reduce((bytes, plan) => bytes + plan.dirtyBytes, 0)),
      ),
      walrus_compaction_blocked_partitions: gauge(
        "Partitions whose compaction is blocked. Capped at 21. `walrus cli check` shows the reasons.",
        sum((each) => each.report.waiting.length),
      ),
    })];
  }

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: deps.jobName,
      impact:
        "partitions are not compacted, so they grow and retain overwritten and deleted values",
      advice: "It is retried automatically. See docs/operating/retention.md#compaction",
      severity: "note",
    });
  }

  start(): void {
    this.#checkIn(this.#deps.config.monitorCheckMs);
  }

  /** Handles a change to a partition's metadata, which may have sealed a segment. */
  partitionChanged(name: string): void {
    const partition = this.#deps.routes.partitionNow(name);
    if (partition === undefined) this.#checked.delete(name);
    if (partition !== undefined && isCompacted(partition.topic)) this.#checkIn(CHECK_DELAY_MS);
  }

  /**
   * Called when a log of the partition was deleted or replaced. Forgets a failure of the
   * partition's last compaction run, because that log may have been the cause.
   */
  logRemoved(name: string): void {
    this.#job.forget(name);
  }

  /** Schedules a check, unless an earlier one is already scheduled. */
  #checkIn(delayMs: number): void {
    const { clock, config } = this.#deps;
    const atMs = clock.nowMs() + delayMs;
    if (atMs >= this.#checkAtMs || this.#stop.signal.aborted) return;
    this.#checkAtMs = atMs;
    this.#timer?.cancel();
    this.#timer = clock.after(delayMs, async () => {
      this.#checkAtMs = Infinity;
      await this.#job.track(this.#check());
      if (!this.#isWorking) this.#compactDue();
      this.#checkIn(config.monitorCheckMs);
    });
  }

  stop(): void {
    this.#stop.abort(new Error("the node is shutting down"));
    this.#job.stop();
    this.#timer?.cancel();
    this.#closeCleaner();
  }

  /** The compaction section of the node's status report. */
  get report(): CompactionReport {
    const { partitions } = this.#deps.metadata.state;
    const waiting: CompactionReport["waiting"] = [];
    const keyless: CompactionReport["keyless"] = [];
    for (const [partition, plan] of this.#plans) {
      const reason = waiting.length < REPORTED_MAX ? this.#blockedReason(partition, plan) : null;
      if (reason !== null) waiting.push({ partition, reason });
      const messages = partitions.get(partition)?.compaction.keyless ?? 0;
      if (messages > 0 && keyless.length < REPORTED_MAX) keyless.push({ partition, messages });
    }
    return { waiting, keyless };
  }

  #blockedReason(partition: string, plan: Plan): string | null {
    const { isDue, isHeldBack, isWaitingForBackup } = plan;
    if (isDue && this.#deps.bytesPerSecond === 0) return DISABLED_REASON;
    const failure = isDue ? this.#job.failureOf(partition) : undefined;
    if (failure !== undefined) return failure.error.message;
    if (isHeldBack) return "a transaction is open in a sealed segment";
    return isWaitingForBackup ? "the backup has not uploaded its sealed segments yet" : null;
  }

  async #check(): Promise<void> {
    const { clock, partitions } = this.#deps;
    const plans = new Map<string, Plan>();
    await clock.scheduler.forEach(partitions(), (name) => {
      this.#endAbandonedRun(name);
      const plan = this.#planOf(name);
      if (plan !== null) plans.set(name, plan);
    });
    this.#plans = plans;
    this.#job.retain((name) => plans.get(name)?.isDue === true);
    if (!this.#isWorking && clock.nowMs() - this.#lastRunMs > IDLE_MS) this.#closeCleaner();
  }

  /**
   * Returns `null` if this node is not the leader, or the topic is not compacted and has no
   * obsolete queue state.
   */
  #planOf(name: string): Plan | null {
    const { clock, queues, routes } = this.#deps;
    const partition = routes.partitionNow(name);
    const led = routes.segments.leaderSegment(name);
    if (partition === undefined || led === undefined) return null;
    const compactsKeys = isCompacted(partition.topic);
    if (!compactsKeys && !partition.segments.some(({ stateBytes }) => stateBytes)) return null;
    const backup = isBackedUp(partition.topic) ? this.#deps.backup : null;
    const checked = this.#checked.get(name);
    const view = {
      checkedBefore: checked?.topicEpoch === partition.topicEpoch ? checked.before : 0,
      wallMs: clock.earliestWallMs(),
      lastStableOffset: led.lastStableOffset,
      highWatermark: led.highWatermark,
      uploadDelayMs: backup === null ? undefined : UPLOAD_CYCLES_MAX * backup.everyMs,
      liveBytes: () => queues.liveBytesOf(name),
    };
    const plan = compactsKeys ? planOf(partition, view) : null;
    const statePlan = plan?.isDue && !plan.needsTombstone ? null : statePlanOf(partition, view);
    return statePlan === null
      ? plan
      : { ...plan ?? IDLE_PLAN, ...statePlan, isDue: true, needsTombstone: false };
  }

  /** Ends an abandoned run in metadata, so that the nodes delete its partial segment. */
  #endAbandonedRun(name: string): void {
    const { metadata, nodeEpoch, routes } = this.#deps;
    const partition = routes.partitionNow(name);
    if (!partition?.compaction.rewrite || name === this.#running) return;
    if (this.#deps.isSalvaging(name)) return;
    const { topicEpoch, compaction: { generation, rewrite } } = partition;
    const isOrphan = routes.segments.leaderSegment(name) !== undefined &&
      !this.#isRunOnOtherNode(partition);
    if (rewrite.nodeEpoch !== nodeEpoch && !isOrphan) return;
    const runId = { partition: name, topicEpoch, generation };
    // After a failure, the next check retries.
    metadata.propose({ kind: "endCompaction", ...runId, result: null }).catch(() => {});
  }

  /**
   * Whether another live node is compacting the partition. A single-partition topic changes leaders
   * with each segment. If every new leader restarted the run, a busy topic would never be
   * compacted.
   */
  #isRunOnOtherNode({ compaction: { rewrite } }: PartitionInfo): boolean {
    const { liveness, metadata, nodeId } = this.#deps;
    if (rewrite === null || rewrite.node === nodeId) return false;
    return liveness.isLive(rewrite.node) &&
      metadata.state.nodes.get(rewrite.node)?.nodeEpoch === rewrite.nodeEpoch;
  }

  async #compactDue(): Promise<void> {
    const { bytesPerSecond, config, routes } = this.#deps;
    if (bytesPerSecond === 0) return;
    const backoff = { stepMs: config.monitorCheckMs, doublingsMax: BACKOFF_FAILURES_MAX };
    this.#isWorking = true;
    const due = [...this.#plans].filter(([, { isDue }]) => isDue)
      .sort(([, a], [, b]) => b.dirtyRatio - a.dirtyRatio);
    for (const [name] of due) {
      if (this.#stop.signal.aborted) break;
      if (this.#job.isBackingOff(name, backoff) || this.#deps.isSalvaging(name)) continue;
      const plan = this.#planOf(name);
      const partition = routes.partitionNow(name)!;
      if (plan?.isDue && !this.#isRunOnOtherNode(partition)) await this.#compact(partition, plan);
    }
    this.#isWorking = false;
  }

  async #compact(partition: PartitionInfo, plan: Plan): Promise<void> {
    const { clock, logger, startCleaner } = this.#deps;
    const { name } = partition;
    const startMs = clock.nowMs();
    let removedBytes = 0;
    this.#running = name;
    const compact = async () => {
      otherReplicasFor(this.#deps, partition); // Fail before reading if too few nodes are available.
      const run = new CompactionRun(this.#deps, {
        partition,
        plan,
        cleaner: this.#cleaner ??= startCleaner(),
        read: (range) => this.#read(partition, range),
        onSwapped: (bytes) => {
          removedBytes += bytes;
          this.#totals.removedBytes += Math.max(0, bytes);
        },
      });
      if (plan.needsTombstone && !await run.mayHaveTombstone()) {
        this.#checked.set(name, { before: plan.readBefore, topicEpoch: partition.topicEpoch });
        return;
      }
      await run.run();
      this.#totals.runs++;
      const ms = Math.round(clock.nowMs() - startMs);
      logger.log("debug", "compacted a partition", { partition: name, removedBytes, ms });
    };
    await this.#job.track(compact(), name).catch(() => {
      // Restart the cleaner thread, which may have caused the failure.
      this.#closeCleaner();
      if (!this.#stop.signal.aborted) this.#totals.failed++;
    });
    this.#releaseRead();
    this.#running = null;
    this.#lastRunMs = clock.nowMs();
    if (!this.#stop.signal.aborted) this.#endAbandonedRun(name);
  }

  async #read(
    partition: PartitionInfo,
    { end, offset }: { offset: number; end: number },
  ): Promise<StoredRecords> {
    const { routes } = this.#deps;
    this.#stop.signal.throwIfAborted();
    const from = Math.max(
      offset,
      logStartOffsetOf(routes.partitionNow(partition.name) ?? partition),
    );
    if (from >= end) return gapOf(offset, end);
    this.#releaseRead();
    const startMs = await this.#throttle();
    await this.#deps.clock.scheduler.next("background");
    const { bytes, count, firstOffset, release } = await fetchPartition(routes, partition.name, {
      offset: from,
      count: end - from,
      maxBytes: READ_BYTES,
      topicId: routes.topicIds.of(partition.topic),
    });
    const records = { bytes, firstOffset: firstOffset! };
    this.#release = release;
    if (count === 0) {
      throw new UnavailableError(`offset ${from} is not below the last stable offset yet`);
    }
    this.#totals.readBytes += bytes.length;
    this.#limit.take(Math.max(bytes.length, CHARGED_BYTES_MIN), startMs);
    return records.firstOffset > offset ? gapOf(offset, records.firstOffset) : records;
  }

  /**
   * Waits for the rate limit, which may change meanwhile. Returns the time at which the read was
   * due.
   */
  async #throttle(): Promise<number> {
    while (true) {
      const { bytesPerSecond, clock } = this.#deps;
      if (bytesPerSecond === 0) throw new UnavailableError(DISABLED_REASON);
      this.#job.progressed();
      const nowMs = clock.nowMs();
      this.#limit.change(bytesPerSecond, nowMs);
      const leftMs = this.#limit.waitMs(nowMs);
      if (leftMs > 0) await sleep(clock, Math.min(leftMs, RATE_CHECK_MS), this.#stop.signal);
      if (leftMs <= RATE_CHECK_MS) return nowMs + leftMs;
    }
  }

  #releaseRead(): void {
    this.#release?.();
    this.#release = undefined;
  }

  #closeCleaner(): void {
    this.#cleaner?.close?.();
    this.#cleaner = null;
  }
}

/** Returns gap records in place of messages below the log start offset. */
function gapOf(firstOffset: number, end: number): StoredRecords {
  const records = new RecordBatchBuilder(0);
  addGap(records, { gap: end - firstOffset, timestampMs: -1 });
  return { bytes: records.bytes, firstOffset };
}
