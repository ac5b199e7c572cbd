/**
 * The segments that a node leads. This file follows metadata: it opens the segments that this node is to write, and
 * ends those that it no longer may write.
 *
 * @module
 */

import { DiskFullError, type Log } from "../../../storage/mod.ts";
import { CoarseClock, type Timer, TurnTasks } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  READ_BYTES_MAX,
  UnavailableError,
  withLimit,
} from "../../common/mod.ts";
import {
  estimatedSnapshotBytes,
  isInternal,
  METADATA_SOFT_LIMIT_BYTES,
  openSegmentOf,
  type PartitionInfo,
  retentionOf,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import type { Fences, Replicas } from "../follower/mod.ts";
import { ValueBatches } from "../../records/mod.ts";
import { earliestWallMs, OpenSegment, requestRecovery } from "./open_segment.ts";
import {
  DELETED_CHECKS_MIN,
  entryBytesOf,
  firstRetained,
  isBelowLogStart,
  isSealedByAge,
  isSealedBySize,
  isSealedForState,
  localSealAgeMs,
  openAgeMsMax,
  type OpenPart,
  type Unpinning,
  unpinningOf,
} from "./retention.ts";
import {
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
import type { ProducerBudget } from "./producer_budget.ts";
import type { SegmentContext } from "./segment_context.ts";
import { SegmentWarnings } from "./segment_warnings.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import { StreamWindow } from "./stream_window.ts";

/** How often open segments check the time limits of appends and free memory, while they have any, milliseconds. */
const MAINTENANCE_MS = 250;

/**
 * Segments whose replicas are told at a time how much is committed. A replica that doesn't know it asks the leader. While
 * thousands of partitions are written, these messages would cost as much as the records.
 */
const PROPAGATED_MAX = 64;
/** Busy segments that are checked at a time. If there are more, each has its turn less often. */
const MAINTAINED_MAX = 1024;
/**
 * Estimate for opening a segment, in milliseconds. A node may get thousands at once. Other nodes would take it for dead
 * if it answered nothing until all are open.
 */
const OPENING_MS = 1 / 16;
/**
 * Segments that a check or a stopping node seals at a time. The others take appends meanwhile. A node that joins may make
 * thousands due, and Raft applies all seals of one commit in one turn.
 */
const SEAL_BATCH_SIZE = 128;
/** After this time the next segment is sealed, too, milliseconds. A segment may never get its majority. */
const SEAL_WAIT_MS_MAX = 250;

/** What the regular check asks about the partitions that this node leads. */
export interface PlacementAdvice {
  /** Whether the partition's next segment should be on other nodes than these, which hold the open one. */
  isMisplaced(partition: PartitionInfo, replicas: readonly number[]): boolean;
  /** The node that should lead the partition instead of this one; `null`: none. */
  nextLeaderOf(partition: PartitionInfo): number | null;
}

/** One per node. Each segment that metadata assigns to this node epoch gets an {@link OpenSegment}. */
export class Segments {
  readonly replicas: Replicas;
  readonly #context: SegmentContext;
  readonly #fences: Fences;
  /** Its subjects are partitions. */
  readonly #retentionJob: BackgroundJob;
  readonly #led: Map<string, OpenSegment> = new Map();
  /** A writer whose segment has ended, though this node's disk hasn't answered it yet. Then the disk may hang. */
  #unanswered: SegmentWriter | null = null;
  /** Partitions whose open segment is being opened here. */
  readonly #opening: Set<string> = new Set();
  /** Those of them that wait for the scheduler. */
  readonly #toOpen: string[] = [];
  /** Segments with appends or replicas that need maintenance. */
  readonly #busy: Set<OpenSegment> = new Set();
  /** Segments whose replicas may not know yet how much is committed. */
  readonly #toPropagate: Set<OpenSegment> = new Set();
  #timer: Timer | null = null;
  #isHandingOver = false;
  /** The number of consecutive checks at which all entries of a segment were hidden. */
  readonly #deletedChecks: WeakMap<OpenSegment, number> = new WeakMap();
  #isStopped = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_leader_partitions: gauge(
        "Partitions that this node leads.",
        () => this.leaderSegmentCount,
      ),
      walrus_leader_lease_valid: gauge(
        "1 if this node holds the lease that it needs to accept writes as a leader.",
        () => this.#context.leases.isValid,
      ),
      walrus_segment_replicas: gauge(
        "Segment replicas on this node's disk.",
        () => this.replicas.heldCount,
      ),
    }),
    defineRowMetrics({
      rows: () => Object.entries(this.replicationLag).map(([follower, lag]) => ({ follower, lag })),
      labels: ["follower"],
    }, {
      walrus_replication_lag_records: gauge(
        "Maximum lag of a follower over the partitions that this node leads.",
        ({ lag }) => lag,
      ),
    }),
  ];

  constructor(
    context: Omit<
      SegmentContext,
      "coarseClock" | "rolloverJob" | "values" | "turn" | "warnings" | "windowOf"
    >,
    parts: { replicas: Replicas; fences: Fences; jobs: BackgroundJobs },
  ) {
    const { clock } = context;
    const windows = new Map<number, StreamWindow>();
    this.#context = {
      ...context,
      coarseClock: new CoarseClock(clock),
      values: new ValueBatches(context),
      turn: new TurnTasks(clock),
      windowOf: (node) => {
        const window = windows.get(node) ?? new StreamWindow();
        windows.set(node, window);
        return window;
      },
      warnings: new SegmentWarnings(context),
      rolloverJob: parts.jobs.register({
        name: "rollover",
        impact: "a segment can't be sealed or opened, so its partition accepts no appends",
        advice: "Check the node's disk, and its connections to the other nodes",
      }),
    };
    this.#retentionJob = parts.jobs.register({
      name: "retention",
      impact: "expired messages are not deleted",
      advice: 'Watch the free space. See "Old messages" in OPERATIONS.md',
    });
    this.replicas = parts.replicas;
    this.#fences = parts.fences;
  }

  /** Opens what metadata says now, and follows its changes from here on. */
  start(): void {
    this.metadataChanged();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.replicas.stop();
    for (const segment of this.#led.values()) segment.end("this node stops");
    this.#led.clear();
    this.#context.warnings.flush();
  }

  /** The partition's open segment, if this node leads it and has opened it. */
  led(partition: string): OpenSegment | undefined {
    return this.#led.get(partition);
  }

  /** All of them, by their partitions. */
  get allLeaderSegments(): ReadonlyMap<string, OpenSegment> {
    return this.#led;
  }

  /** The memory of their producer tables. */
  get producerBudget(): ProducerBudget {
    return this.#context.producerBudget;
  }

  /** How many open segments this node leads. */
  get leaderSegmentCount(): number {
    return this.#led.size;
  }

  /**
   * How many records other replicas lack of the segments that this node leads: for each node, the most of any segment.
   */
  get replicationLag(): Record<number, number> {
    const lag: Record<number, number> = {};
    for (const { replicas, writer } of this.#led.values()) {
      for (const id of replicas) {
        if (id !== this.#context.nodeId) lag[id] = Math.max(lag[id] ?? 0, writer.lagOf(id));
      }
    }
    return lag;
  }

  /** Bytes of records in one answer to another replica. One append may be longer, and is never divided. */
  get messageBytes(): number {
    return this.#context.limits.messageBytes ?? READ_BYTES_MAX;
  }

  /** This node's replica of a segment, as the source of a `BoundedLog`. @throws {UnavailableError} if it holds none. */
  mustHold(target: SegmentTarget): Log {
    const log = this.#context.store.get(logNameOf(target));
    if (log) return log;
    throw new UnavailableError(`no replica of ${target.partition}/${target.segment} is held here`);
  }

  /** The number of entries that this node's replica has accepted, committed or not. */
  heldMessageCount(target: SegmentTarget): number {
    return this.#context.store.get(logNameOf(target))?.endOffset ?? 0;
  }

  /** Opens the logs in the bucket. Absent on a node without one. */
  get storedLogs(): StoredLogs | undefined {
    return this.#context.storedLogs;
  }

  /** Reads the segment manifests in the bucket. Absent on a node without one. */
  get manifests(): Manifests | undefined {
    return this.#context.manifests;
  }

  /** Reports what happens to a segment, for those who read its replica here. Absent without a listener. */
  emitterOf(target: SegmentTarget): SegmentEmitter {
    return emitterOf(this.#context.events, target);
  }

  /** Checks all partitions, since anything may have changed. */
  metadataChanged(): void {
    const { partitions } = this.#context.metadata.state;
    // ⛔ A snapshot doesn't list deleted partitions. So compare it with what this node leads.
    for (const name of [...this.#led.keys()]) {
      if (!partitions.has(name)) this.partitionChanged(name, null);
    }
    for (const name of partitions.keys()) this.partitionChanged(name, null);
  }

  /** Metadata of a segment changed. `null`: of any segment of the partition. */
  partitionChanged(name: string, segment: number | null): void {
    const partition = this.#context.metadata.state.partitions.get(name);
    if (!partition) {
      this.#led.get(name)?.end("its partition was deleted");
      this.#led.delete(name);
      return;
    }
    const open = openSegmentOf(partition);
    const led = this.#led.get(name);
    if (led && (led.number !== open.number || !this.#isOwnedLocally(open))) {
      this.#led.delete(name);
      if (led.number === open.number || !led.isSealedHere) this.#noteTaken(name, led);
      led.end("its seal was begun elsewhere");
      if (led.writer.isDiskLagging && !this.#unanswered?.isDiskLagging) {
        this.#unanswered = led.writer;
      }
      // The writer may have appended after this node learned of the seal.
      this.replicas.recheck(partition, led.number);
    }
    this.replicas.partitionChanged(partition, segment);
    if (this.#led.has(name) || this.#opening.has(name) || !this.#isOwnedLocally(open)) return;
    this.#opening.add(name);
    this.#openInTurn(name);
  }

  /** Opens a waiting segment when the scheduler admits it. */
  #openInTurn(name: string): void {
    this.#toOpen.push(name);
    const open = () => {
      // The newest first: the rollover of a busy partition must not wait for thousands of new ones.
      const name = this.#toOpen.pop()!;
      const partition = this.#context.metadata.state.partitions.get(name);
      if (partition && !this.#isStopped && this.#isOwnedLocally(openSegmentOf(partition))) {
        this.#open(partition);
      } else this.#opening.delete(name);
    };
    const turn = this.#context.clock.turns.admit("takeover", OPENING_MS);
    if (turn === undefined) open();
    else turn.then(open);
  }

  /**
   * Called regularly. Tries again what failed: opening a segment, beginning a seal. Rolls over a segment that is on the
   * wrong nodes, and one that must end before it can be deleted. Others have their turn meanwhile, so partitions may
   * come and go.
   *
   * Returns how many partitions it gives away only because another node should lead them. Those that this node got last
   * come first. So while busy topics change their leaders, the others stay where they are.
   */
  async check(advice: PlacementAdvice): Promise<number> {
    const { clock, metadata } = this.#context;
    const names = metadata.state.partitions.keys();
    await clock.turns.forEach(names, (name) => this.#checkLeader(name));
    this.#retentionJob.retain((name) => this.#led.has(name));
    this.#context.rolloverJob.retain((name) => {
      const partition = metadata.state.partitions.get(name);
      return partition !== undefined && this.#isOwnedLocally(openSegmentOf(partition));
    });
    const dateMs = earliestWallMs(clock);
    const isCrowded = estimatedSnapshotBytes(metadata.state) >= METADATA_SOFT_LIMIT_BYTES;
    const seals: Promise<void>[] = [];
    let given = 0;
    await clock.turns.forEach([...this.#led.keys()].reverse(), (name) => {
      const segment = this.#led.get(name);
      if (segment === undefined) return;
      const wasSealed = segment.isSealedHere;
      if (this.#checkLeaderSegments(name, segment, { dateMs, advice, isCrowded })) given++;
      if (!wasSealed && segment.isSealedHere) seals.push(segment.seal());
      if (seals.length < SEAL_BATCH_SIZE) return;
      return withLimit(clock, SEAL_WAIT_MS_MAX, Promise.all(seals.splice(0))).then(() => {});
    });
    return given;
  }

  /** Opens the partition's segment if that has failed before. Changes of metadata do the rest at once. */
  #checkLeader(name: string): void {
    const partition = this.#context.metadata.state.partitions.get(name);
    if (partition === undefined || this.#isStopped) return;
    const open = openSegmentOf(partition);
    const isLedLocally = this.#led.get(name)?.number === open.number;
    if (isLedLocally !== this.#isOwnedLocally(open)) this.partitionChanged(name, null);
  }

  /** Returns whether it gives the partition away only because another node should lead it. */
  #checkLeaderSegments(
    name: string,
    segment: OpenSegment,
    { dateMs, advice, isCrowded }: { dateMs: number; advice: PlacementAdvice; isCrowded: boolean },
  ): boolean {
    segment.check();
    const partition = this.#context.metadata.state.partitions.get(name)!;
    // Call this each time, not only if the rest holds: it notes when the first entry came.
    const retention = retentionOf(partition.topic);
    const isOld = segment.isOlderThan(retention.ms ?? Infinity, dateMs) &&
      isSealedByAge(retention, openPartOf(segment));
    const isLong = isSealedBySize(partition, openPartOf(segment));
    const hasBucket = this.#context.storedLogs !== undefined;
    const ageMsMax = Math.min(
      openAgeMsMax(partition.topic, { hasBucket, isCrowded }),
      hasBucket ? localSealAgeMs(partition, { ...openPartOf(segment), isCrowded }) : Infinity,
    );
    const isDue = segment.isOlderThan(ageMsMax, dateMs) ||
      isSealedForState(segment.writer.committed);
    const isHidden = this.#hasStayedBelowLogStart(partition, segment);
    // Advice is rationed, so a segment that is being sealed doesn't ask for it.
    const isMisplaced = () =>
      !segment.isSealedHere && advice.isMisplaced(partition, segment.replicas);
    if (isOld || isLong || isDue || isHidden || isMisplaced()) segment.seal();
    // Ask this also for a segment that is being sealed: metadata still counts it as led here.
    const nextLeader = advice.nextLeaderOf(partition);
    const isGiven = nextLeader !== null && !segment.isSealedHere;
    if (isGiven) segment.seal(nextLeader);
    const wallMs = retention.ms === null ? 0 : dateMs;
    const first = firstRetained(partition, { ...openPartOf(segment), wallMs });
    if (first <= partition.segments[0]!.number) this.#retentionJob.forget(name);
    else this.#retentionJob.run(() => this.#trim(partition, segment, first), name);
    const unpinning = unpinningOf(partition, { ...openPartOf(segment), wallMs: dateMs });
    if (unpinning !== null && !segment.isSealedHere) this.#unpin(name, segment, unpinning);
    return isGiven;
  }

  /** Counts one check. See {@link DELETED_CHECKS_MIN}. */
  #hasStayedBelowLogStart(partition: PartitionInfo, segment: OpenSegment): boolean {
    if (!isBelowLogStart(partition, openPartOf(segment))) {
      this.#deletedChecks.delete(segment);
      return false;
    }
    const checks = (this.#deletedChecks.get(segment) ?? 0) + 1;
    this.#deletedChecks.set(segment, checks);
    return checks >= DELETED_CHECKS_MIN;
  }

  /** Copies the producers and the queues into the open segment, so that the sealed ones with them can be offloaded. */
  async #unpin(partition: string, segment: OpenSegment, unpinning: Unpinning): Promise<void> {
    try {
      if (unpinning.hasProducers) await segment.batches.carryOver({ evenIfEmpty: true });
      if (unpinning.hasQueues) await segment.queues.carryOver({ evenIfEmpty: true });
      if (unpinning.mustSeal) await segment.seal();
    } catch (error) {
      if (segment.hasEnded || segment.isSealedHere) return;
      this.#context.warnings.add("notUnpinned", { partition, segment: segment.number }, {
        reason: (error as Error).message,
      });
    }
  }

  /** Trims the segments that the partition need not keep any longer, those before `firstSegment`. */
  async #trim(
    partition: PartitionInfo,
    segment: OpenSegment,
    firstSegment: number,
  ): Promise<void> {
    const { metadata } = this.#context;
    // Otherwise a batch that is sent again just now would be stored twice.
    const known = partition.producersSegment ?? Infinity;
    if (known < firstSegment && !await this.#mayForget(partition, segment)) firstSegment = known;
    if (firstSegment <= partition.segments[0]!.number) return;
    // ⛔ Otherwise the next leader would give out all messages again.
    if ((partition.queuesSegment ?? Infinity) < firstSegment) await segment.queues.carryOver();
    const trim = {
      kind: "trimPartition" as const,
      partition: partition.name,
      firstSegment,
      firstOffset: 0,
    };
    await metadata.propose(trim);
  }

  /**
   * Writes the producers that a sealed segment knows into the open one. If the disk has no room for that, deleting the
   * segment may be what makes room. All these producers have been silent since it was sealed, so it can go after an hour.
   */
  async #mayForget(partition: PartitionInfo, segment: OpenSegment): Promise<boolean> {
    const { clock } = this.#context;
    try {
      await segment.batches.carryOver();
      return true;
    } catch (error) {
      // ⛔ An open transaction is never forgotten.
      if (!(error instanceof DiskFullError) || partition.firstUnstableOffset !== null) throw error;
      const { sealedMs } = segmentOf(partition, partition.producersSegment!)!;
      return sealedMs > 0 && earliestWallMs(clock) - sealedMs >= PRODUCER_IDLE_MS_MIN;
    }
  }

  /** This node has fenced the segment. Its writer, if it is here, acknowledges nothing more. */
  fenced(partition: string, segment: number): void {
    const led = this.#led.get(partition);
    if (led?.number !== segment) return;
    this.#noteTaken(partition, led);
    led.end("it was fenced by a recovery");
  }

  /** A recovery takes the segment from this node. If the node has given it up before, the log says why. */
  #noteTaken(partition: string, { number: segment, writer }: OpenSegment): void {
    if (!writer.isAbandoned) this.#context.warnings.add("taken", { partition, segment }, {});
  }

  /**
   * Seals all segments that this node leads, so that other nodes lead the next ones. From here on it also seals each
   * segment that it is still given: another node may roll a partition over to this one before it knows that this one
   * stops. Without that, the partition would take no appends until a failover.
   *
   * @param options `isLast`: the node stops after this, whatever is left. From here on all its segments refuse appends.
   * So other nodes know for certain that nothing was done, and ask the next leader.
   */
  async handOver({ isLast = false }: { isLast?: boolean } = {}): Promise<void> {
    this.#isHandingOver = true;
    if (isLast) { for (const { writer } of this.#led.values()) writer.close().catch(() => {}); }
    const { clock, metadata } = this.#context;
    const seals: Promise<void>[] = [];
    // The cluster's own topics come first: their leader coordinates groups and transactions.
    for (const [name, segment] of this.#led) {
      if (isInternal(name) && this.#hasSuccessor(metadata.state.partitions.get(name)!)) {
        segment.seal();
      }
    }
    const led = this.#led.entries();
    const sealInTurn = async () => {
      for (const [name, segment] of led) {
        if (!this.#hasSuccessor(metadata.state.partitions.get(name)!)) return;
        const sealed = segment.seal();
        seals.push(sealed);
        await withLimit(clock, SEAL_WAIT_MS_MAX, sealed);
      }
    };
    await Promise.all(Array.from({ length: SEAL_BATCH_SIZE }, sealInTurn));
    await Promise.all(seals);
  }

  /**
   * Whether another node would lead the next segment. If all nodes stop at the same time, the last one would otherwise
   * hand each segment to itself, again and again, until it has stopped.
   */
  #hasSuccessor(partition: PartitionInfo): boolean {
    return this.#context.placeNext(partition).leader !== this.#context.nodeId;
  }

  /** ⛔ Only the node epoch that metadata names may write, and not after the seal has begun. */
  #isOwnedLocally(open: SegmentInfo): boolean {
    const { nodeId, nodeEpoch } = this.#context;
    return open.leader === nodeId && open.leaderNodeEpoch === nodeEpoch && !open.isSealing;
  }

  async #open(partition: PartitionInfo): Promise<void> {
    const { store, logger, rolloverJob } = this.#context;
    const info = openSegmentOf(partition);
    const target = { partition: partition.name, segment: info.number };
    try {
      if (this.#fences.has(target) || !this.#mayWrite(target)) return;
      // This node's disk still doesn't answer. Let others take the segment at once, before its clients have to wait
      // for that too.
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
      this.#led.set(partition.name, segment);
      rolloverJob.succeeded(partition.name);
      this.#emitOpened(target, segment);
      segment.loadFirstUnstableOffset();
      if (this.#isHandingOver && this.#hasSuccessor(partition)) segment.seal();
    } catch (error) {
      rolloverJob.failed(error, partition.name);
      logger.log("error", "can't open a segment that this node leads", {
        ...target,
        reason: (error as Error).message,
      });
    } finally {
      this.#opening.delete(partition.name);
    }
    // While the segment was opened, it may have been fenced, or metadata may have changed. A snapshot replaces the
    // partition's object.
    if (this.#fences.has(target)) this.fenced(partition.name, info.number);
    const now = this.#context.metadata.state.partitions.get(partition.name);
    if (!now || openSegmentOf(now) !== info || !this.#isOwnedLocally(info)) {
      this.partitionChanged(partition.name, null);
    }
  }

  /** Whether this node's disk still doesn't answer a writer whose segment others have taken. */
  #isDiskUnresponsive(): boolean {
    if (!this.#unanswered?.isDiskLagging) this.#unanswered = null;
    return this.#unanswered?.isDiskUnresponsive ?? false;
  }

  /**
   * ⛔ An uncertain replica accepts no append, not even from its own writer. A node that doesn't know yet whether it is
   * certain waits until it does.
   *
   * Metadata assigns an uncertain segment to this node only if the node is its only replica. Then a recovery seals it,
   * so that the seal says that entries may be lost. A writer that resumed would hide that.
   */
  #mayWrite(target: SegmentTarget): boolean {
    const certainty = this.replicas.certaintyOf(target);
    if (certainty === "uncertain") requestRecovery(this.#context, target);
    return certainty === "certain";
  }

  /** Reports nothing if metadata or a fence has ended the segment meanwhile. */
  #emitOpened(target: SegmentTarget, segment: OpenSegment): void {
    const { events, metadata } = this.#context;
    const partition = metadata.state.partitions.get(target.partition);
    const open = partition && openSegmentOf(partition);
    if (
      open?.number !== target.segment || !this.#isOwnedLocally(open) || this.#fences.has(target)
    ) return;
    const length = segment.writer.log.endPosition;
    emitterOf(events, target)?.({ kind: "openWriter", length });
  }

  /** Runs from the first append into an idle segment until all segments are idle again. Only busy ones are checked. */
  #armMaintenance(): void {
    if (this.#timer !== null || this.#isStopped) return;
    this.#timer = this.#context.clock.after(MAINTENANCE_MS, () => {
      this.#timer = null;
      const nowMs = this.#context.clock.nowMs();
      const checked: OpenSegment[] = [];
      for (const segment of this.#busy) {
        if (checked.length === MAINTAINED_MAX) break;
        checked.push(segment);
        if (segment.hasEnded || segment.maintain(nowMs)) this.#busy.delete(segment);
        if (!segment.isCommitPropagated) this.#toPropagate.add(segment);
      }
      this.#propagateCommits();
      // Those that are still busy go to the end, behind the others.
      if (checked.length < this.#busy.size) {
        for (const segment of checked) if (this.#busy.delete(segment)) this.#busy.add(segment);
      }
      if (this.#busy.size + this.#toPropagate.size > 0) this.#armMaintenance();
    });
  }

  /** Those that have waited for longest come first. */
  #propagateCommits(): void {
    let informed = 0;
    for (const segment of this.#toPropagate) {
      if (informed === PROPAGATED_MAX) return;
      this.#toPropagate.delete(segment);
      // Newer records may have told them meanwhile.
      if (segment.hasEnded || segment.isCommitPropagated) continue;
      segment.inform();
      informed++;
    }
  }
}

/** ⛔ Only committed entries count: older ones must not be deleted for the sake of entries that may still be lost. */
export function openPartOf({ writer }: OpenSegment): OpenPart {
  const { offset: count, position: length } = writer.committed;
  const bytes = writer.committed.bytes - writer.control.extraBytes;
  return { openBytes: entryBytesOf({ bytes, length, count }), openEntries: count };
}
