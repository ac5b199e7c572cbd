/**
 * Determines when this node's replicas have all messages that were committed before it started.
 *
 * Each replica has a fixed target: the sealed length, or the first high watermark that the leader
 * reports. A replica that has reached its target is never examined again, so later load can't make
 * the node unready.
 *
 * An *uncertain* replica is one that may have lost acknowledged writes. A failover can't rely on
 * it, so it counts as lagging until its segment is sealed. That happens soon: the leader sends a
 * lagging replica a request, and seals the segment when the replica rejects it.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { LogStore } from "../../../storage/mod.ts";
import { Backoff, type Clock, type Logger, sleep } from "../../../world/mod.ts";
import { counted } from "../../../world/units.ts";
import { withLimit } from "../../common/mod.ts";
import { segmentOf } from "../../metadata/mod.ts";
import { logNameOf, type RecoveryDeps, type Replicas, targetOf } from "../../replication/mod.ts";

/** Time without progress after which a lagging node reports ready, in milliseconds. */
export const CATCH_UP_STALL_MS = 30_000;
/** Delay between two checks of a node that is catching up. */
export const CATCH_UP_BACKOFF: Backoff = new Backoff({ minMs: 10, maxMs: 500 });

/** The node's table of committed offsets. A coordinator serves no group until it has loaded it. */
export interface OffsetLoad {
  /** Whether the rest would take long to load. */
  readonly isBehind: boolean;
  readonly table: { readonly end: number };
  /** Loads in the background, if the table is behind. */
  maybeLoad(): void;
}

/** Dependencies of {@link LocalCatchUp}. */
export interface LocalCatchUpDeps extends Pick<RecoveryDeps, "metadata"> {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly raft: Pick<RaftNode, "status">;
  readonly store: Pick<LogStore, "get">;
  readonly offsets: () => OffsetLoad;
  readonly replicas: Pick<Replicas, "certaintyOf">;
  /** Resolves when local metadata includes everything that was committed before this start. */
  readonly registered: () => Promise<void>;
  /** See `findEndOffsets()`. */
  readonly findEndOffsets: (
    partitions: readonly string[],
  ) => Promise<ReadonlyMap<string, { segment: number; next: number }>>;
}

/** A local replica that has not reached its target. */
interface PendingReplica {
  readonly partition: string;
  readonly segment: number;
  /** The target while the segment is open. `null` until the leader has responded. */
  highWatermark: number | null;
  /**
   * The highest end position that the replica's log has had. Only growth beyond it counts as
   * progress. On a full disk, appends are rolled back and retried, so the log grows again and again
   * without advancing.
   */
  endPositionMax: number;
}

/**
 * Owns the set of local replicas that lag since the start. It does no work once the set is empty.
 */
export class LocalCatchUp {
  readonly #deps: LocalCatchUpDeps;
  readonly #pending: Set<PendingReplica> = new Set();
  #partitions: ReadonlySet<string> | null = null;
  #progressMs: number;
  /** Never reset, so that readiness doesn't flap. */
  #hasStalled = false;
  #hasCaughtUp = false;
  #offsetsEnd = 0;
  #isStopped = false;

  constructor(deps: LocalCatchUpDeps) {
    this.#deps = deps;
    this.#progressMs = deps.clock.nowMs();
  }

  /** The partitions with a lagging local replica, or `null` if they aren't known yet. */
  get partitions(): ReadonlySet<string> | null {
    return this.#partitions;
  }

  /** Why a rolling restart must wait for this node, or `null`. */
  get notReadyReason(): string | null {
    const count = this.#partitions?.size;
    if (this.#hasCaughtUp || this.#hasStalled || this.#deps.metadata.state.nodes.size === 1) {
      return null;
    }
    if (count === 0) return "the node is loading the offsets of the groups";
    return `the node is catching up${count ? ` on ${counted(count, "partition")}` : ""}`;
  }

