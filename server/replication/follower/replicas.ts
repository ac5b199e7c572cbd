/**
 * The follower side of replication: which leader may append, fencing, and truncating or completing
 * replicas after a seal (*aligning* them with the seal). See docs/internals/replication.md.
 *
 * A replica is *uncertain* if it may have lost acknowledged records or a fence, for example in a
 * power loss. It accepts no further appends, and doesn't count toward the quorum of a recovery.
 *
 * @module
 */

import { DiskFullError } from "../../../storage/mod.ts";
import { assert, Backoff, sleep } from "../../../world/mod.ts";
import { type BackgroundJob, segmentSubject, UnavailableError } from "../../common/mod.ts";
import {
  foldedRangeOf,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import {
  BUCKET,
  type Digest,
  emitterOf,
  isSegmentLogName,
  lastIntactControl,
  logNameOf,
  parseSegmentLogName,
  segmentLogName,
  type SegmentTarget,
  SharedDigests,
  targetOf,
  type TransactionSummary,
} from "../segment/mod.ts";
import { isRehydrating, requireSpaceToRehydrate } from "./copy_space.ts";
import { ChunkStreams } from "./chunk_streams.ts";
import {
  type CommittedState,
  Replica,
  type ReplicaExtent,
  type ReplicatedAppend,
} from "./replica.ts";
import {
  type CopiedSlice,
  type CopySlice,
  ReplicaCopier,
  requireNotDeleted,
  segmentWith,
} from "./replica_copier.ts";
import { KeptTails } from "./kept_tails.ts";
import type { ReplicasDeps } from "./replicas_parts.ts";
import { ReplicaCleaner } from "./replica_cleaner.ts";

/**
 * Backoff between requests for a missing tail. A record that is corrupt on all replicas is retried
 * forever.
 */
const COMPLETE_BACKOFF = new Backoff({ minMs: 200, maxMs: 5000 });

/**
 * How long a leader's probe (its query for this replica's log end) waits for this node to finish
 * starting, in milliseconds. It is shorter than the leader's RPC timeout. Waiting is cheaper than
 * failing at once: the leaders of thousands of segments probe a restarted node, and their retries
 * would overload it.
 */
const READY_WAIT_MS = 3000;

/**
 * A follower's response to the leader. `rejected`: it no longer follows this leader in the segment.
 * `failed`: it could not append the records, or didn't respond.
 */
export type ReplicateResponse = ReplicaExtent | "rejected" | "failed";

/** A fenced replica's response to a segment recovery. */
export interface FenceResponse {
  /** Number of durable log records. */
  length: number;
  /** Number of messages in those records. */
  entries: number;
  /** Payload bytes of the records. */
  bytes: number;
  /**
   * ⛔ False if the replica may have lost acknowledged records or a fence. The recovery then uses
   * its records, but doesn't count it toward the quorum.
   */
  isCertain: boolean;
  /** The offset of the `GET` cursor in the last readable control record, if there is one. */
  cursor: number | null;
  /** Bytes of control records that are not included in `bytes`. */
  extraBytes: number;
  /** Whether the segment contains a producer table. */
  hasProducers: boolean;
  /** Whether the segment contains a queue state record. */
  hasQueues: boolean;
  /** `Control.listsFrom` of the last control record. Valid only if `transactions` is not `null`. */
  listsFrom: number | null;
  /** The transaction state in the last control record, or `null` if there is no readable one. */
  transactions: TransactionSummary | null;
}

/**
 * Owns all of the node's replicas except the open segments that it leads. Called by RPC handlers
 * and `Segments`.
 */
export class Replicas {
  /** Serves the chunks that other nodes copy from this node. */
  readonly chunks: ChunkStreams;
  /**
   * The sealed replicas that no other copy could complete so far. Only this class modifies the set.
   */
  readonly unrepaired: Set<SegmentTarget> = new Set();
  readonly tails: KeptTails;
  readonly cleaner: ReplicaCleaner;
  readonly #deps: ReplicasDeps;
  /**
   * Active replicas by log name: open segments, and sealed segments that are being truncated or
   * completed.
   */
  readonly #live: Map<string, Replica> = new Map();
  readonly #copier: ReplicaCopier;
  readonly #digests: SharedDigests;
  /**
   * ⛔ False until the node has determined its uncertain segments. While false, all replicas count
   * as uncertain.
   */
  #isReady = false;
  readonly #ready = Promise.withResolvers<void>();
  /** Shared by waiting probes. Resolves when the node is ready, or after {@link READY_WAIT_MS}. */
  #readyWait: Promise<void> | null = null;
  /** Sealed segments whose alignment has started, with their replica set at that time. */
  readonly #aligning: WeakMap<SegmentInfo, readonly number[]> = new WeakMap();
  #isStopped = false;

  /** Tracks failures per segment. */
  readonly #completionJob: BackgroundJob;

  constructor(deps: ReplicasDeps) {
    this.#deps = deps;
    this.#completionJob = deps.jobs.register({
      name: "replica-completion",
      impact: "a replica of a sealed segment is incomplete or corrupt",
      advice: "Start the nodes that are down. See docs/operating/runbooks/disks.md#corrupt-data",
    });
    this.tails = new KeptTails(deps);
    this.#copier = new ReplicaCopier(deps, this.tails);
    this.#digests = new SharedDigests(deps);
    this.chunks = new ChunkStreams({
      crc32c: deps.crc32c,
      digests: this.#digests,
      scheduler: deps.clock.scheduler,
    });
    this.cleaner = new ReplicaCleaner({
      ...deps,
      live: this.#live,
      tails: this.tails,
      unrepaired: this.unrepaired,
      completionJob: this.#completionJob,
      isReady: () => this.#isReady,
      replicaOf: (target) => this.#replicaOf(target),
    });
  }

  /**
   * Starts accepting records. Call it only after the uncertain segments are recorded in `Fences`.
   */
  start(): void {
    this.#isReady = true;
    this.#ready.resolve();
  }

  /**
   * Whether the local replica of the segment is certain. Returns `unknown` before {@link start}.
   */
  certaintyOf(target: SegmentTarget): "certain" | "uncertain" | "unknown" {
    if (!this.#isReady) return "unknown";
    return this.#isCertain(logNameOf(target)) ? "certain" : "uncertain";
  }

  /**
   * Whether the local replica is uncertain only because it can't prove where it ended. Nothing
   * indicates a loss.
   */
  isOnlyUnproven(target: SegmentTarget): boolean {
    const { fences, store } = this.#deps;
    const name = logNameOf(target);
    const log = store.get(name);
    // A log that syncs each append, and has no corrupt frame, is uncertain only after a torn write.
    const isIntact = log === undefined || log.certain ||
      (log.damage.length === 0 && log.durability === "each");
    return this.#isReady && fences.isCertain && !fences.isSuspect(name) && isIntact;
  }

  /** Number of replicas on the local disk. */
  get replicaCount(): number {
    let count = 0;
    for (const { name } of this.#deps.store.list()) if (isSegmentLogName(name)) count++;
    return count;
  }

  /** Stops retrying the completion of sealed replicas. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Handles a leader's append. ⛔ Responds "rejected" unless `from` leads the segment, the segment
   * is open in local metadata, and the replica is neither fenced nor *uncertain* (suspected of
   * having lost data). These conditions are checked again when the batch is durable. The bytes are
   * copied before this returns. Never rejects.
   */
  async append(from: number, append: ReplicatedAppend): Promise<ReplicateResponse> {
    try {
      if (!this.#mayFollow(from, append)) return "rejected";
      const replica = this.#replicaOf(append);
      replica.learnCommitted(append);
      // An empty batch only propagates the high watermark.
      const extent = append.batch.count === 0 ? replica.extent : await replica.append(append);
      return this.#acknowledge(from, replica, extent);
    } catch {
      return "failed";
    }
  }

  /** ⛔ Repeats the checks, because the segment may have been fenced during the sync. */
  #acknowledge(from: number, replica: Replica, extent: ReplicaExtent): ReplicateResponse {
    if (!this.#mayFollow(from, replica)) return "rejected";
    assert(!replica.isFenced, "a fenced replica acknowledges nothing");
    assert(
      this.#isReady && !this.#deps.fences.isUncertain(replica.name),
      "an uncertain replica acknowledges nothing",
    );
    assert(
      replica.log?.durability !== "each" || extent.durable <= replica.log.durablePosition,
      "a follower syncs records before it acknowledges them",
    );
    replica.emit?.({ kind: "acknowledge", length: extent.durable });
    return extent;
  }

  /**
   * Number of messages of an open segment that are readable locally: those that the leader reported
   * as committed.
   */
  committedMessageCount(target: SegmentTarget): number {
    return this.#live.get(logNameOf(target))?.committedMessageCount ?? 0;
  }

  /**
   * Takes over the high watermark of a local writer that has ended. The committed records stay
   * readable.
   */
  inheritCommitted(target: SegmentTarget, state: CommittedState): void {
    this.#replicaOf(target).learnCommitted(state);
  }

  /**
   * The transaction state that the leader sent with its committed count, or `null` if none has
   * arrived.
   */
  transactionsOf(target: SegmentTarget): TransactionSummary | null {
    return this.#live.get(logNameOf(target))?.transactions ?? null;
  }

  /** Returns the replica's extent to a leader that is starting a stream. */
  async probe(from: number, target: SegmentTarget): Promise<ReplicateResponse> {
    if (!this.#isReady) await this.#waitUntilReady();
    if (!this.#mayFollow(from, target)) return "rejected";
    const replica = this.#replicaOf(target);
    return this.#acknowledge(from, replica, await replica.settle());
  }

  /**
   * Fences the local replica for a recovery, so that it rejects the segment's leader from now on,
   * and returns the replica's length and state. ⛔ The fence is durable before the response.
   *
   * A starting node applies the fence, but throws until it knows whether the replica is *certain*
   * (can't have lost acknowledged records). It must not respond "uncertain" meanwhile. If all
   * replicas did so after a restart, the recovery would report data loss that never happened.
   *
   * @throws {UnavailableError} before {@link start}.
   */
  async fence(target: SegmentTarget): Promise<FenceResponse> {
    requireNotDeleted(this.#deps.metadata(), target);
    const durable = this.#deps.fences.add(target);
    this.#deps.onFenced(target.partition, target.segment);
    await durable;
    const replica = this.#replicaOf(target);
    assert(
      this.#deps.fences.isDurable(replica.name) || this.#deps.isEnded(target),
      "a fence is durable before the replica responds",
    );
    replica.isFenced = true;
    replica.emit?.({ kind: "fence" });
    const result = replica.repair(async () => {
      const { durable } = await replica.settle();
      const { log } = replica;
      const newest = await lastIntactControl(log, this.#deps.crc32c);
      const control = newest.isLast ? newest.control : null;
      const cursor = newest.control?.cursor ?? null;
      requireNotDeleted(this.#deps.metadata(), target);
      if (!this.#isReady) {
        throw new UnavailableError(
          `cannot fence segment ${target.segment} of ${target.partition} while startup recovery is in progress: retry`,
        );
      }
      // If the control record is unreadable locally, it may still be readable on another replica.
      const hasControl = log !== undefined && log.endPosition > log.endOffset;
      const response = {
        length: durable,
        entries: replica.entries,
        bytes: (log?.payloadBytes ?? 0) - (control?.extraBytes ?? 0),
        extraBytes: control?.extraBytes ?? 0,
        isCertain: this.#isCertain(logNameOf(target)),
        cursor,
        hasProducers: control === null ? hasControl : control.tableAt !== null,
        hasQueues: control === null ? hasControl : control.queuesAt !== null,
        listsFrom: control && control.listsFrom,
        transactions: control && control.transactions,
      };
      replica.emit?.({
        kind: "handleFence",
        length: response.length,
        entries: response.entries,
        isCertain: response.isCertain,
        cursor: response.cursor,
      });
      return response;
    });
    return await result.finally(() => this.#maybeAlignWithSeal(target));
  }

  /**
   * Copies missing records up to `end` from another node, for a segment recovery (step 4) or for
   * compaction.
   */
  complete(target: SegmentTarget, options: { from: number; end: number }): Promise<void> {
    return this.#copyTo(target, async (replica) => {
      const isSealed = this.#infoOf(target)?.length === options.end;
      if (isSealed) return this.#copier.complete(replica, options);
      if (target.generation) {
        // Clients have priority over compaction, so this copy never uses the log store's reserved
        // space.
        await this.#deps.requireSpaceForRewrite?.(target.partition);
        return this.#copier.copyUpTo(replica, options);
      }
      // Until the segment is sealed, its partition can't be written, read or trimmed.
      this.#deps.urgent?.add(logNameOf(target));
      return this.#copier.copyUpTo(replica, options).catch((error) => {
        if (!(error instanceof DiskFullError)) throw error;
        return this.#copier.copyUpTo(replica, options); // retry with the reserved space
      });
    });
  }

  /**
   * Copies the next slice of a sealed segment, for a repair or a replica move. Local metadata may
   * lack the seal.
   */
  copySlice(target: SegmentTarget, slice: CopySlice): Promise<CopiedSlice> {
    return this.#copyTo(target, async (replica) => {
      // If local metadata has the seal, first truncate any existing replica to the sealed length,
      // and replace it if it is corrupt. One may be left from an earlier time when this node held
      // the segment. Otherwise the finished copy would never have the same digest as its source.
      if (this.#infoOf(target)?.length === slice.end) await this.#copier.prepare(replica, slice);
      return this.#copier.copySlice(replica, slice);
    });
  }

  async #copyTo<T>(target: SegmentTarget, copy: (replica: Replica) => Promise<T>): Promise<T> {
    const name = logNameOf(target);
    const info = this.#infoOf(target);
    if (isRehydrating(this.#deps, { info, partition: target.partition })) {
      const copiedBytes = this.#deps.store.get(name)?.payloadBytes ?? 0;
      await requireSpaceToRehydrate(this.#deps, info!.bytes! - copiedBytes);
    }
    requireNotDeleted(this.#deps.metadata(), target);
    const endCopy = this.cleaner.unregisteredCopies.begin(name);
    try {
      await this.cleaner.deletionOf(name)?.catch(() => {}); // don't copy into a log that is being deleted
      const replica = this.#replicaOf(target);
      return await replica.repair(() => copy(replica));
    } finally {
      this.#deps.urgent?.delete(name);
      endCopy();
      this.#maybeAlignWithSeal(target);
    }
  }

  /**
   * Updates the local replicas after a metadata change of one segment, or of any segment if
   * `segment` is `null`. The replica of a sealed segment is truncated or completed to the sealed
   * length. If metadata no longer has the given segment, because it was dropped as empty, its
   * replica is deleted.
   */
  partitionChanged(partition: PartitionInfo, segment: number | null): void {
    if (segment === null) {
      for (const info of partition.segments) this.#alignIfSealed(partition, info);
      return;
    }
    const info = segmentOf(partition, segment);
    if (info) this.#alignIfSealed(partition, info);
    // A segment can also be missing from metadata because it is *folded*: only a manifest in the
    // bucket lists it (`metadata/backup/folds.ts`). ⛔ Don't delete its log here. This node may be
    // replaying old commands, and a later command may assign it that replica again.
    // `collectGarbage`, which runs on current metadata, deletes such logs.
    else if (foldedRangeOf(partition, segment) === undefined) {
      this.cleaner.deleteObsolete([segmentLogName(partition.name, segment)], partition.name);
    }
  }

  /** Aligns the local replica again, because it may have changed after the seal. */
  recheck(partition: PartitionInfo, segment: number): void {
    const info = segmentOf(partition, segment);
    if (!info) return;
    this.#aligning.delete(info);
    this.#alignIfSealed(partition, info);
  }

  #alignIfSealed(partition: PartitionInfo, info: SegmentInfo): void {
    if (info.count === null || this.#aligning.get(info) === info.replicas) return;
    const target = targetOf(partition.name, info);
    const replica = this.#live.get(logNameOf(target));
    if (replica !== undefined) this.tails.onSealed(replica, info);
    if (!info.replicas.includes(this.#deps.nodeId)) {
      this.#aligning.delete(info);
      this.cleaner.maybeForget(target);
    } else if (!this.#isAligned(logNameOf(target), info)) {
      this.#aligning.set(info, info.replicas);
      this.#alignWithSeal(target, info);
    }
  }

  /** Whether the log is intact, has exactly the sealed length, and is not in use. */
  #isAligned(name: string, info: SegmentInfo): boolean {
    const held = this.#deps.store.get(name);
    // ⛔ Count only durable records. After an early seal, a stalled disk may still roll back the
    // remainder.
    const isComplete = (held?.endPosition ?? 0) === info.length &&
      (held?.durablePosition ?? 0) === info.length && !held?.damage.length;
    return isComplete && !this.#live.has(name);
  }

  /**
   * Returns the digest of the local replica of a sealed segment. ⛔ The records are durable before
   * this resolves, because another node may drop or replace its replica based on the result. ⛔ They
   * are first written to the log's data files (extents), and read from there. A digest of the
   * journal's copy in memory would say nothing about the bytes that reach those files later.
   */
  async digest(target: SegmentTarget): Promise<Digest> {
    const log = this.#deps.store.get(logNameOf(target));
    if (log === undefined) return { length: 0, entries: 0, checksum: 0 };
    await log.syncToExtents().catch((error) => {
      // A registered replica responds even on a full disk. Tiered storage needs its digest to free
      // the disk.
      const { metadata, nodeId } = this.#deps;
      const isRegistered = segmentWith(metadata(), target)?.replicas.includes(nodeId);
      if (!(error instanceof DiskFullError) || !isRegistered) throw error;
    });
    const digest = await this.#digests.of(log);
    await log.sync();
    return digest;
  }

  #infoOf(target: SegmentTarget): SegmentInfo | undefined {
    return segmentWith(this.#deps.metadata(), target);
  }

  /**
   * Replaces corrupt replicas. Called periodically, because no metadata change triggers the repair
   * when a read finds a corrupt frame long after the seal.
   */
  async repairCorrupt(): Promise<void> {
    const { clock, store } = this.#deps;
    await clock.scheduler.forEach(store.list(), ({ name, damage }) => {
      const target = damage.length > 0 ? parseSegmentLogName(name) : null;
      if (target !== null && !this.#live.has(name)) this.#maybeAlignWithSeal(target);
    });
  }

  /**
   * Calls `Log.seal()` on each complete replica of a sealed segment. The log store can then drop
   * that log's index from its memory and its checkpoints. Called periodically, so it also covers
   * logs written by repair, compaction or an earlier process.
   */
  async sealCompleteLogs(): Promise<void> {
    const { clock, nodeId, store } = this.#deps;
    await clock.scheduler.forEach(store.list(), (log) => {
      const target = log.isSealed ? null : parseSegmentLogName(log.name);
      const info = target === null ? undefined : this.#infoOf(target);
      if (info === undefined || info.count === null || !info.replicas.includes(nodeId)) return;
      if (this.#isAligned(log.name, info)) log.seal();
    });
  }

  /**
   * Also called after a late fence or copy. Otherwise the replica would stay in `#live` and never
   * be repaired.
   */
  #maybeAlignWithSeal(target: SegmentTarget): void {
    const info = this.#infoOf(target);
    const isAssigned = info?.replicas.includes(this.#deps.nodeId);
    if (isAssigned && info!.count !== null) this.#alignWithSeal(target, info!);
  }

  /**
   * Truncates or completes a replica to its sealed length. Retries until it succeeds or the node
   * stops.
   */
  async #alignWithSeal(
    target: SegmentTarget,
    info: SegmentInfo,
  ): Promise<void> {
    const { clock, nodeId } = this.#deps;
    const name = logNameOf(target);
    if (this.#isAligned(name, info)) return;
    const replica = this.#replicaOf(target);
    // Fast path: most replicas are already complete, and a failover can seal thousands of segments.
    if (replica.isComplete(info.length!)) {
      replica.emit?.({ kind: "sync", length: info.length! });
      this.#live.delete(name);
      return;
    }
    const others = info.replicas.filter((id) => id !== nodeId);
    if (this.#deps.storedLogs?.(target)) others.push(BUCKET);
    const job = this.#completionJob;
    const subject = segmentSubject(target);
    // Stop if the replica is removed from `#live` or replaced there: the segment has moved to other
    // nodes.
    for (let attempt = 0; !this.#isStopped && this.#live.get(name) === replica; attempt++) {
      try {
        const from = others[attempt % others.length];
        const end = info.length!;
        await replica.repair(() =>
          from === undefined
            ? this.#alignSole(replica, info)
            : this.#copier.complete(replica, { from, end, isBackground: true })
        );
        if (replica.extent.end > info.length!) {
          throw new Error("the segment writer appended to the replica while it was truncated");
        }
        if (this.#live.get(name) === replica) this.#live.delete(name);
        job.succeeded(subject);
      } catch (error) {
        if (this.#live.get(name) !== replica) break;
        job.failed(error, subject);
        if (attempt + 1 >= others.length) {
          this.unrepaired.add(target);
          this.#deps.onUnrepaired?.(target);
        }
        await sleep(clock, COMPLETE_BACKOFF.delayMs(attempt + 1, this.#deps.random));
      }
    }
    this.unrepaired.delete(target);
    job.forget(subject);
  }

  async #alignSole(replica: Replica, info: SegmentInfo): Promise<void> {
    await this.tails.maybeKeep(replica, info);
    await alignSoleReplica(replica, info.length!);
  }

  /**
   * Whether the replica may accept and acknowledge records from node `from`. ⛔ Metadata must name
   * `from` as the open segment's leader, and the replica must be neither fenced nor suspected of
   * having lost data.
   *
   * @throws {UnavailableError} if this node is still starting, or its metadata lacks the segment.
   * Returning false would make the leader seal the segment and open the next one, which this node
   * couldn't follow either.
   */
  #mayFollow(from: number, target: SegmentTarget): boolean {
    const name = logNameOf(target);
    const { fences, metadata, nodeId } = this.#deps;
    const following = followingOf(metadata(), { from, nodeId, target });
    if (!this.#isReady || following === "unknown") {
      throw new UnavailableError(`node ${nodeId} is not ready to replicate ${target.partition}`);
    }
    return following === "follows" && this.#isCertain(name) && !fences.has(name);
  }

  #waitUntilReady(): Promise<void> {
    return this.#readyWait ??= Promise.race([
      this.#ready.promise,
      sleep(this.#deps.clock, READY_WAIT_MS),
    ]).then(() => {
      this.#readyWait = null;
    });
  }

  #isCertain(name: string): boolean {
    const { fences, store } = this.#deps;
    return this.#isReady && !fences.isUncertain(name) && (store.get(name)?.certain ?? true);
  }

  #replicaOf(target: SegmentTarget): Replica {
    const name = logNameOf(target);
    const existing = this.#live.get(name);
    if (existing) return existing;
    const durability = this.#deps.metadata().partitions.get(target.partition)?.topic.durability ??
      null;
    const emit = emitterOf(this.#deps.events, target);
    const { diskSpace, store } = this.#deps;
    const replica = new Replica(store, { ...target, durability, emit, diskSpace });
    this.#live.set(name, replica);
    return replica;
  }
}

/**
 * Truncates and syncs a segment's only copy.
 * @throws {Error} if it is missing, short or corrupt.
 */
async function alignSoleReplica(replica: Replica, end: number): Promise<void> {
  await replica.truncate(end);
  const { durable } = await replica.settle();
  const { log } = replica;
  if (replica.isDeleted || (durable >= end && !log?.damage.length)) return;
  const state = log === undefined
    ? "missing from this node's disk"
    : durable < end
    ? "incomplete"
    : "corrupt";
  throw new Error(`the segment's only replica is ${state}`);
}

/**
 * Whether this node accepts a sender's appends to a segment.
 *
 * - `follows`: metadata allows it.
 * - `never`: metadata forbids it, and that can't change.
 * - `unknown`: local metadata doesn't have the segment yet, so the sender must retry. That can last
 *   long if a full disk keeps this node from storing Raft entries.
 */
type Following = "follows" | "never" | "unknown";

/**
 * Decides from local metadata whether node `nodeId` accepts appends to `target` from node `from`.
 * Pure.
 *
 * ⛔ A node that was removed from the cluster never accepts any. It can still be listed as a
 * replica, if the replicas were chosen just before its removal. The records that it acknowledged
 * would leave the cluster with it. If a new node then joined with the same id, a recovery would
 * trust its empty replica, and could seal the segment without those records.
 */
function followingOf(
  state: MetadataState,
  { from, nodeId, target }: {
    from: number;
    nodeId: number;
    target: SegmentTarget;
  },
): Following {
  const partition = state.partitions.get(target.partition);
  const info = partition && openSegmentOf(partition);
  if (info === undefined || info.number < target.segment) {
    return state.isGone(target) ? "never" : "unknown";
  }
  const isFollowed = info.number === target.segment && !info.isSealing &&
    info.leader === from && info.replicas.includes(nodeId) && state.nodes.has(nodeId);
  return isFollowed ? "follows" : "never";
}
