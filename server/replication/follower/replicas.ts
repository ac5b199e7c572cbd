/**
 * All replicas that this node holds and doesn't write, and the rules of spec/DESIGN.md §6 for them: who may append,
 * what a fence means, which replica is certain, and what happens after a seal.
 *
 * @module
 */

import { DiskFullError } from "../../../storage/mod.ts";
import { Backoff, sleep } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type PartitionKey,
  PartitionTable,
  segmentSubject,
  UnavailableError,
} from "../../common/mod.ts";
import {
  foldedRangeOf,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  partitionName,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import {
  BUCKET,
  type Digest,
  emitterOf,
  isSegmentLogName,
  lastControlOf,
  logNameOf,
  parseSegmentLogName,
  replicaOfReplacement,
  segmentLogName,
  type SegmentTarget,
  SharedDigests,
  targetOf,
  type TransactionSummary,
} from "../segment/mod.ts";
import { isRehydrating, mustHaveSpaceToReturn } from "./copy_space.ts";
import { ChunkStreams } from "./chunk_streams.ts";
import { type ExtentWaiter, Replica, type ReplicaExtent, type StreamedBatch } from "./replica.ts";
import {
  type CopiedSlice,
  type CopySlice,
  mustNotBeDeleted,
  ReplicaCopier,
  segmentWith,
} from "./replica_copier.ts";
import type { ReplicasParts } from "./replicas_parts.ts";
import { UnregisteredCopies } from "./unregistered_copies.ts";

/** Before a missing tail is requested again. A record that is corrupt on all replicas never arrives. */
const COMPLETE_BACKOFF = new Backoff({ minMs: 200, maxMs: 5000 });

/**
 * How long a probe waits for a node that was just started, milliseconds. Shorter than its caller does. Thousands of
 * writers may want this node back at the same time. If each of them had to ask again and again, the node would do
 * nothing but refuse them.
 */
const READY_WAIT_MS = 3000;

/** Logs of trimmed segments and deleted topics are looked for at most so often, milliseconds. */
const REMOVAL_EVERY_MS = 250;

/** Logs that are deleted at the same time. */
const DELETES_MAX = 256;

/**
 * What a replica answers to its writer: how much it has, or that it doesn't follow this writer any more. `failed`: it could
 * not take the records, or didn't answer.
 */
export type ReplicateResponse = ReplicaExtent | "refused" | "failed";

/** The segment that a message to a replica is for. */
export interface StreamTarget extends PartitionKey {
  readonly segment: number;
}

/** Learns what became of a message to a replica. */
export interface ReplicateListener {
  onResponse(answer: ReplicateResponse): void;
}

/** What a fenced replica answers to a recovery. */
export interface FenceResponse {
  /** Durable records. */
  length: number;
  /** Entries among them. */
  entries: number;
  /** Payload bytes of the records. */
  bytes: number;
  /**
   * ⛔ False if the replica may have forgotten acknowledged records or a fence. Then its records are used, but its
   * answer doesn't count.
   */
  isCertain: boolean;
  /** The shared cursor in the last control record, if there is one. */
  cursor: number | null;
  /** Bytes of control records that `bytes` leaves out. */
  extraBytes: number;
  /** Whether the segment has a table of producers. */
  hasProducers: boolean;
  /** The same for a record with the queues. */
  hasQueues: boolean;
  /** As its last control record says, if `cursor` is known. */
  listsFrom: number | null;
  /** What the last control record says of transactions, if there is one that can be read. */
  transactions: TransactionSummary | null;
}

/** Records of a writer that wait for a replica. */
class StreamedAppend implements ExtentWaiter {
  /** @param followed Has the replica as long as nothing has changed. */
  constructor(
    readonly replicas: Replicas,
    readonly listener: ReplicateListener,
    readonly replica: Replica,
    readonly from: number,
    readonly followed: PartitionTable<Replica>,
  ) {}

  resolve(extent: ReplicaExtent): void {
    this.listener.onResponse(this.replicas.responseTo(this, extent));
  }

  reject(): void {
    this.listener.onResponse("failed");
  }
}

/** One per node. */
export class Replicas {
  /** Reads for the copies that other nodes take from this one. */
  readonly pieces: ChunkStreams;
  readonly #parts: ReplicasParts;
  /** By log name: replicas of segments that aren't sealed, and of sealed ones that are being cut or completed. */
  readonly #live: Map<string, Replica> = new Map();
  /** See {@link #followedNow}, and what it was found with. */
  #followed: PartitionTable<Replica> = new PartitionTable();
  #metadataVersion: object | null = null;
  #fenceAdditions = 0;
  readonly #unregisteredCopies: UnregisteredCopies;
  readonly #copier: ReplicaCopier;
  readonly #digests: SharedDigests;
  /** Partitions with deleted segments, whose replicas are deleted next. `null`: any partition. */
  readonly #shrunk: Set<string | null> = new Set();
  #removal: Promise<void> | null = null;
  #removedMs = -Infinity;
  /** Logs that are being deleted, by name. */
  readonly #deletions: Map<string, Promise<void>> = new Map();
  /** ⛔ Before this, nothing is accepted and no answer is certain: this node may not know yet where it is uncertain. */
  #isReady = false;
  readonly #ready = Promise.withResolvers<void>();
  /** For probes: ends when this node is ready, or after {@link READY_WAIT_MS}. They share it. */
  #readyWait: Promise<void> | null = null;
  /** Sealed segments whose alignment was started, with the replica set that they had then. */
  readonly #seen: WeakMap<SegmentInfo, readonly number[]> = new WeakMap();
  #isStopped = false;

  /** Its subjects are segments. */
  readonly #completionJob: BackgroundJob;

  constructor(parts: ReplicasParts) {
    this.#parts = parts;
    this.#completionJob = parts.jobs.register({
      name: "replica-completion",
      impact: "a replica of a sealed segment is incomplete or corrupt",
      advice: 'Start the nodes that are down. See "Damaged data" in OPERATIONS.md',
    });
    this.#copier = new ReplicaCopier(parts);
    this.#digests = new SharedDigests(parts);
    this.pieces = new ChunkStreams({ crc32c: parts.crc32c, digests: this.#digests });
    this.#unregisteredCopies = new UnregisteredCopies(
      parts.clock,
      parts.store.list().map(({ name }) => name),
    );
  }

  /** Begins to accept records. The fences must know by now in which segments this node is uncertain. */
  start(): void {
    this.#isReady = true;
    this.#ready.resolve();
  }

  /** Whether this node is certain in the segment. `unknown` until it has found out. */
  certaintyOf(target: SegmentTarget): "certain" | "uncertain" | "unknown" {
    if (!this.#isReady) return "unknown";
    return this.#isCertain(target) ? "certain" : "uncertain";
  }

  /** How many replicas are on this node's disk. */
  get heldCount(): number {
    let count = 0;
    for (const { name } of this.#parts.store.list()) if (isSegmentLogName(name)) count++;
    return count;
  }

  /** Ends the completion of sealed replicas. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Appends for the segment's writer. ⛔ Answers "refused" unless `from` leads the segment, the segment is open as far
   * as this node knows, and this node has neither fenced it nor is uncertain in it. All of this is checked again when
   * the batch is durable. The listener is called once, maybe at once, or in the middle of the store's work.
   */
  append(
    from: number,
    to: StreamTarget,
    streamed: StreamedBatch,
    listener: ReplicateListener,
  ): void {
    try {
      const followed = this.#followedNow();
      let replica = followed.get(to.topic, to.index);
      const isKnown = replica?.segment === to.segment && replica.leader === from &&
        replica.log?.certain === true;
      if (!isKnown) {
        const target = { partition: partitionName(to.topic, to.index), segment: to.segment };
        if (!this.#mayFollow(from, target)) return listener.onResponse("refused");
        followed.set(to, replica = this.#replicaOf(target));
        replica.leader = from;
      }
      replica!.learnCommitted(streamed);
      const append = new StreamedAppend(this, listener, replica!, from, followed);
      // A message without records only tells how much is committed.
      if (streamed.batch.count === 0) append.resolve(replica!.extent);
      else replica!.appendFor(append, streamed);
    } catch {
      listener.onResponse("failed");
    }
  }

  /**
   * By partition: replicas for which {@link #mayFollow} was true. To ask that twice for each append would cost more than all
   * the rest. ⛔ It is another table after each change of metadata or of the fences. Besides these, only a log's certainty counts.
   */
  #followedNow(): PartitionTable<Replica> {
    const { version } = this.#parts.metadata(), { additions } = this.#parts.fences;
    if (version === this.#metadataVersion && additions === this.#fenceAdditions) {
      return this.#followed;
    }
    this.#metadataVersion = version;
    this.#fenceAdditions = additions;
    return this.#followed = new PartitionTable();
  }

  /** For its appends. ⛔ Checks again when the records are durable: a fence may have come meanwhile. */
  responseTo(
    { followed, from, replica }: StreamedAppend,
    extent: ReplicaExtent,
  ): ReplicateResponse {
    try {
      const isKnown = followed === this.#followedNow() && replica.log?.certain === true;
      if (!isKnown && !this.#mayFollow(from, replica)) return "refused";
    } catch {
      return "failed";
    }
    replica.emitAcknowledged(extent.durable);
    return extent;
  }

  /** How many entries of an open segment may be read here: those that its writer has told are committed. */
  committedMessageCount(target: SegmentTarget): number {
    const name = logNameOf(target);
    return this.#live.get(name)?.committedMessageCount ?? 0;
  }

  /** What the writer has told with that; `null`: nothing. */
  transactionsOf(target: SegmentTarget): TransactionSummary | null {
    return this.#live.get(logNameOf(target))?.transactions ?? null;
  }

  /** The extent of the replica, for a writer that begins to stream. */
  async probe(from: number, target: SegmentTarget): Promise<ReplicateResponse> {
    if (!this.#isReady) await this.#waitUntilReady();
    if (!this.#mayFollow(from, target)) return "refused";
    const replica = this.#replicaOf(target);
    const extent = await replica.settle();
    // ⛔ A fence may have come meanwhile.
    if (!this.#mayFollow(from, target)) return "refused";
    replica.emitAcknowledged(extent.durable);
    return extent;
  }

  /**
   * ⛔ Fences the segment forever, durably, and then answers how much the replica has. It answers only once it knows
   * whether it is certain. If all replicas answered "uncertain" while they were still finding out, the recovery would
   * take that as final.
   *
   * @throws {UnavailableError} until then.
   */
  async fence(target: SegmentTarget): Promise<FenceResponse> {
    mustNotBeDeleted(this.#parts.metadata(), target);
    const durable = this.#parts.fences.add(target);
    this.#parts.onFenced(target.partition, target.segment);
    await durable;
    const replica = this.#replicaOf(target);
    const emit = emitterOf(this.#parts.events, target);
    emit?.({ kind: "fence" });
    const answered = replica.repair(async () => {
      const { durable } = await replica.settle();
      const { log } = replica;
      const control = await lastControlOf(log);
      mustNotBeDeleted(this.#parts.metadata(), target);
      if (!this.#isReady) {
        throw new UnavailableError("this node is still finding out what it may lack");
      }
      // If a control record can't be read here, another replica may know what it says.
      const mayHaveAny = log !== undefined && log.endPosition > log.endOffset;
      const answer = {
        length: durable,
        entries: replica.entries,
        bytes: (log?.payloadBytes ?? 0) - (control?.extraBytes ?? 0),
        extraBytes: control?.extraBytes ?? 0,
        isCertain: this.#isCertain(target),
        cursor: control && control.cursor,
        hasProducers: control === null ? mayHaveAny : control.tableAt !== null,
        hasQueues: control === null ? mayHaveAny : control.queuesAt !== null,
        listsFrom: control && control.listsFrom,
        transactions: control && control.transactions,
      };
      emit?.({
        kind: "handleFence",
        length: answer.length,
        entries: answer.entries,
        isCertain: answer.isCertain,
        cursor: answer.cursor,
      });
      return answer;
    });
    return await answered.finally(() => this.#maybeAlignWithSeal(target));
  }

  /** Copies what a replica lacks, up to `end`, from another node: for a recovery (step 4), or compaction. */
  complete(target: SegmentTarget, options: { from: number; end: number }): Promise<void> {
    return this.#copyTo(target, async (replica) => {
      const isSealed = this.#infoOf(target)?.length === options.end;
      if (isSealed) return this.#copier.complete(replica, options);
      if (target.generation) {
        // ⛔ Clients need the room more than compaction does, so never with the store's reserve.
        await this.#parts.mustHaveSpaceForRewrite?.(target.partition);
        return this.#copier.copyUpTo(replica, options);
      }
      // Until the segment is sealed, its partition takes no appends, gives readers nothing, and can't be trimmed.
      this.#parts.urgent?.add(logNameOf(target));
      return this.#copier.copyUpTo(replica, options).catch((error) => {
        if (!(error instanceof DiskFullError)) throw error;
        return this.#copier.copyUpTo(replica, options); // now with the store's reserve
      });
    });
  }

  /** Copies the next slice of a sealed segment, for a repair or a move. This node may not know the seal yet. */
  copySlice(target: SegmentTarget, slice: CopySlice): Promise<CopiedSlice> {
    return this.#copyTo(target, async (replica) => {
      // An old replica that others had replaced was never aligned with the seal. A corrupt frame, or records after the
      // sealed length, would make every comparison fail.
      if (this.#infoOf(target)?.length === slice.end) await this.#copier.prepare(replica, slice);
      return this.#copier.copySlice(replica, slice);
    });
  }

  async #copyTo<T>(target: SegmentTarget, copy: (replica: Replica) => Promise<T>): Promise<T> {
    const name = logNameOf(target), info = this.#infoOf(target);
    if (isRehydrating(this.#parts, { info, partition: target.partition })) {
      const copiedBytes = this.#parts.store.get(name)?.payloadBytes ?? 0;
      await mustHaveSpaceToReturn(this.#parts, info!.bytes! - copiedBytes);
    }
    mustNotBeDeleted(this.#parts.metadata(), target);
    const endCopy = this.#unregisteredCopies.begin(name);
    try {
      await this.#deletions.get(name)?.catch(() => {}); // a log that is being deleted takes no copy
      const replica = this.#replicaOf(target);
      return await replica.repair(() => copy(replica));
    } finally {
      this.#parts.urgent?.delete(name);
      endCopy();
      this.#maybeAlignWithSeal(target);
    }
  }

  /**
   * A segment changed; `null`: any of them may have. Cuts or completes the replicas of segments that are sealed now. A
   * segment that is missing was dropped without entries, and its replica is deleted.
   */
  partitionChanged(partition: PartitionInfo, segment: number | null): void {
    if (segment === null) {
      for (const info of partition.segments) this.#inspect(partition, info);
      return;
    }
    const info = segmentOf(partition, segment);
    if (info) this.#inspect(partition, info);
    // ⛔ A node that replays a fold may hold the segment again by now. Only `collectGarbage` deletes such a log.
    else if (foldedRangeOf(partition, segment) === undefined) {
      this.#deleteObsolete([segmentLogName(partition.name, segment)], partition.name);
    }
  }

  /** This node's replica may have changed after its seal. Aligns it again. */
  recheck(partition: PartitionInfo, segment: number): void {
    const info = segmentOf(partition, segment);
    if (!info) return;
    this.#seen.delete(info);
    this.#inspect(partition, info);
  }

  #inspect(partition: PartitionInfo, info: SegmentInfo): void {
    if (info.count === null || this.#seen.get(info) === info.replicas) return;
    const target = targetOf(partition.name, info);
    if (!info.replicas.includes(this.#parts.nodeId)) {
      this.#seen.delete(info);
      this.#live.delete(logNameOf(target));
    } else if (!this.#isAligned(logNameOf(target), info)) {
      this.#seen.set(info, info.replicas);
      this.#alignWithSeal(target, info);
    }
  }

  /** Whether the log has exactly the sealed length, and nothing works on it. */
  #isAligned(name: string, info: SegmentInfo): boolean {
    const held = this.#parts.store.get(name);
    // ⛔ Durable records only: a disk that hung when this node's own writer was cut short may still take the others back.
    const isWhole = (held?.endPosition ?? 0) === info.length &&
      (held?.durablePosition ?? 0) === info.length && !held?.damage.length;
    return isWhole && !this.#live.has(name);
  }

  /**
   * Segments of the partition, or with `null` of any partition, were deleted. Deletes their replicas, even while they
   * are being copied. An old view of metadata does no harm here: a deleted segment never returns.
   *
   * All calls of one turn look at the node's logs once. Thousands of topics may be deleted together, and a look for each
   * of them would take so long that others take this node for dead.
   */
  segmentsRemoved(partition: string | null): Promise<void> {
    this.#shrunk.add(partition);
    return this.#removal ??= this.#removalTurn().then(() => {
      const [first = null, ...others] = this.#shrunk;
      this.#shrunk.clear();
      this.#removal = null;
      const partition = others.length === 0 ? first : null;
      return this.#deleteObsolete(this.#obsoleteLogsOf(partition), partition);
    });
  }

  /** Whoever deletes thousands of topics would wait for the list of all logs each time. */
  async #removalTurn(): Promise<void> {
    const { clock } = this.#parts;
    const restMs = this.#removedMs + REMOVAL_EVERY_MS - clock.nowMs();
    if (restMs > 0) await sleep(clock, restMs);
    this.#removedMs = clock.nowMs();
  }

  #obsoleteLogsOf(partition: string | null): string[] {
    const { metadata, store } = this.#parts;
    const prefix = partition === null ? "" : segmentLogName(partition, "");
    return store.list().map(({ name }) => name).filter((name) => {
      const target = name.startsWith(prefix) ? parseSegmentLogName(name) : null;
      return target !== null && metadata().isGone(target);
    });
  }

  /** `partition`: for the log; `null`: these are logs of several ones. */
  async #deleteObsolete(names: readonly string[], partition: string | null): Promise<void> {
    const { isDeleteDeferred, logger, store } = this.#parts;
    for (const name of names) this.#live.delete(name);
    const held = names.filter((name) => store.get(name) !== undefined && !isDeleteDeferred?.(name));
    try {
      // Deletions at the same time share syncs.
      for (let i = 0; i < held.length; i += DELETES_MAX) {
        await Promise.all(held.slice(i, i + DELETES_MAX).map((name) => this.#delete(name)));
      }
    } catch (error) {
      // For this process the refused logs are gone. The next commit cycle that finds room makes that durable. After a
      // crash before that they are back. They are deleted at the start, or when the partition is trimmed again, and so
      // are the logs that weren't tried.
      logger.log("warn", "can't delete trimmed segments yet", {
        partition,
        reason: (error as Error).message,
      });
    }
  }

  /**
   * The digest of this node's replica of a sealed segment, to compare it with others. ⛔ Its records are durable before
   * this resolves: because of this answer another node may drop its replica, or replace it. ⛔ They are read from the
   * log's extents. The journal's copy in memory says nothing about the frames that are written later.
   */
  async digest(target: SegmentTarget): Promise<Digest> {
    const log = this.#parts.store.get(logNameOf(target));
    if (log === undefined) return { length: 0, entries: 0, checksum: 0 };
    await log.syncToExtents().catch((error) => {
      // A registered replica on a full disk still answers. Tiered storage needs that to free the disk.
      const { metadata, nodeId } = this.#parts;
      const isRegistered = segmentWith(metadata(), target)?.replicas.includes(nodeId);
      if (!(error instanceof DiskFullError) || !isRegistered) throw error;
    });
    const digest = await this.#digests.of(log);
    await log.sync();
    return digest;
  }

  /**
   * Deletes replicas that metadata no longer assigns to this node, and fences that nobody needs. ⛔ Refresh metadata right
   * before the call: an old view may not know yet that this node was given a segment.
   *
   * Others have their turn meanwhile. ⛔ What this node is given after the refresh was copied to it within the last minute,
   * and only the beginning of this call forgets such copies.
   */
  async collectGarbage(): Promise<void> {
    const { clock, store } = this.#parts;
    this.#unregisteredCopies.expire();
    // Nothing else removes these from `#live`: copies that were never registered, and replicas without a log that a
    // late fence has created.
    await clock.turns.forEach(this.#live, ([name, target]) => {
      const isUnneeded = this.#isHeldByOthers(target) && !this.#unregisteredCopies.has(name);
      if (isUnneeded || this.#parts.metadata().isGone(target)) this.#live.delete(name);
    });
    await clock.turns.forEach(
      store.list(),
      ({ name }) => this.#isUnneeded(name) ? this.#deleteUnneeded(name) : undefined,
    );
    // Before, the fences are renewed for another reason: see `settleUncertain`.
    if (this.#isReady) await this.#parts.fences.shrink(this.#parts.isEnded);
  }

  #isUnneeded(name: string): boolean {
    const replaced = replicaOfReplacement(name);
    // Nobody works on the replacement any more, or its segment went to other nodes.
    if (replaced !== null) return !this.#live.has(replaced);
    const target = parseSegmentLogName(name);
    if (target === null) return false;
    if (this.#parts.metadata().isGone(target)) return !this.#parts.isDeleteDeferred?.(name);
    return !this.#live.has(name) && !this.#unregisteredCopies.has(name) &&
      this.#isHeldByOthers(target);
  }

  async #deleteUnneeded(name: string): Promise<void> {
    const { logger, metadata, store } = this.#parts;
    if (store.get(name) === undefined) return; // somebody else has deleted it meanwhile
    const target = parseSegmentLogName(name);
    if (target === null) return await store.delete(name);
    const isGone = metadata().isGone(target);
    await this.#delete(name);
    if (!isGone) logger.log("info", "deleted a replica that others hold now", { ...target });
  }

  /** Whether a sealed segment is assigned to other nodes, or only to the bucket. */
  #isHeldByOthers(target: SegmentTarget): boolean {
    const partition = this.#parts.metadata().partitions.get(target.partition);
    if (partition !== undefined && foldedRangeOf(partition, target.segment) !== undefined) {
      // A later generation is from a compaction that began after an unfold.
      return (target.generation ?? 0) <= partition.compaction.generation;
    }
    const info = this.#infoOf(target);
    return info !== undefined && info.count !== null &&
      !info.replicas.includes(this.#parts.nodeId);
  }

  #delete(name: string): Promise<void> {
    const deletion = this.#deleteNow(name).finally(() => this.#deletions.delete(name));
    this.#deletions.set(name, deletion);
    return deletion;
  }

  async #deleteNow(name: string): Promise<void> {
    const emit = emitterOf(this.#parts.events, parseSegmentLogName(name)!);
    emit?.({ kind: "delete" });
    await this.#parts.store.delete(name);
    emit?.({ kind: "deleted" });
  }

  #infoOf(target: SegmentTarget): SegmentInfo | undefined {
    return segmentWith(this.#parts.metadata(), target);
  }

  /**
   * Called regularly: replaces corrupt replicas. If a read finds a corrupt frame long after the seal, no change of
   * metadata would start this.
   */
  async repairCorrupt(): Promise<void> {
    const { clock, store } = this.#parts;
    await clock.turns.forEach(store.list(), ({ name, damage }) => {
      const target = damage.length > 0 ? parseSegmentLogName(name) : null;
      if (target !== null && !this.#live.has(name)) this.#maybeAlignWithSeal(target);
    });
  }

  /**
   * Called regularly: tells the store which replicas are whole and sealed, so that they leave its memory and its
   * checkpoints. This also finds those that a repair, compaction or an earlier process has written.
   */
  async sealCompleteLogs(): Promise<void> {
    const { clock, nodeId, store } = this.#parts;
    await clock.turns.forEach(store.list(), (log) => {
      const target = log.isSealed ? null : parseSegmentLogName(log.name);
      const info = target === null ? undefined : this.#infoOf(target);
      if (info === undefined || info.count === null || !info.replicas.includes(nodeId)) return;
      if (this.#isAligned(log.name, info)) log.seal();
    });
  }

  /** Called also after a late fence or copy. Otherwise its replica would stay in `#live`, and would not be repaired. */
  #maybeAlignWithSeal(target: SegmentTarget): void {
    const info = this.#infoOf(target);
    const isHeld = info?.replicas.includes(this.#parts.nodeId);
    if (isHeld && info!.count !== null) this.#alignWithSeal(target, info!);
  }

  /** Brings a replica of a sealed segment to exactly its sealed length. Tries until that is done, or the node stops. */
  async #alignWithSeal(
    target: SegmentTarget,
    info: SegmentInfo,
  ): Promise<void> {
    const { clock, nodeId } = this.#parts;
    const name = logNameOf(target);
    if (this.#isAligned(name, info)) return;
    const replica = this.#replicaOf(target);
    // Mostly there is nothing to do. After a failover that is so for thousands of segments.
    if (replica.isWhole(info.length!)) {
      replica.emitSynced(info.length!);
      this.#live.delete(name);
      return;
    }
    const others = info.replicas.filter((id) => id !== nodeId);
    if (this.#parts.storedLogs?.(target)) others.push(BUCKET);
    const job = this.#completionJob, subject = segmentSubject(target);
    // Stop when another object, or none, stands in `#live`: then the segment went to other nodes.
    for (let attempt = 0; !this.#isStopped && this.#live.get(name) === replica; attempt++) {
      try {
        await replica.repair(async () => {
          const from = others[attempt % others.length];
          if (from === undefined) await replica.cut(info.length!);
          else {await this.#copier.complete(replica, {
              from,
              end: info.length!,
              isBackground: true,
            });}
        });
        if (replica.extent.end > info.length!) {
          throw new Error("its writer appended until just now");
        }
        if (others.length === 0 && replica.log === undefined && !replica.isDeleted) {
          throw new Error("this node had the only replica, and has lost it");
        }
        if (this.#live.get(name) === replica) this.#live.delete(name);
        return job.succeeded(subject);
      } catch (error) {
        job.failed(error, subject);
        await sleep(clock, COMPLETE_BACKOFF.delayMs(attempt + 1, this.#parts.random));
      }
    }
    job.forget(subject);
  }

  /**
   * ⛔ Whether the replica takes records from that node, and acknowledges them.
   *
   * @throws {UnavailableError} while this can't be decided. A "refused" answer would make the writer seal the segment,
   * so that this replica can follow again in the next one. But a node that doesn't know the segment yet, or whether it
   * is certain, could not follow there either.
   */
  #mayFollow(from: number, target: SegmentTarget): boolean {
    const name = logNameOf(target);
    const { fences, metadata, nodeId } = this.#parts;
    const following = followingOf(metadata(), { from, nodeId, target });
    if (!this.#isReady || following === "unknown") {
      throw new UnavailableError(`node ${nodeId} can't take part in ${target.partition} yet`);
    }
    return following === "follows" && this.#isCertain(target, name) && !fences.has(target, name);
  }

  #waitUntilReady(): Promise<void> {
    return this.#readyWait ??= Promise.race([
      this.#ready.promise,
      sleep(this.#parts.clock, READY_WAIT_MS),
    ]).then(() => void (this.#readyWait = null));
  }

  #isCertain(
    target: SegmentTarget,
    name = logNameOf(target),
  ): boolean {
    const { fences, store } = this.#parts;
    return this.#isReady && !fences.isUncertain(target, name) && (store.get(name)?.certain ?? true);
  }

  #replicaOf(target: SegmentTarget): Replica {
    const name = logNameOf(target);
    const known = this.#live.get(name);
    if (known) return known;
    const durability = this.#parts.metadata().partitions.get(target.partition)?.topic.durability ??
      null;
    const emit = emitterOf(this.#parts.events, target);
    const { room, store } = this.#parts;
    const replica = new Replica(store, { ...target, durability, emit, room });
    this.#live.set(name, replica);
    return replica;
  }
}

/**
 * `never`: not in this segment, whatever happens. `unknown`: this node's metadata doesn't have the segment yet. A full
 * disk can delay that for long.
 */
type Following = "follows" | "never" | "unknown";

/**
 * Decides whether a replica follows the node that streams to it, by this node's metadata. Pure.
 *
 * ⛔ A removed node never follows. A seal that was already proposed may give it another segment, and it takes a moment
 * to stop. What it acknowledged would be gone with it, and a new disk with the same node id would be certain that it
 * has nothing.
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