  async start(): Promise<void> {
    const { clock, registered } = this.#deps;
    const registration = registered();
    while (!await withLimit(clock, CATCH_UP_BACKOFF.maxMs, registration)) {
      if (this.#isStopped) return;
      this.#checkStall();
    }
    this.#progressMs = clock.nowMs();
    await this.#findPending();
    for (let pass = 1; !this.#isStopped; pass++) {
      await this.#fetchTargets();
      await this.#removeCaughtUp();
      this.#hasCaughtUp = this.#hasLoadedOffsets() && this.#pending.size === 0;
      if (this.#hasCaughtUp) return;
      this.#checkStall();
      await sleep(clock, CATCH_UP_BACKOFF.ceilingMs(pass));
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Also records any progress. */
  #hasLoadedOffsets(): boolean {
    const { clock, metadata, offsets } = this.#deps;
    const { isBehind, table: { end } } = offsets();
    if (!isBehind || metadata.state.nodes.size === 1) return true;
    if (end > this.#offsetsEnd) this.#progressMs = clock.nowMs();
    this.#offsetsEnd = Math.max(this.#offsetsEnd, end);
    return false;
  }

  #findPending(): Promise<void> {
    const { clock, metadata } = this.#deps;
    return clock.scheduler.forEach(metadata.state.partitions, ([partition, { segments }]) => {
      for (const { number: segment } of segments) {
        const replica = { partition, segment, highWatermark: null, endPositionMax: 0 };
        if (this.#measure(replica) === "lagging") this.#pending.add(replica);
      }
    });
  }

  /** A leader that is down gives no target. Its segments get one when the failover seals them. */
  async #fetchTargets(): Promise<void> {
    const replicas = [...this.#pending].filter((replica) =>
      replica.highWatermark === null && this.#infoOf(replica)?.length === null
    );
    const ends = await this.#deps.findEndOffsets(replicas.map(({ partition }) => partition));
    for (const replica of replicas) {
      const end = ends.get(replica.partition);
      if (end?.segment === replica.segment) replica.highWatermark = end.next;
    }
  }

  async #removeCaughtUp(): Promise<void> {
    const { clock } = this.#deps;
    const partitions = new Set<string>();
    await clock.scheduler.forEach(this.#pending, (replica) => {
      if (this.#measure(replica) === "lagging") {
        partitions.add(replica.partition);
        return;
      }
      this.#pending.delete(replica);
      this.#progressMs = clock.nowMs();
    });
    this.#partitions = partitions;
  }

  /** Compares a replica with its target, and records any progress. */
  #measure(replica: PendingReplica): "lagging" | "done" {
    const { clock, nodeId, replicas, store } = this.#deps;
    const info = this.#infoOf(replica);
    if (this.#isStopped) return "lagging"; // the store may be closed
    // The segment was deleted, offloaded or moved, or there is no other replica to copy from.
    if (!info?.replicas.includes(nodeId) || info.replicas.length === 1) return "done";
    const target = targetOf(replica.partition, info);
    const { endOffset = 0, endPosition = 0 } = store.get(logNameOf(target)) ?? {};
    if (endPosition > replica.endPositionMax) {
      replica.endPositionMax = endPosition;
      this.#progressMs = clock.nowMs();
    }
    const isDone = info.length === null
      ? replicas.certaintyOf(target) === "certain" &&
        info.baseOffset + endOffset >= (replica.highWatermark ?? Infinity)
      : endPosition >= info.length;
    return isDone ? "done" : "lagging";
  }

  #infoOf({ partition, segment }: PendingReplica) {
    const info = this.#deps.metadata.state.partitions.get(partition);
    return info && segmentOf(info, segment);
  }

  #checkStall(): void {
    const { clock, logger, raft } = this.#deps;
    // Without a Raft leader the node is unready anyway, and can't expect progress.
    if (raft.status.leader === null) this.#progressMs = clock.nowMs();
    if (this.#hasStalled || clock.nowMs() - this.#progressMs < CATCH_UP_STALL_MS) return;
    this.#hasStalled = true;
    logger.log("warn", "catch-up is making no progress; reporting ready anyway", {
      partitions: this.#partitions?.size,
    });
  }
}
