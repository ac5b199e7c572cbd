/**
 * Compacts the partitions that this node leads: the dirtiest first, one at a time, at a limited pace. It says what the
 * others wait for.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { type Logger, sleep, type Timer } from "../../../world/mod.ts";
import type { NewLogUpload } from "../backup/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  shareBytes,
  UnavailableError,
} from "../../common/mod.ts";
import type { StoredRecords } from "../../records/mod.ts";
import {
  copiesNeeded,
  isBackedUp,
  isCompacted,
  isInternal,
  logStartOffsetOf,
  type PartitionInfo,
  type StoredObject,
} from "../../metadata/mod.ts";
import { fetchPartition, type Routes } from "../../partitions/mod.ts";
import type { Liveness, Placer } from "../../cluster/placement/mod.ts";
import { earliestWallMs, type SegmentClock } from "../../replication/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { addGap, type CleanerThread } from "./cleaner.ts";
import { IDLE_PLAN, type Plan, planOf } from "./plan.ts";
import { CompactionRun, type RunParts } from "./run.ts";
import { statePlanOf } from "./state_plan.ts";

/** Bytes of one read. Clients wait while the node's thread handles it. */
const READ_BYTES = 128 * 1024;
/** Turns of the event loop. They are longer at a busy node, so a run slows down there, and clients go first. */
const TURNS_BETWEEN_READS = 32;
/** The least that a read counts for, since small segments cost time too. */
const CHARGED_BYTES_MIN = 16 * 1024;
/** After so long a run looks at the rate again, milliseconds. */
const PAUSE_MS_MAX = 1000;
/** After a segment of a compacted topic was sealed, the next check comes within this time, milliseconds. */
const AFTER_CHANGE_MS = 1000;
/** After so many failures in a row a partition is tried at every 2^n-th check, and no rarer. */
const BACKOFF_FAILURES_MAX = 5;
/** The cleaner's thread ends when it had no work for so long, milliseconds. */
const IDLE_MS = 30_000;
/** Number of backup cycles after which a sealed segment that isn't in the bucket is reported. */
const UPLOAD_CYCLES_MAX = 5;
/** Partitions that a report names. */
const NAMED_MAX = 20;
const SWITCHED_OFF = "log.cleaner.io.max.bytes.per.second is 0";

/** What a compactor is made from. */
export interface CompactorParts extends
  Omit<
    RunParts,
    | "carryLists"
    | "seal"
    | "carryOver"
    | "cleaner"
    | "keyBytesMax"
    | "onSwapped"
    | "others"
    | "read"
    | "upload"
  > {
  clock: SegmentClock;
  routes: Routes;
  liveness: Pick<Liveness, "availableNodes" | "isLive">;
  placer: Pick<Placer, "placeNext">;
  logger: Logger;
  jobs: BackgroundJobs;
  /** The name of its background job. */
  jobName: string;
  startCleaner: () => CleanerThread;
  /** The names of those that it looks after. */
  partitions: () => Iterable<string>;
  /** See `NodeConfig.monitorCheckMs`. */
  everyMs: number;
  /** How much is read; 0: nothing is compacted. */
  bytesPerSecond: number;
  keyBytesMax?: number | undefined;
  /** `null`: compaction doesn't wait for the bucket. */
  backup: CompactionBackup | null;
  queues: CompactionQueues;
}

/** What compaction needs of the queues, whose state is in the segments that it rewrites. */
export interface CompactionQueues {
  /** Copies the snapshot, and the lists of the segments up to this one, into the open segment. Resolves at the commit. */
  carryLists(partition: string, lastSegment: number): Promise<void>;
  /** See `StatePlanView.liveBytes`. */
  liveBytesOf(partition: string): number | null;
}

/** What compaction needs of the backup, so that it takes nothing from restore points. */
export interface CompactionBackup {
  /** Time between two backup cycles, milliseconds. */
  readonly everyMs: number;
  /** Resolves when the bucket has the log. */
  readonly upload: (log: NewLogUpload) => Promise<StoredObject>;
}

/** What keeps the compacted partitions that a node leads from shrinking. */
export interface CompactionReport {
  /** Some of the partitions that can't be compacted now. */
  waiting: { partition: string; reason: string }[];
  /** Some of the partitions with messages that have no key, and therefore stay. */
  keyless: { partition: string; messages: number }[];
}

