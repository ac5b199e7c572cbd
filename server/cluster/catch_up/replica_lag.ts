/**
 * Measures for how long replicas have lacked committed records. A leader knows that for its open
 * segments, and each node for its own sealed ones. As in Kafka (KIP-16), lag is a time, so a
 * follower that keeps pace with any load has none.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { FailureTimeouts } from "../../common/mod.ts";
import { type Change, type Metadata, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import { logNameOf, type OpenSegment, type Segments, targetOf } from "../../replication/mod.ts";

/**
 * Number of retained samples. They span more than the time after which a replica leaves the ISR.
 */
const TARGETS_MAX = 24;

/** A replica that is behind. */
export interface BehindReplica {
  readonly node: number;
  readonly partition: string;
  /** When the first record that it lacks was committed, or later. */
  readonly sinceMs: number;
}

/** A replica of an open segment. */
interface Follower extends BehindReplica {
  /** The sampled commit positions that it has not reached, oldest first. */
  readonly targets: readonly { position: number; atMs: number }[];
}

/** Dependencies of {@link ReplicaLag}. */
export interface ReplicaLagDeps {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly metadata: Pick<Metadata, "state">;
  readonly segments: Pick<Segments, "allLeaderSegments" | "hasLease">;
  readonly store: Pick<LogStore, "get">;
  readonly timeouts: Pick<FailureTimeouts, "quorumStallMs">;
}

/** Owns the samples of this node. `LaggingNodes` takes them, and shares the result. */
export class ReplicaLag {
  readonly #deps: ReplicaLagDeps;
  readonly #open: Map<OpenSegment, { followers: Follower[]; sampledMs: number }> = new Map();
  /** The incomplete local replicas of sealed segments, by partition. */
  readonly #sealed: Map<string, Map<number, BehindReplica>> = new Map();
  /** The partitions whose segments have changed since the last sample. */
  #changed: Set<string> | "all" = new Set();
  /**
   * When this node last took a lag sample while it had its leader lease, and thus current metadata.
   * An incomplete replica that is discovered later may have been lagging since this time.
   */
  #currentMs: number;
  #isStopped = false;

  constructor(deps: ReplicaLagDeps) {
    this.#deps = deps;
    this.#currentMs = deps.clock.nowMs();
  }

  metadataChanged(change: Change | null): void {
    if (change === null) this.#changed = "all";
    else if (change.kind === "partition" && this.#changed !== "all") {
      this.#changed.add(change.partition);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the replicas that are behind now. A partition may occur several times. */
  async sample(): Promise<BehindReplica[]> {
    const { clock, metadata, segments, timeouts } = this.#deps;
    const nowMs = clock.nowMs();
    const { hasLease } = segments;
    const changed = this.#changed === "all" ? metadata.state.partitions.keys() : this.#changed;
    this.#changed = new Set();
    await clock.scheduler.forEach(changed, (partition) => this.#findIncomplete(partition));
    await clock.scheduler.forEach(
      this.#sealed.keys(),
      (partition) => this.#removeComplete(partition),
    );
    await clock.scheduler.forEach(segments.allLeaderSegments, ([partition, segment]) => {
      if (!segment.hasEnded) this.#sampleFollowers(segment, { partition, nowMs });
    });
    if (hasLease) this.#currentMs = nowMs;
    const behind = this.#sealed.values().flatMap((replicas) => replicas.values()).toArray();
    for (const [segment, { followers, sampledMs }] of this.#open) {
      // A leader stops measuring its followers when the segment ends. Keep reporting their last
      // measured lag, frozen, for `quorumStallMs`. That gives each follower time to notice and
      // report that its replica of the sealed segment is incomplete.
      const endedMs = nowMs - sampledMs;
      if (endedMs > timeouts.quorumStallMs) this.#open.delete(segment);
      else behind.push(...followers.map((each) => ({ ...each, sinceMs: each.sinceMs + endedMs })));
    }
    return behind;
  }

  #sampleFollowers(
    segment: OpenSegment,
    { nowMs, partition }: { partition: string; nowMs: number },
  ): void {
    const { replicas, writer, writer: { committed: { position }, log } } = segment;
    const followers: Follower[] = [];
    for (const node of replicas) {
      const durable = log.endPosition - writer.lagOf(node);
      if (durable >= position) continue;
      const before = this.#open.get(segment)?.followers.find((each) => each.node === node);
      const targets = [...before?.targets ?? [], { position, atMs: nowMs }]
        .filter((target) => target.position > durable).slice(-TARGETS_MAX);
      followers.push({ node, partition, targets, sinceMs: targets[0]!.atMs });
    }
    if (followers.length === 0) this.#open.delete(segment);
    else this.#open.set(segment, { followers, sampledMs: nowMs });
  }

  #findIncomplete(partition: string): void {
    const { metadata, nodeId: node } = this.#deps;
    for (const segment of metadata.state.partitions.get(partition)?.segments ?? []) {
      if (!this.#isIncomplete(partition, segment)) continue;
      this.#sealed.getOrInsert(partition, new Map()).getOrInsert(segment.number, {
        node,
        partition,
        sinceMs: this.#currentMs,
      });
    }
  }

  #removeComplete(partition: string): void {
    const info = this.#deps.metadata.state.partitions.get(partition);
    const replicas = this.#sealed.get(partition)!;
    for (const number of replicas.keys()) {
      const segment = info && segmentOf(info, number);
      if (segment === undefined || !this.#isIncomplete(partition, segment)) replicas.delete(number);
    }
    if (replicas.size === 0) this.#sealed.delete(partition);
  }

  #isIncomplete(partition: string, segment: SegmentInfo): boolean {
    const { nodeId, store } = this.#deps;
    const { length, replicas } = segment;
    if (this.#isStopped) return false; // the store may be closed
    if (length === null || replicas.length === 1 || !replicas.includes(nodeId)) return false;
    return (store.get(logNameOf(targetOf(partition, segment)))?.endPosition ?? 0) < length;
  }
}
