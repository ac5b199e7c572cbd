/**
 * Deletes the local replicas of segments that are gone, or that belong to other nodes.
 *
 * @module
 */

import { LogClosedError } from "../../../storage/mod.ts";
import { assert, sleep } from "../../../world/mod.ts";
import { type BackgroundJob, segmentSubject } from "../../common/mod.ts";
import { foldedRangeOf } from "../../metadata/mod.ts";
import {
  emitterOf,
  logNameOf,
  parseSegmentLogName,
  replicaOfReplacement,
  segmentLogName,
  type SegmentTarget,
} from "../segment/mod.ts";
import type { Replica } from "./replica.ts";
import { segmentWith } from "./replica_copier.ts";
import type { KeptTails } from "./kept_tails.ts";
import type { ReplicasDeps } from "./replicas_parts.ts";
import { UnregisteredCopies } from "./unregistered_copies.ts";

/** Minimum interval between scans for the logs of deleted segments and topics, in milliseconds. */
const SCAN_INTERVAL_MS = 250;

/** Maximum number of logs that are deleted concurrently. */
const DELETES_MAX = 256;

/** Dependencies of a {@link ReplicaCleaner}. `Replicas` documents its own members. */
export interface ReplicaCleanerDeps extends ReplicasDeps {
  readonly live: Map<string, Replica>;
  readonly tails: KeptTails;
  readonly unrepaired: ReadonlySet<SegmentTarget>;
  readonly completionJob: BackgroundJob;
  readonly isReady: () => boolean;
  readonly replicaOf: (target: SegmentTarget) => Replica;
}

/** Makes every deletion of a replica. Owned by `Replicas`. */
export class ReplicaCleaner {
  readonly unregisteredCopies: UnregisteredCopies;
  readonly #deps: ReplicaCleanerDeps;
  /**
   * Partitions with deleted segments whose replicas the next scan deletes. `null` stands for all
   * partitions.
   */
  readonly #partitionsToScan: Set<string | null> = new Set();
  #pendingScan: Promise<void> | null = null;
  #lastScanMs = -Infinity;
  /** Logs that are being deleted, by name. */
  readonly #deletions: Map<string, Promise<void>> = new Map();

  constructor(deps: ReplicaCleanerDeps) {
    this.#deps = deps;
    const names = deps.store.list().map(({ name }) => name);
    this.unregisteredCopies = new UnregisteredCopies(deps.clock, names);
  }

  /** Returns the log's deletion, if one is in progress. */
  deletionOf(name: string): Promise<void> | undefined {
    return this.#deletions.get(name);
  }