/** A node has one for the topic of cursors, and one for all others, whose runs may take hours. */
export class Compactor {
  readonly #parts: CompactorParts;
  readonly #stop = new AbortController();
  readonly #totals = { runs: 0, failed: 0, readBytes: 0, removedBytes: 0 };
  /** Its subjects are partitions. */
  readonly #job: BackgroundJob;
  /** The partitions that this node led at the last check, if they are compacted or a run is due. */
  #plans: ReadonlyMap<string, Plan> = new Map();
  #running: string | null = null;
  #isWorking = false;
  #cleaner: CleanerThread | null = null;
  #lastRunMs = 0;
  /** Gives the memory of the last read back. */
  #release: (() => void) | undefined;
  #lastRead = { startMs: 0, bytes: 0 };
  #timer: Timer | null = null;
  #checkAtMs = Infinity;
  readonly metrics: Metrics = [
    defineRowMetrics({ rows: () => [this.#totals] }, {
      walrus_compactions_in_progress: gauge("Running compactions.", () => this.#running !== null),
      walrus_compactions_total: counter("Completed compactions.", ({ runs }) => runs),
      walrus_compaction_failures_total: counter("Failed compactions.", ({ failed }) => failed),
      walrus_compaction_read_bytes_total: counter("Bytes read by compaction.", (t) => t.readBytes),
      walrus_compaction_reclaimed_bytes_total: counter(
        "Bytes removed by compaction.",
        (t) => t.removedBytes,
      ),
      walrus_compaction_dirty_bytes: gauge(
        "Uncompacted bytes in sealed segments of the partitions that this node leads.",
        () => this.#plans.values().reduce((sum, plan) => sum + plan.dirtyBytes, 0),
      ),
      walrus_compaction_blocked_partitions: gauge(
        "Partitions that can't be compacted now, up to 20. `walrus cli check` says why.",
        () => this.report.waiting.length,
      ),
    }),
  ];

  constructor(parts: CompactorParts) {
    this.#parts = parts;
    this.#job = parts.jobs.register({
      name: parts.jobName,
      impact: "partitions are not compacted, so they grow and keep overwritten and deleted values",
      advice: 'It is retried. See "Compacted topics" in OPERATIONS.md',
      severity: "note",
    });
  }

  start(): void {
    this.#checkIn(this.#parts.everyMs);
  }

  /** Metadata of a partition has changed: a segment may have been sealed. */
  partitionChanged(name: string): void {
    const partition = this.#parts.routes.partitionNow(name);
    if (partition !== undefined && isCompacted(partition.topic)) this.#checkIn(AFTER_CHANGE_MS);
  }

