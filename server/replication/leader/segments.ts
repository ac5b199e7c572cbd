/**
 * The segments that a node leads. It opens the segments that metadata assigns to this node, and
 * ends those that the node no longer leads.
 *
 * @module
 */

import { CorruptionError, DiskFullError, type Log } from "../../../storage/mod.ts";
import { type Timer, TurnTasks } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  READ_BYTES_MAX,
  UnavailableError,
  withLimit,
} from "../../common/mod.ts";
import {
  estimatedSnapshotBytes,
  isCompacted,
  isInternal,
  METADATA_SOFT_LIMIT_RATIO,
  openSegmentOf,
  type PartitionInfo,
  promotedEndOf,
  type SegmentInfo,
  segmentOf,
  type TopicInfo,
} from "../../metadata/mod.ts";
import type { Fences, Replicas } from "../follower/mod.ts";
import { ValueBatches } from "../../records/mod.ts";
import { earliestWallMs, OpenSegment, requestRecovery } from "./open_segment.ts";
import {
  DELETED_CHECKS_MIN,
  enforcedRetentionOf,
  entryBytesOf,
  firstRetained,
  isBelowLogStart,
  localSealAgeMs,
  openAgeMsMax,
  type OpenSize,
  shouldSealBySize,
  shouldSealForState,
  type Unpinning,
  unpinningOf,
} from "./retention.ts";
import {
  AggregatedLog,
  emitterOf,
  logNameOf,
  type Manifests,
  openSegmentLog,
  PRODUCER_IDLE_MS_MIN,
  type SegmentEmitter,
  type SegmentTarget,
  type StoredLogs,
} from "../segment/mod.ts";
import { defineMetrics, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import type { SegmentContext } from "./segment_context.ts";
import { SEGMENT_WARNINGS } from "./segment_warnings.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import { StreamWindow } from "./stream_window.ts";
import { DelayLimit } from "../flow_control/mod.ts";

/** Interval at which busy segments time out appends and free memory, in milliseconds. */
const MAINTENANCE_MS = 250;

/**
 * Maximum number of segments per maintenance interval that send their followers a request with only
 * the new high watermark. With thousands of active partitions, unlimited updates would cost as much
 * as replicating the records. A delay is harmless: a follower that needs the high watermark for a
 * read asks the leader.
 */
const PROPAGATIONS_MAX = 64;
/**
 * Maximum number of busy segments that are maintained per interval. Above that, they are served
 * round-robin.
 */
const MAINTAINED_MAX = 1024;
/**
 * Estimated cost of opening a segment, in milliseconds. A node may be assigned thousands at once.
 * If it opened them without yielding, its peers would declare it down.
 */
const OPEN_COST_MS = 1 / 16;
/**
 * Maximum number of segments that the periodic check, maintenance or a shutdown seals at once.
 * Segments that wait for their turn keep accepting appends. A joining node can trigger thousands of
 * seals. Without a limit, they would block the event loop, because Raft applies all seals of one
 * commit in one turn.
 */
const SEAL_BATCH_SIZE = 128;
/**
 * Maximum wait for a seal before the next one starts, in milliseconds. A segment may never reach
 * its write quorum.
 */
const SEAL_WAIT_MS_MAX = 250;

/** Placement decisions that the periodic check needs for the partitions that this node leads. */
export interface PlacementAdvice {
  /**
   * Whether the next segment needs a different replica set from `replicas`, the set of the open
   * segment.
   */
  isMisplaced(partition: PartitionInfo, replicas: readonly number[]): boolean;
  /** The node that leadership should be transferred to, or `null`. */
  nextLeaderOf(partition: PartitionInfo): number | null;
}

/**
 * Owns an {@link OpenSegment} for each segment that metadata assigns to this node epoch, and
 * applies retention.
 */
export class Segments {
  readonly replicas: Replicas;
  readonly #context: SegmentContext;
  readonly #fences: Fences;
  /** Tracks failures per partition. */
  readonly #retentionJob: BackgroundJob;
  readonly #leaderSegments: Map<string, OpenSegment> = new Map();
  /**
   * A writer whose segment has ended with local writes still pending, which indicates a stalled
   * disk.
   */
  #stalledWriter: SegmentWriter | null = null;
  /** Partitions whose segment is being opened. */
  readonly #opening: Set<string> = new Set();
  /** The subset of `#opening` that is waiting for the scheduler. */
  readonly #toOpen: string[] = [];
  /** Segments with appends or replicas that need maintenance. */
  readonly #busy: Set<OpenSegment> = new Set();
  /** Segments whose followers may not have the current high watermark. */
  readonly #toPropagate: Set<OpenSegment> = new Set();
  #timer: Timer | null = null;
  #isHandingOver = false;
  /**
   * Number of consecutive checks at which all of a segment's messages were below the log start
   * offset.
   */
  readonly #deletedChecks: WeakMap<OpenSegment, number> = new WeakMap();
  #isStopped = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_leader_partitions: gauge(
        "Partitions that this node leads.",
        () => this.#leaderSegments.size,
      ),
      walrus_leader_lease_valid: gauge(
        "1 if this node holds the lease that it needs to accept writes as a leader.",
        () => this.#context.leases.isValid,
      ),
      walrus_segment_replicas: gauge(
        "Segment replicas on this node's disk.",
        () => this.replicas.replicaCount,
      ),
    }),
    defineRowMetrics({
      rows: () => Object.entries(this.replicationLag).map(([peer, lag]) => ({ peer, lag })),
      labels: ["peer"],
    }, {
      walrus_replication_lag_records: gauge(
        "Records by which a follower lags behind this node, in the partition with the highest lag.",
        ({ lag }) => lag,
      ),
    }),
  ];

  constructor(
    context: Omit<
      SegmentContext,
      "rolloverJob" | "values" | "turn" | "warnings" | "windowOf"
    >,
    deps: { replicas: Replicas; fences: Fences; jobs: BackgroundJobs },
  ) {
    const { clock } = context;
    const windows = new Map<number, StreamWindow>();
    this.#context = {
      ...context,
      values: new ValueBatches(context),
      turn: new TurnTasks(clock),
      windowOf: (node) => {
        const window = windows.get(node) ?? new StreamWindow(new DelayLimit(context));
        windows.set(node, window);
        return window;
      },
      warnings: new AggregatedLog(context, SEGMENT_WARNINGS),
      rolloverJob: deps.jobs.register({
        name: "rollover",
        impact: "a segment can't be sealed or opened, so its partition accepts no appends",
        advice: "Check the node's disk, and its connections to the other nodes",
      }),
    };
    this.#retentionJob = deps.jobs.register({
      name: "retention",
      impact: "expired messages are not deleted",
      advice: "Monitor the free disk space. See docs/operating/retention.md",
    });
    this.replicas = deps.replicas;
    this.#fences = deps.fences;
  }

  /** Opens the segments that metadata currently assigns to this node. */
  start(): void {
    this.metadataChanged();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.replicas.stop();
    for (const segment of this.#leaderSegments.values()) segment.end("the node is shutting down");
    this.#leaderSegments.clear();
    this.#context.warnings.flush();
  }

  /**
   * Whether this node has recent quorum contact. Otherwise any leader in its metadata may have been
   * replaced.
   */
  get hasLease(): boolean {
    return this.#context.leases.isValid;
  }

  /** The partition's open segment, if this node leads it and has opened it. */
  leaderSegment(partition: string): OpenSegment | undefined {
    return this.#leaderSegments.get(partition);
  }

  /** All open segments that this node leads, by partition. */
  get allLeaderSegments(): ReadonlyMap<string, OpenSegment> {
    return this.#leaderSegments;
  }

  /** For each follower, its maximum lag in log records over the segments that this node leads. */
  get replicationLag(): Record<number, number> {
    const lag: Record<number, number> = {};
    for (const { replicas, writer } of this.#leaderSegments.values()) {
      for (const id of replicas) {
        if (id !== this.#context.nodeId) lag[id] = Math.max(lag[id] ?? 0, writer.lagOf(id));
      }
    }
    return lag;
  }

  /**
   * Target size of the records in one response to another replica, in bytes. A larger append is
   * sent unsplit.
   */
  get messageBytes(): number {
    return this.#context.limits.messageBytes ?? READ_BYTES_MAX;
  }

  /**
   * Returns the log of the local replica of a segment.
   * @throws {UnavailableError} if there is none.
   */
  requireReplica(target: SegmentTarget): Log {
    const log = this.#context.store.get(logNameOf(target));
    if (log) return log;
    throw new UnavailableError(
      `no local replica of segment ${target.segment} of ${target.partition}`,
    );
  }

  /** Number of messages in the local replica, whether committed or not. */
  localMessageCount(target: SegmentTarget): number {
    return this.#context.store.get(logNameOf(target))?.endOffset ?? 0;
  }

  /** Opens logs in the bucket. Absent on a node without a bucket. */
  get storedLogs(): StoredLogs | undefined {
    return this.#context.storedLogs;
  }

  /** Reads segment manifests from the bucket. Absent on a node without a bucket. */
  get manifests(): Manifests | undefined {
    return this.#context.manifests;
  }

  /**
   * Returns the event emitter for local reads of a segment, or `undefined` if there is no listener.
   */
  emitterOf(target: SegmentTarget): SegmentEmitter {
    return emitterOf(this.#context.events, target);
  }

  /** Reconciles all partitions with metadata. */
  metadataChanged(): void {
    const { partitions } = this.#context.metadata.state;
    // A snapshot doesn't list deleted partitions, so also check the partitions that this node
    // leads.
    for (const name of [...this.#leaderSegments.keys()]) {
      if (!partitions.has(name)) this.partitionChanged(name, null);
    }
    for (const name of partitions.keys()) this.partitionChanged(name, null);
  }

  /**
   * Handles a metadata change of one segment, or of any segment of the partition if `segment` is
   * `null`.
   */
  partitionChanged(name: string, segment: number | null): void {
    const partition = this.#context.metadata.state.partitions.get(name);
    if (!partition) {
      this.#leaderSegments.get(name)?.end("the partition was deleted");
      this.#leaderSegments.delete(name);
      return;
    }
    if (partition.index === partition.topic.earlierCounts[0]?.partitions) {
      this.#onGrowth(partition.topic);
    }
    const open = openSegmentOf(partition);
    const led = this.#leaderSegments.get(name);
    if (led && (led.number !== open.number || !this.#isOwnedLocally(open))) {
      this.#leaderSegments.delete(name);
      if (led.number === open.number || !led.isSealingLocally) this.#logLeadershipLost(name, led);
      led.end("another node started to seal it");
      const committed = led.highWatermark - led.baseOffset;
      const info = segmentOf(partition, led.number);
      if (info?.generation === 0 && committed > (info.count ?? 0)) {
        const target = { partition: name, segment: led.number };
        this.replicas.inheritCommitted(target, { committed, transactions: led.transactions });
      }
      if (led.writer.isDiskLagging && !this.#stalledWriter?.isDiskLagging) {
        this.#stalledWriter = led.writer;
      }
      // The writer may have appended after the seal was applied locally.
      this.replicas.recheck(partition, led.number);
    }
    this.replicas.partitionChanged(partition, segment);
    if (this.#leaderSegments.has(name) || this.#opening.has(name) || !this.#isOwnedLocally(open)) {
      return;
    }
    this.#opening.add(name);
    this.#scheduleOpen(name);
  }

  /**
   * Seals a compacted topic's segments, so that key lookups know what was written before it grew.
   */
  #onGrowth(topic: TopicInfo): void {
    for (const { name } of isCompacted(topic) ? topic.partitions : []) {
      const segment = this.#leaderSegments.get(name);
      if (segment !== undefined && segment.partitionCount < topic.partitions.length) segment.seal();
    }
  }

  /** Opens a waiting segment when the scheduler admits it. */
  #scheduleOpen(name: string): void {
    this.#toOpen.push(name);
    const open = () => {
      // Newest first: a busy partition's next segment must not wait for thousands of new
      // partitions.
      const name = this.#toOpen.pop()!;
      const partition = this.#context.metadata.state.partitions.get(name);
      if (partition && !this.#isStopped && this.#isOwnedLocally(openSegmentOf(partition))) {
        this.#open(partition);
      } else this.#opening.delete(name);
    };
    const turn = this.#context.clock.scheduler.admit("takeover", OPEN_COST_MS);
    if (turn === undefined) open();
    else turn.then(open);
  }

  /**
   * The periodic check of the segments that this node leads. It retries failed opens and seals. It
   * also seals open segments that should move to other nodes, or whose data is due for deletion. It
   * yields to the event loop, so partitions may be created or deleted meanwhile.
   *
   * Returns the number of segments that it sealed only to move their leadership to another node. It
   * visits the most recently opened segments first. Those tend to belong to busy partitions, so
   * rebalancing moves them, and idle partitions keep their leader.
   */
  async check(advice: PlacementAdvice): Promise<number> {
    const { clock, metadata } = this.#context;
    const names = metadata.state.partitions.keys();
    await clock.scheduler.forEach(names, (name) => this.#checkLeader(name));
    this.#retentionJob.retain((name) => this.#leaderSegments.has(name));
    this.#context.rolloverJob.retain((name) => {
      const partition = metadata.state.partitions.get(name);
      return partition !== undefined && this.#isOwnedLocally(openSegmentOf(partition));
    });
    const dateMs = earliestWallMs(clock);
    const isMetadataLarge = estimatedSnapshotBytes(metadata.state) >=
      METADATA_SOFT_LIMIT_RATIO * (this.#context.limits.metadataBytes ?? Infinity);
    const seals: Promise<void>[] = [];
    let transferred = 0;
    await clock.scheduler.forEach([...this.#leaderSegments.keys()].reverse(), (name) => {
      const segment = this.#leaderSegments.get(name);
      if (segment === undefined) return;
      const wasSealed = segment.isSealingLocally;
      if (this.#checkSegment(name, segment, { dateMs, advice, isMetadataLarge })) {
        transferred++;
      }
      if (!wasSealed && segment.isSealingLocally) seals.push(segment.seal());
      if (seals.length < SEAL_BATCH_SIZE) return;
      return withLimit(clock, SEAL_WAIT_MS_MAX, Promise.all(seals.splice(0))).then(() => {});
    });
    return transferred;
  }

  /**
   * Retries opening the partition's segment. Metadata changes handle all other cases immediately.
   */
  #checkLeader(name: string): void {
    const partition = this.#context.metadata.state.partitions.get(name);
    if (partition === undefined || this.#isStopped) return;
    const open = openSegmentOf(partition);
    const isLedLocally = this.#leaderSegments.get(name)?.number === open.number;
    if (isLedLocally !== this.#isOwnedLocally(open)) this.partitionChanged(name, null);
  }

  /** Checks one segment. Returns whether it started a segment roll only to transfer leadership. */
  #checkSegment(
    name: string,
    segment: OpenSegment,
    { dateMs, advice, isMetadataLarge }: {
      dateMs: number;
      advice: PlacementAdvice;
      isMetadataLarge: boolean;
    },
  ): boolean {
    segment.check();
    const partition = this.#context.metadata.state.partitions.get(name)!;
    const open = openSizeOf(segment);
    // Always call `isOlderThan`: it records when the first message arrived.
    const retention = enforcedRetentionOf(partition.topic);
    const isOld = segment.isOlderThan(retention.ms ?? Infinity, dateMs);
    const isOversize = shouldSealBySize(partition, open);
    const hasBucket = this.#context.storedLogs !== undefined;
    const ageMsMax = Math.min(
      openAgeMsMax(partition.topic, { hasBucket, isMetadataLarge }),
      hasBucket ? localSealAgeMs(partition, { ...open, isMetadataLarge }) : Infinity,
    );
    const isDue = segment.isOlderThan(ageMsMax, dateMs) ||
      shouldSealForState(segment.writer.committed);
    const isDeleted = this.#hasStayedBelowLogStart(partition, segment);
    // Placement advice is rate-limited, so don't request it for a segment that is being sealed.
    const isMisplaced = () =>
      !segment.isSealingLocally && advice.isMisplaced(partition, segment.replicas);
    if (isOld || isOversize || isDue || isDeleted || isMisplaced()) segment.seal();
    // Call this even for a segment that is being sealed: metadata still counts this node as its
    // leader.
    const nextLeader = advice.nextLeaderOf(partition);
    const isTransferred = nextLeader !== null && !segment.isSealingLocally;
    if (isTransferred) segment.seal(nextLeader);
    const wallMs = retention.ms === null ? 0 : dateMs;
    const promotedEnd = promotedEndOf(this.#context.metadata.state, partition);
    const first = firstRetained(partition, { ...open, promotedEnd, wallMs });
    if (first <= partition.segments[0]!.number) this.#retentionJob.forget(name);
    else this.#retentionJob.run(() => this.#trim(partition, segment, first), name);
    const unpinning = unpinningOf(partition, { ...open, wallMs: dateMs });
    if (unpinning !== null && !segment.isSealingLocally) this.#unpin(name, segment, unpinning);
    return isTransferred;
  }

  /** Counts one check. See {@link DELETED_CHECKS_MIN}. */
  #hasStayedBelowLogStart(partition: PartitionInfo, segment: OpenSegment): boolean {
    if (!isBelowLogStart(partition, openSizeOf(segment))) {
      this.#deletedChecks.delete(segment);
      return false;
    }
    const checks = (this.#deletedChecks.get(segment) ?? 0) + 1;
    this.#deletedChecks.set(segment, checks);
    return checks >= DELETED_CHECKS_MIN;
  }

  /**
   * Copies producer and queue state to the open segment, so that the sealed segments that hold it
   * can be offloaded.
   */
  async #unpin(partition: string, segment: OpenSegment, unpinning: Unpinning): Promise<void> {
    try {
      if (unpinning.hasProducers) await segment.batches.carryOver({ evenIfEmpty: true });
      if (unpinning.hasQueues) await segment.queues.carryOver({ evenIfEmpty: true });
      if (unpinning.mustSeal) await segment.seal();
    } catch (error) {
      if (segment.hasEnded || segment.isSealingLocally) return;
      this.#context.warnings.add(
        "notUnpinned",
        { partition, segment: segment.number },
        { reason: (error as Error).message },
      );
    }
  }

  /** Deletes the segments before `firstSegment`, which retention has expired. */
  async #trim(
    partition: PartitionInfo,
    segment: OpenSegment,
    firstSegment: number,
  ): Promise<void> {
    const { beforeTrim, metadata } = this.#context;
    const { name } = partition;
    const limitsOf = () =>
      JSON.stringify(enforcedRetentionOf((metadata.state.partitions.get(name) ?? partition).topic));
    const { baseOffset } = partition.segments.findLast(({ number }) => number <= firstSegment)!;
    const preparing = beforeTrim?.(name, baseOffset);
    if (preparing) {
      const limits = limitsOf();
      // During the wait, the retention may have been raised, and the segment may have rolled.
      if (!await preparing || limitsOf() !== limits) return;
      segment = this.#leaderSegments.get(name) ?? segment;
    }
    // Preserve the producer state. Otherwise a concurrent retry would be stored as a duplicate.
    const producersSegment = partition.producersSegment ?? Infinity;
    if (
      producersSegment < firstSegment && !await this.#mayDeleteProducerState(partition, segment)
    ) {
      firstSegment = producersSegment;
    }
    if (firstSegment <= partition.segments[0]!.number) return;
    // Preserve the queue state. Otherwise the next leader would redeliver all messages.
    if ((partition.queuesSegment ?? Infinity) < firstSegment) await segment.queues.carryOver();
    await metadata.propose({
      kind: "trimPartition",
      partition: name,
      firstSegment,
      firstOffset: 0,
    });
  }

  /**
   * Copies the producer state to the open segment, and returns whether retention may now delete the
   * sealed segment that held it.
   *
   * On a full disk the copy fails, but deleting that segment may be the only way to free space.
   * Unless a transaction is open, the deletion is then allowed without the copy, one hour after the
   * segment was sealed. Its producers have been idle for that long, so none is expected to retry a
   * batch.
   */
  async #mayDeleteProducerState(partition: PartitionInfo, segment: OpenSegment): Promise<boolean> {
    const { clock } = this.#context;
    try {
      await segment.batches.carryOver();
      return true;
    } catch (error) {
      // Never drop the state of an open transaction.
      if (!(error instanceof DiskFullError) || partition.firstUnstableOffset !== null) throw error;
      const { sealedMs } = segmentOf(partition, partition.producersSegment!)!;
      return sealedMs > 0 && earliestWallMs(clock) - sealedMs >= PRODUCER_IDLE_MS_MIN;
    }
  }

  /**
   * Called when a read finds a corrupt frame in a local replica. Only a sealed segment can be
   * repaired.
   */
  damaged({ partition, segment }: SegmentTarget): void {
    if (this.#isStopped) return;
    const led = this.#leaderSegments.get(partition);
    if (led?.number === segment) led.seal();
    else this.#checkLeader(partition);
    this.replicas.repairCorrupt();
  }

  /**
   * Called when the local replica is fenced. Stops the segment's writer if this node is the leader.
   */
  fenced(partition: string, segment: number): void {
    const led = this.#leaderSegments.get(partition);
    if (led?.number !== segment) return;
    this.#logLeadershipLost(partition, led);
    led.end("it was fenced by a recovery");
  }

  /**
   * Logs that a recovery has taken over the segment. If the writer abandoned it earlier, that is
   * already logged.
   */
  #logLeadershipLost(partition: string, { number: segment, writer }: OpenSegment): void {
    if (writer.isAbandoned) return;
    this.#context.warnings.add("leadershipLost", { partition, segment }, {});
  }

  /**
   * Controlled shutdown: seals the segments that this node leads, so that other nodes lead the next
   * ones. It stops if no other node can take over. Segments that are assigned to this node later
   * are sealed too, or their partitions would accept no appends until a failover. That happens if
   * another node chooses this one before it learns of the shutdown.
   *
   * @param options `isLast`: the node stops after this call, even if seals are pending. All
   * segments then reject appends immediately, so that other nodes get a definite failure and retry
   * on the next leader.
   */
  async handOver({ isLast = false }: { isLast?: boolean } = {}): Promise<void> {
    this.#isHandingOver = true;
    if (isLast) {
      for (const { writer } of this.#leaderSegments.values()) writer.close().catch(() => {});
    }
    const { clock, metadata } = this.#context;
    const seals: Promise<void>[] = [];
    // Seal internal topics first: their leader coordinates groups and transactions.
    for (const [name, segment] of this.#leaderSegments) {
      if (isInternal(name) && this.#hasSuccessor(metadata.state.partitions.get(name)!)) {
        segment.seal();
      }
    }
    const led = this.#leaderSegments.entries();
    const sealWorker = async () => {
      for (const [name, segment] of led) {
        if (!this.#hasSuccessor(metadata.state.partitions.get(name)!)) return;
        const sealed = segment.seal();
        seals.push(sealed);
        await withLimit(clock, SEAL_WAIT_MS_MAX, sealed);
      }
    };
    await Promise.all(Array.from({ length: SEAL_BATCH_SIZE }, sealWorker));
    await Promise.all(seals);
  }

  /**
   * Whether another node would lead the next segment. Without this check, the last node in a
   * cluster-wide shutdown would repeatedly transfer each partition to itself.
   */
  #hasSuccessor(partition: PartitionInfo): boolean {
    return this.#context.placeNext(partition, { leadership: "leave" }).leader !==
      this.#context.nodeId;
  }

  /** ⛔ Only the node epoch that metadata names may write, and only until the seal starts. */
  #isOwnedLocally(open: SegmentInfo): boolean {
    const { nodeId, nodeEpoch } = this.#context;
    return open.leader === nodeId && open.leaderNodeEpoch === nodeEpoch && !open.isSealing;
  }

  async #open(partition: PartitionInfo): Promise<void> {
    const { store, logger, rolloverJob } = this.#context;
    const info = openSegmentOf(partition);
    const target = { partition: partition.name, segment: info.number };
    try {
      if (this.#fences.has(logNameOf(target)) || !this.#mayWrite(target)) return;
      // The local disk is still stalled. Fail over immediately, before clients block on it.
      if (info.replicas.length > 1 && this.#isDiskUnresponsive()) {
        requestRecovery(this.#context, target);
        return;
      }
      const log = openSegmentLog(store, target, partition.topic.durability);
      const segment = await OpenSegment.open(this.#context, partition, {
        log,
        onBusy: (segment) => {
          this.#busy.add(segment);
          this.#armMaintenance();
        },
      });
      this.#leaderSegments.set(partition.name, segment);
      rolloverJob.succeeded(partition.name);
      this.#emitOpened(target, segment);
      segment.loadFirstUnstableOffset();
      if (this.#isHandingOver && this.#hasSuccessor(partition)) segment.seal();
      else if (log.damage.length > 0) segment.seal();
    } catch (error) {
      rolloverJob.failed(error, partition.name);
      logger.log("error", "failed to open a segment as leader", {
        ...target,
        reason: (error as Error).message,
      });
      if (error instanceof CorruptionError) requestRecovery(this.#context, target);
    } finally {
      this.#opening.delete(partition.name);
    }
    // During the open, the segment may have been fenced, or metadata may have changed. A snapshot
    // replaces the `PartitionInfo` object.
    if (this.#fences.has(logNameOf(target))) this.fenced(partition.name, info.number);
    const current = this.#context.metadata.state.partitions.get(partition.name);
    if (!current || openSegmentOf(current) !== info || !this.#isOwnedLocally(info)) {
      this.partitionChanged(partition.name, null);
    }
  }

  /** Whether the local disk is still stalled on the writes of a segment that has failed over. */
  #isDiskUnresponsive(): boolean {
    if (!this.#stalledWriter?.isDiskLagging) this.#stalledWriter = null;
    return this.#stalledWriter?.isDiskUnresponsive ?? false;
  }

  /**
   * Whether this node may write to its replica of a segment that it leads. Returns false while the
   * starting node hasn't yet determined which replicas are *uncertain*, which means that they may
   * have lost acknowledged records.
   *
   * ⛔ For an uncertain replica, it returns false and requests a recovery, which seals the segment
   * and records possible data loss. If the writer resumed instead, that loss would go unreported.
   * This arises only for a segment with a single replica, since a restarted node resumes no others.
   */
  #mayWrite(target: SegmentTarget): boolean {
    const certainty = this.replicas.certaintyOf(target);
    if (certainty === "uncertain") requestRecovery(this.#context, target);
    return certainty === "certain";
  }

  /** Emits no event if a metadata change or a fence has ended the segment meanwhile. */
  #emitOpened(target: SegmentTarget, segment: OpenSegment): void {
    const { events, metadata } = this.#context;
    const partition = metadata.state.partitions.get(target.partition);
    const open = partition && openSegmentOf(partition);
    if (
      open?.number !== target.segment || !this.#isOwnedLocally(open) ||
      this.#fences.has(logNameOf(target))
    ) return;
    const length = segment.writer.log.endPosition;
    emitterOf(events, target)?.({ kind: "openWriter", length });
  }

  /**
   * Schedules maintenance of the busy segments. The timer runs from the first append until all
   * segments are idle.
   */
  #armMaintenance(): void {
    if (this.#timer !== null || this.#isStopped) return;
    this.#timer = this.#context.clock.after(MAINTENANCE_MS, () => {
      this.#timer = null;
      const nowMs = this.#context.clock.nowMs();
      const checked: OpenSegment[] = [];
      let sealCount = 0;
      for (const segment of this.#busy) {
        if (checked.length === MAINTAINED_MAX) break;
        checked.push(segment);
        if (segment.needsNewSegment && sealCount++ < SEAL_BATCH_SIZE) {
          // Keep the leadership, or it could rotate to the follower that has only just restarted.
          segment.seal(this.#context.nodeId);
        }
        const isIdle = segment.hasEnded || segment.maintain(nowMs);
        if (isIdle && !segment.needsNewSegment) this.#busy.delete(segment);
        if (!segment.isCommitPropagated) this.#toPropagate.add(segment);
      }
      this.#propagateCommits();
      // Move the segments that are still busy to the end of the queue.
      if (checked.length < this.#busy.size) {
        for (const segment of checked) if (this.#busy.delete(segment)) this.#busy.add(segment);
      }
      if (this.#busy.size + this.#toPropagate.size > 0) this.#armMaintenance();
    });
  }

  /** Propagates high watermarks, longest-waiting segments first. */
  #propagateCommits(): void {
    let propagated = 0;
    for (const segment of this.#toPropagate) {
      if (propagated === PROPAGATIONS_MAX) return;
      this.#toPropagate.delete(segment);
      // A later append may have carried the high watermark already.
      if (segment.hasEnded || segment.isCommitPropagated) continue;
      segment.propagateCommit();
      propagated++;
    }
  }
}

/**
 * Returns the size of the open segment for retention. ⛔ Counts only committed messages, because
 * retention must not delete older messages on account of newer messages that may still be lost.
 */
export function openSizeOf({ writer }: OpenSegment): OpenSize {
  const { offset: count, position: length } = writer.committed;
  const bytes = writer.committed.bytes - writer.control.extraBytes;
  return { openBytes: entryBytesOf({ bytes, length, count }), openEntries: count };
}