  /**
   * Deletes the replicas of a partition's deleted segments (`null`: of all partitions), even during
   * a copy. Stale metadata is safe here, because a deleted segment is never recreated.
   *
   * Concurrent calls share one scan of the node's logs. Thousands of topics may be deleted
   * together, and one scan per topic would block the node until its peers declare it down.
   */
  segmentsRemoved(partition: string | null): Promise<void> {
    this.#partitionsToScan.add(partition);
    return this.#pendingScan ??= this.#awaitRemovalScan().then(() => {
      const [first = null, ...others] = this.#partitionsToScan;
      this.#partitionsToScan.clear();
      this.#pendingScan = null;
      const partition = others.length === 0 ? first : null;
      return this.deleteObsolete(this.#obsoleteLogsOf(partition), partition);
    });
  }

  /**
   * Rate-limits the scans. Otherwise each of thousands of sequential topic deletions would wait for
   * a full scan.
   */
  async #awaitRemovalScan(): Promise<void> {
    const { clock } = this.#deps;
    const delayMs = this.#lastScanMs + SCAN_INTERVAL_MS - clock.nowMs();
    if (delayMs > 0) await sleep(clock, delayMs);
    this.#lastScanMs = clock.nowMs();
  }

  #obsoleteLogsOf(partition: string | null): string[] {
    const { metadata, store } = this.#deps;
    const prefix = partition === null ? "" : segmentLogName(partition, "");
    // A replica whose log is missing is not in the store.
    const names = new Set([
      ...store.list().map(({ name }) => name),
      ...this.#deps.unrepaired.values().map(logNameOf),
    ]);
    return [...names].filter((name) => {
      const target = name.startsWith(prefix) ? parseSegmentLogName(name) : null;
      return target !== null && metadata().isGone(target);
    });
  }

  /** @param partition Used only for logging. `null` if the logs belong to several partitions. */
  async deleteObsolete(names: readonly string[], partition: string | null): Promise<void> {
    const { isDeleteDeferred, logger, store } = this.#deps;
    for (const name of names) {
      const replica = this.#deps.live.get(name);
      if (replica !== undefined) this.#deps.completionJob.forget(segmentSubject(replica));
      this.#deps.live.delete(name);
    }
    const held = names.filter((name) =>
      store.get(name) !== undefined && !isDeleteDeferred(name) && !this.#deps.tails.isPending(name)
    );
    try {
      // Concurrent deletions share syncs.
      for (let i = 0; i < held.length; i += DELETES_MAX) {
        await Promise.all(held.slice(i, i + DELETES_MAX).map((name) => this.#delete(name)));
      }
    } catch (error) {
      // Only log the failure, because the logs get deleted anyway. The log store already treats a
      // log whose deletion failed as deleted, and persists that once it has free space. Logs that
      // the loop didn't reach, or that reappear after a crash, are deleted at the next startup or
      // when retention next trims the partition.
      if (error instanceof LogClosedError) return; // The node has stopped.
      logger.log("warn", "failed to delete obsolete segments; will retry", {
        partition,
        reason: (error as Error).message,
      });
    }
  }

  /**
   * Deletes replicas that metadata no longer assigns to this node, and obsolete fences. ⛔ Refresh
   * metadata immediately before the call: stale metadata may lack a new assignment.
   *
   * Metadata can still become stale during the scan, which yields to the event loop. A repair may
   * then assign this node a replica that it has just copied here. `UnregisteredCopies` keeps such
   * recent copies from being deleted, for a limited time. ⛔ That time limit is checked only at the
   * start of this call, so that no copy loses its protection during the scan.
   */
  async collectGarbage(): Promise<void> {
    const { clock, store } = this.#deps;
    this.unregisteredCopies.expire();
    // Free the in-memory `Replica` objects of segments that are deleted or belong to other nodes.
    // Two kinds would otherwise leak: those of copies that a repair never added to metadata, and
    // those that a late fence request created, which have no log.
    await clock.scheduler.forEach(this.#deps.live, ([name, target]) => {
      const isUnneeded = this.#isOnOtherNodes(target) && !this.unregisteredCopies.has(name);
      if (isUnneeded || this.#deps.metadata().isGone(target)) this.maybeForget(target);
    });
    await this.#deps.tails.collectGarbage();
    const withTails: string[] = [];
    await clock.scheduler.forEach(store.list(), ({ name }) => {
      if (!this.#isUnneeded(name)) return;
      const target = parseSegmentLogName(name);
      const hasTail = target !== null && this.#hasTailToKeep(target);
      if (!hasTail && !this.#deps.tails.isPending(name)) return this.#deleteUnneeded(name);
      withTails.push(name);
    });
    // Until the node is ready, `settleUncertain` rewrites the fences.
    if (this.#deps.isReady()) await this.#deps.fences.shrink(this.#deps.isEnded);
    // Tails go last: on a full disk, their copies need the space that the deletions have freed.
    await this.#deps.tails.keepPending();
    for (const name of withTails) if (this.#isUnneeded(name)) await this.#deleteUnneeded(name);
  }

  /**
   * Forgets a replica that is no longer assigned. One with a tail to keep still needs its high
   * watermark.
   */
  maybeForget(target: SegmentTarget): void {
    if (!this.#hasTailToKeep(target)) this.#deps.live.delete(logNameOf(target));
  }

  #isUnneeded(name: string): boolean {
    const replaced = replicaOfReplacement(name);
    // The replacement is abandoned, or its segment has moved to other nodes.
    if (replaced !== null) return !this.#deps.live.has(replaced);
    const target = parseSegmentLogName(name);
    if (target === null) return false;
    if (this.#deps.metadata().isGone(target)) return !this.#deps.isDeleteDeferred(name);
    return (!this.#deps.live.has(name) || this.#hasTailToKeep(target)) &&
      !this.unregisteredCopies.has(name) &&
      this.#isOnOtherNodes(target);
  }

  #hasTailToKeep(target: SegmentTarget): boolean {
    return this.#deps.tails.mustKeep(
      this.#deps.store.get(logNameOf(target)),
      segmentWith(this.#deps.metadata(), target),
    );
  }

  async #deleteUnneeded(name: string): Promise<void> {
    const { logger, metadata, store } = this.#deps;
    if (store.get(name) === undefined) return; // deleted concurrently
    const target = parseSegmentLogName(name);
    if (target === null) return await store.delete(name);
    if (this.#hasTailToKeep(target)) {
      const replica = this.#deps.replicaOf(target);
      await replica.repair(() =>
        this.#deps.tails.maybeKeep(replica, segmentWith(this.#deps.metadata(), target))
      );
      if (replica.isDeleted || !this.#isUnneeded(name)) return;
      this.#deps.live.delete(name);
    }
    const isGone = metadata().isGone(target);
    await this.#delete(name);
    if (!isGone) logger.log("info", "deleted a replica that is no longer assigned", { ...target });
  }

  /** Whether a sealed segment is assigned to other nodes, or only to the bucket. */
  #isOnOtherNodes(target: SegmentTarget): boolean {
    const partition = this.#deps.metadata().partitions.get(target.partition);
    if (partition !== undefined && foldedRangeOf(partition, target.segment) !== undefined) {
      // A later generation belongs to a compaction run that started after an unfold.
      return (target.generation ?? 0) <= partition.compaction.generation;
    }
    const info = segmentWith(this.#deps.metadata(), target);
    return info !== undefined && info.count !== null &&
      !info.replicas.includes(this.#deps.nodeId);
  }

  #delete(name: string): Promise<void> {
    const deletion = this.#deleteNow(name).finally(() => this.#deletions.delete(name));
    this.#deletions.set(name, deletion);
    return deletion;
  }

  async #deleteNow(name: string): Promise<void> {
    const target = parseSegmentLogName(name)!;
    const emit = emitterOf(this.#deps.events, target);
    assert(
      !segmentWith(this.#deps.metadata(), target)?.replicas.includes(this.#deps.nodeId),
      "a node never deletes a replica that metadata assigns to it",
    );
    emit?.({ kind: "delete" });
    await this.#deps.store.delete(name);
    emit?.({ kind: "deleted" });
  }
}