  /** Unless a check comes earlier anyway. */
  #checkIn(delayMs: number): void {
    const { clock, everyMs } = this.#parts;
    const atMs = clock.nowMs() + delayMs;
    if (atMs >= this.#checkAtMs || this.#stop.signal.aborted) return;
    this.#checkAtMs = atMs;
    this.#timer?.cancel();
    this.#timer = clock.after(delayMs, async () => {
      this.#checkAtMs = Infinity;
      await this.#job.track(this.#check());
      if (!this.#isWorking) this.#work();
      this.#checkIn(everyMs);
    });
  }

  stop(): void {
    this.#stop.abort(new Error("this node stops"));
    this.#job.stop();
    this.#timer?.cancel();
    this.#closeCleaner();
  }

  /** For the node's status. */
  get report(): CompactionReport {
    const { partitions } = this.#parts.metadata.state;
    const waiting: CompactionReport["waiting"] = [], keyless: CompactionReport["keyless"] = [];
    for (const [partition, plan] of this.#plans) {
      const reason = waiting.length < NAMED_MAX ? this.#reasonToWait(partition, plan) : null;
      if (reason !== null) waiting.push({ partition, reason });
      const messages = partitions.get(partition)?.compaction.keyless ?? 0;
      if (messages > 0 && keyless.length < NAMED_MAX) keyless.push({ partition, messages });
    }
    return { waiting, keyless };
  }

  #reasonToWait(partition: string, plan: Plan): string | null {
    const { isDue, isHeldBack, isWaitingForBackup } = plan;
    if (isDue && this.#parts.bytesPerSecond === 0) return SWITCHED_OFF;
    const failure = isDue ? this.#job.failureOf(partition) : undefined;
    if (failure !== undefined) return failure.error.message;
    if (isHeldBack) return "a transaction is open in a sealed segment";
    return isWaitingForBackup ? "the backup has not uploaded its sealed segments yet" : null;
  }

  async #check(): Promise<void> {
    const { clock, partitions } = this.#parts;
    const plans = new Map<string, Plan>();
    await clock.turns.forEach(partitions(), (name) => {
      this.#maybeWithdraw(name);
      const plan = this.#planOf(name);
      if (plan !== null) plans.set(name, plan);
    });
    this.#plans = plans;
    this.#job.retain((name) => plans.get(name)?.isDue === true);
    if (!this.#isWorking && clock.nowMs() - this.#lastRunMs > IDLE_MS) this.#closeCleaner();
  }

  /** `null`: this node doesn't lead it, or it isn't compacted and has no old state of queues to remove. */
  #planOf(name: string): Plan | null {
    const { clock, queues, routes } = this.#parts;
    const partition = routes.partitionNow(name), led = routes.segments.led(name);
    if (partition === undefined || led === undefined) return null;
    const isKeyed = isCompacted(partition.topic);
    if (!isKeyed && !partition.segments.some(({ stateBytes }) => stateBytes)) return null;
    const backup = this.#backupOf(partition);
    const view = {
      wallMs: earliestWallMs(clock),
      lastStableOffset: led.lastStableOffset,
      highWatermark: led.highWatermark,
      uploadDelayMs: backup === null ? undefined : UPLOAD_CYCLES_MAX * backup.everyMs,
      liveBytes: () => queues.liveBytesOf(name),
    };
    const plan = isKeyed ? planOf(partition, view) : null;
    const statePlan = plan?.isDue ? null : statePlanOf(partition, view);
    return statePlan === null ? plan : { ...plan ?? IDLE_PLAN, ...statePlan, isDue: true };
  }

  #backupOf({ topic }: PartitionInfo): CompactionBackup | null {
    return isBackedUp(topic) ? this.#parts.backup : null;
  }

  /** Ends a run in metadata that nobody works on, so that the nodes delete the log that it has begun. */
  #maybeWithdraw(name: string): void {
    const { metadata, nodeEpoch, routes } = this.#parts;
    const partition = routes.partitionNow(name);
    if (!partition?.compaction.rewrite || name === this.#running) return;
    const { topicEpoch, compaction: { generation, rewrite } } = partition;
    const isLeft = routes.segments.led(name) !== undefined && !this.#isRunOnOtherNode(partition);
    if (rewrite.nodeEpoch !== nodeEpoch && !isLeft) return;
    const names = { partition: name, topicEpoch, generation };
    metadata.propose({ kind: "endCompaction", ...names, result: null }).catch(() => {}); // the next check tries again
  }

  /**
   * A topic with one partition gets another leader with each segment. If each of them began anew, a topic that is written
   * quickly would never be compacted.
   */
  #isRunOnOtherNode({ compaction: { rewrite } }: PartitionInfo): boolean {
    const { liveness, metadata, nodeId } = this.#parts;
    if (rewrite === null || rewrite.node === nodeId) return false;
    return liveness.isLive(rewrite.node) &&
      metadata.state.nodes.get(rewrite.node)?.nodeEpoch === rewrite.nodeEpoch;
  }

  async #work(): Promise<void> {
    const { bytesPerSecond, everyMs, routes } = this.#parts;
    if (bytesPerSecond === 0) return;
    const backoff = { stepMs: everyMs, doublingsMax: BACKOFF_FAILURES_MAX };
    this.#isWorking = true;
    const due = [...this.#plans].filter(([, { isDue }]) => isDue)
      .sort(([, a], [, b]) => b.dirtyRatio - a.dirtyRatio);
    for (const [name] of due) {
      if (this.#stop.signal.aborted) break;
      if (this.#job.isBackingOff(name, backoff)) continue;
      const plan = this.#planOf(name);
      const partition = routes.partitionNow(name)!;
      if (plan?.isDue && !this.#isRunOnOtherNode(partition)) await this.#compact(partition, plan);
    }
    this.#isWorking = false;
  }

  async #compact(partition: PartitionInfo, plan: Plan): Promise<void> {
    const { clock, keyBytesMax = shareBytes("compaction"), logger, routes, startCleaner } =
      this.#parts;
    const { name } = partition;
    // Copying the lists of queues may fill the segment that is open now.
    const first = routes.segments.led(name)!, led = () => routes.segments.led(name) ?? first;
    const startMs = clock.nowMs();
    let removedBytes = 0;
    this.#running = name;
    const compact = async () => {
      this.#othersFor(partition); // before all the reading
      const parts = {
        ...this.#parts,
        keyBytesMax,
        cleaner: this.#cleaner ??= startCleaner(),
        read: (range) => this.#read(partition, range),
        carryOver: () => led().batches.carryOver().then(() => led().queues.carryOver()),
        carryLists: (lastSegment) => this.#parts.queues.carryLists(name, lastSegment),
        seal: () => led().seal(),
        others: () => this.#othersFor(partition),
        upload: async (log) => {
          const { bytesPerSecond } = this.#parts;
          if (bytesPerSecond === 0) throw new UnavailableError(SWITCHED_OFF);
          return await this.#backupOf(partition)?.upload({ ...log, bytesPerSecond }) ?? null;
        },
        onSwapped: (bytes) => {
          removedBytes += bytes;
          this.#totals.removedBytes += Math.max(0, bytes);
        },
      } satisfies RunParts;
      await new CompactionRun(parts, partition, plan).run();
      this.#totals.runs++;
      const ms = Math.round(clock.nowMs() - startMs);
      logger.log("debug", "a partition was compacted", { partition: name, removedBytes, ms });
    };
    await this.#job.track(compact(), name).catch(() => {
      // It may be what has failed.
      this.#closeCleaner();
      if (!this.#stop.signal.aborted) this.#totals.failed++;
    });
    this.#releaseRead();
    this.#running = null;
    this.#lastRunMs = clock.nowMs();
    if (!this.#stop.signal.aborted) this.#maybeWithdraw(name);
  }

  /** @throws {UnavailableError} if too few nodes could hold a new log. */
  #othersFor(partition: PartitionInfo): number[] {
    const { liveness, metadata, nodeId, placer } = this.#parts;
    const available = liveness.availableNodes();
    const nodes = placer.placeNext(partition, nodeId).replicas.filter((id) =>
      available.includes(id)
    );
    const needed = copiesNeeded(metadata.state, partition.topic);
    if (nodes.includes(nodeId) && nodes.length >= needed) {
      return nodes.filter((id) => id !== nodeId);
    }
    throw new UnavailableError(
      `${needed} nodes must take a new log, node ${nodeId} among them; available: ${
        available.join(", ")
      }`,
    );
  }

  async #read(
    partition: PartitionInfo,
    { end, offset }: { offset: number; end: number },
  ): Promise<StoredRecords> {
    const { routes } = this.#parts;
    this.#stop.signal.throwIfAborted();
    const from = Math.max(
      offset,
      logStartOffsetOf(routes.partitionNow(partition.name) ?? partition),
    );
    if (from >= end) return gapOf(offset, end);
    this.#releaseRead();
    const startMs = await this.#untilNextRead();
    for (let turn = 0; turn < TURNS_BETWEEN_READS; turn++) await this.#parts.clock.turns.rest();
    const { bytes, count, firstOffset, release } = await fetchPartition(routes, partition.name, {
      offset: from,
      count: end - from,
      maxBytes: READ_BYTES,
      topicId: routes.topicIds.of(partition.topic),
    });
    const records = { bytes, firstOffset: firstOffset! };
    this.#release = release;
    if (count === 0) throw new UnavailableError(`offset ${from} is not decided`);
    this.#totals.readBytes += bytes.length;
    this.#lastRead = { startMs, bytes: Math.max(bytes.length, CHARGED_BYTES_MIN) };
    return records.firstOffset > offset ? gapOf(offset, records.firstOffset) : records;
  }

  /** Resolves with the time at which the read was due. An administrator may change the rate meanwhile. */
  async #untilNextRead(): Promise<number> {
    for (const { bytes, startMs } = this.#lastRead;;) {
      const { bytesPerSecond, clock } = this.#parts;
      if (bytesPerSecond === 0) throw new UnavailableError(SWITCHED_OFF);
      this.#job.progressed();
      const nowMs = clock.nowMs();
      const leftMs = Math.max(0, startMs + bytes / bytesPerSecond * 1000 - nowMs);
      if (leftMs > 0) await sleep(clock, Math.min(leftMs, PAUSE_MS_MAX), this.#stop.signal);
      if (leftMs <= PAUSE_MS_MAX) return nowMs + leftMs;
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

/** Stands for messages that a client has trimmed. */
function gapOf(firstOffset: number, end: number): StoredRecords {
  const records = new RecordBatchBuilder(0);
  addGap(records, { gap: end - firstOffset, timestampMs: -1 });
  return { bytes: records.bytes, firstOffset };
}

/** What a disk must have free for compaction to go on, bytes. Clients need the room more. */
const FREE_SPACE_BYTES_MIN = 256 * 1024 * 1024;
/** The same for the topic of cursors. Its new logs are short, and without them it would take the rest of the disk. */
const INTERNAL_FREE_SPACE_BYTES_MIN = 8 * 1024 * 1024;

/** @throws {UnavailableError} if the node's disk has too little room for more of a new log. */
export function mustHaveSpaceToCompact(
  partition: string,
  { freeBytes, nodeId }: { nodeId: number; freeBytes: number },
): void {
  const neededBytes = isInternal(partition) ? INTERNAL_FREE_SPACE_BYTES_MIN : FREE_SPACE_BYTES_MIN;
  if (freeBytes >= neededBytes) return;
  throw new UnavailableError(
    `the disk of node ${nodeId} has ${freeBytes} bytes free, and compaction needs ${neededBytes}`,
  );
}
