/**
 * Decides which sealed segments move to other nodes. Pure and incremental: the caller passes one
 * segment at a time.
 *
 * A segment moves, in this order of priority:
 *
 * 1. to its partition's assigned nodes, or otherwise to more zones and hosts (`Topology.bestMove`);
 * 2. away from a node that is low on space;
 * 3. from a fuller node to an emptier one.
 *
 * A plan can contain moves for both rule 1 and rule 2. Those for rule 2 start first, because a full
 * disk stops appends.
 *
 * A node's _load_ is the size of its sealed replicas in metadata, divided by the size of its
 * volume. Free space would be a poor measure, because it lags a move by a minute and nodes may
 * share a volume.
 *
 * ⛔ No move reduces the number of zones or hosts of a segment (rule V4 in
 * docs/internals/placement.md).
 *
 * @module
 */

import { segmentSubject } from "../../common/mod.ts";
import {
  indexFrom,
  type MetadataState,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { FREE_RATIO_MIN, type Topology } from "../placement/mod.ts";

/**
 * Differences between two loads at which balancing starts and stops, as fractions of the larger
 * load.
 */
const IMBALANCE = { begin: 0.1, end: 0.04 } as const;
/**
 * A move that frees or balances disk space must leave this fraction of the target's volume free. It
 * is twice the threshold for low space, so that the target doesn't soon have to move the segment
 * away again.
 */
const TARGET_FREE_RATIO_MIN = 2 * FREE_RATIO_MIN;
/**
 * Free fraction below which a node accepts no move, even for zone diversity. The space is reserved
 * for appends.
 */
export const FREE_RATIO_FLOOR: number = FREE_RATIO_MIN / 2;
/**
 * Overhead per replica, in bytes: the smallest extent. As a result, very small segments are
 * balanced by count.
 */
const REPLICA_OVERHEAD_BYTES = 64 * 1024;
/**
 * Maximum number of moves in one plan that correct a misplaced replica (wrong node, zone or host).
 * The same limit applies separately to the moves that free or balance disk space. Further moves are
 * left to the next plan, which sees the updated disk usage.
 */
export const PLANNED_MOVES_MAX = 256;

/** A replica that should be on another node. */
export interface PlannedMove {
  readonly partition: string;
  readonly segment: number;
  /** The node whose replica is dropped. */
  readonly from: number;
  readonly to: number;
  /** The segment's `replicaChanges` at planning time. */
  readonly replicaChanges: number;
}

/** The inputs of a {@link MovePlan}. */
export interface MovePlanDeps {
  topology: Topology;
  /**
   * Live nodes that are not draining. A segment moves only if all its replicas are on these nodes.
   */
  sources: readonly number[];
  /** The sources that accept segments. */
  targets: readonly number[];
  /**
   * Whether the previous plan had moves for space. If so, balancing continues until the loads are
   * nearly equal.
   */
  isBalancing: boolean;
  /** Minimum difference between two nodes at which balancing starts, in bytes. */
  imbalanceBytesMin: number;
}

type NodePair = Pick<PlannedMove, "from" | "to">;

/**
 * Builds one plan in two passes over all sealed segments: first {@link count}, then
 * {@link balance}.
 */
export class MovePlan {
  /** The moves for rule 1. */
  readonly #forPlacement: PlannedMove[] = [];
  /** The moves for rules 2 and 3. */
  readonly #forSpace: PlannedMove[] = [];
  /** Number of sealed segments counted. */
  segments = 0;
  /**
   * Number of segments that need a move for rule 1, including those beyond
   * {@link PLANNED_MOVES_MAX}.
   */
  misplaced = 0;
  readonly #deps: MovePlanDeps;
  /** The targets above {@link FREE_RATIO_FLOOR}. */
  readonly #targetsWithSpace: readonly number[];
  /** Bytes on each source after the planned moves. */
  readonly #nodeBytes: Map<number, number>;
  /** Net bytes that the planned moves add to each source. */
  readonly #addedBytes: Map<number, number> = new Map();
  /** Volume size of each source. All sizes are 1 if any is unknown. */
  readonly #sizes: Map<number, number>;
  /**
   * Cache of whether a replica set could be spread better. Metadata shares the arrays of equal
   * sets.
   */
  readonly #isCrowded: Map<readonly number[], boolean> = new Map();
  /**
   * Cache of the moves for space that a replica set allows, best first. Each planned move clears
   * it.
   */
  readonly #pairs: Map<readonly number[], NodePair[]> = new Map();

  constructor(deps: MovePlanDeps) {
    this.#deps = deps;
    const { sources, targets, topology } = deps;
    this.#targetsWithSpace = targets.filter((id) => topology.freeRatioOf(id) >= FREE_RATIO_FLOOR);
    this.#nodeBytes = new Map(sources.map((id) => [id, 0]));
    const areReported = sources.every((id) => topology.volumeOf(id) !== undefined);
    this.#sizes = new Map(
      sources.map((id) => [id, areReported ? topology.volumeOf(id)!.sizeBytes : 1]),
    );
  }

  /** The planned moves in start order, at most one per segment. */
  get moves(): PlannedMove[] {
    const subjects = new Set(this.#forSpace.map(segmentSubject));
    const others = this.#forPlacement.filter((move) => !subjects.has(segmentSubject(move)));
    return [...this.#forSpace, ...others];
  }

  /** Whether {@link balance} has reached the limit of moves. */
  get isFull(): boolean {
    return this.#forSpace.length >= PLANNED_MOVES_MAX;
  }

  /** The difference between the largest and the smallest load, as a fraction of the largest. */
  get imbalance(): number {
    const loads = this.#deps.sources.map((id) => this.#loadOf(id));
    const largest = Math.max(0, ...loads);
    return largest === 0 ? 0 : 1 - Math.min(...loads) / largest;
  }

  /** Whether any two nodes differ enough for a move. If not, {@link balance} would find none. */
  get isUneven(): boolean {
    const { sources, targets } = this.#deps;
    return sources.some((from) => targets.some((to) => this.#isWorthMoving({ from, to })));
  }

  /** Adds the segment to the loads. Plans its move for rule 1 unless `mayMove` is false. */
  count(partition: PartitionInfo, segment: SegmentInfo, mayMove: boolean): void {
    this.segments++;
    for (const id of segment.replicas) {
      const held = this.#nodeBytes.get(id);
      if (held !== undefined) this.#nodeBytes.set(id, held + weightOf(segment));
    }
    if (!this.#isMovable(partition, segment)) return;
    const { assigned } = partition;
    if (assigned === undefined && !this.#hasBetterSpread(segment.replicas)) return;
    const assignedMove = assigned && this.#moveToAssigned(assigned, segment.replicas);
    if (assignedMove === null) return;
    this.misplaced++;
    if (this.#forPlacement.length >= PLANNED_MOVES_MAX || !mayMove) return;
    const pair = assignedMove ?? this.#deps.topology.bestMove(
      { partition: partition.name, segment: segment.number },
      { replicas: segment.replicas, candidates: this.#targetsWithSpace },
    );
    if (pair !== null) this.#forPlacement.push(moveOf({ partition, segment }, pair));
  }

  /**
   * Plans a move of the segment away from a node that is low on space (rule 2), or from a fuller
   * node to an emptier one (rule 3). The latter happens only if the plan has no moves that improve
   * placement (rule 1).
   */
  balance(partition: PartitionInfo, segment: SegmentInfo): void {
    if (partition.assigned !== undefined || !this.#isMovable(partition, segment)) return;
    const bytes = weightOf(segment);
    const pairs = this.#pairs.getOrInsertComputed(segment.replicas, (set) => this.#pairsOf(set));
    const pair = pairs.find(({ from, to }) =>
      this.#freeRatioOf(to, bytes) >= TARGET_FREE_RATIO_MIN &&
      // The source remains the fuller node, so each move reduces the imbalance and none is
      // reversed.
      (this.#isLowOnSpace(from) || this.#loadOf(to, bytes) <= this.#loadOf(from, -bytes))
    );
    if (pair === undefined) return;
    this.#forSpace.push(moveOf({ partition, segment }, pair));
    for (const [id, change] of [[pair.from, -bytes], [pair.to, bytes]] as const) {
      this.#nodeBytes.set(id, this.#nodeBytes.get(id)! + change);
      this.#addedBytes.set(id, (this.#addedBytes.get(id) ?? 0) + change);
    }
    this.#pairs.clear();
  }

  /**
   * Whether the segment is fully replicated on the sources. If not, it is offloaded or needs repair
   * first.
   */
  #isMovable({ topic }: PartitionInfo, { replicas }: SegmentInfo): boolean {
    return replicas.length === topic.replicationFactor &&
      replicas.every((id) => this.#nodeBytes.has(id));
  }

  #hasBetterSpread(replicas: readonly number[]): boolean {
    return this.#isCrowded.getOrInsertComputed(replicas, () => {
      const reason = this.#deps.topology.misplacement(replicas, this.#targetsWithSpace);
      return reason === "zone" || reason === "machine";
    });
  }

  #moveToAssigned(assigned: readonly number[], replicas: readonly number[]): NodePair | null {
    for (const from of replicas) {
      if (assigned.includes(from)) continue;
      const to = assigned.find((to) =>
        this.#targetsWithSpace.includes(to) && this.#isAllowed(replicas, { from, to })
      );
      if (to !== undefined) return { from, to };
    }
    return null;
  }

  /** Returns the allowed moves for space, with the largest difference in load first. */
  #pairsOf(replicas: readonly number[]): NodePair[] {
    const urgencyOf = ({ from }: NodePair) => Number(this.#isLowOnSpace(from));
    const gapOf = ({ from, to }: NodePair) => this.#loadOf(from) - this.#loadOf(to);
    return replicas.flatMap((from) => this.#deps.targets.map((to) => ({ from, to })))
      .filter((pair) => this.#isWorthMoving(pair) && this.#isAllowed(replicas, pair))
      .sort((a, b) => urgencyOf(b) - urgencyOf(a) || gapOf(b) - gapOf(a));
  }

  #isAllowed(replicas: readonly number[], pair: NodePair): boolean {
    return !replicas.includes(pair.to) && this.#deps.topology.keepsSpread(replicas, pair);
  }

  #isWorthMoving({ from, to }: NodePair): boolean {
    if (this.#freeRatioOf(to) < TARGET_FREE_RATIO_MIN) return false;
    if (this.#isLowOnSpace(from)) return true;
    if (this.#forPlacement.length > 0) return false;
    const load = this.#loadOf(from);
    const gap = load - this.#loadOf(to);
    if (this.#deps.isBalancing || this.#forSpace.length > 0) return gap > IMBALANCE.end * load;
    return gap > IMBALANCE.begin * load &&
      gap * this.#sizes.get(from)! >= this.#deps.imbalanceBytesMin;
  }

  #loadOf(node: number, moreBytes = 0): number {
    return (this.#nodeBytes.get(node)! + moreBytes) / this.#sizes.get(node)!;
  }

  #isLowOnSpace(node: number): boolean {
    return this.#freeRatioOf(node) < FREE_RATIO_MIN;
  }

  /** Returns the free fraction after the planned moves. An unknown volume counts as empty. */
  #freeRatioOf(node: number, moreBytes = 0): number {
    return this.#deps.topology.freeRatioOf(node, (this.#addedBytes.get(node) ?? 0) + moreBytes);
  }
}

function moveOf(
  { partition, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  pair: NodePair,
): PlannedMove {
  const { number, replicaChanges } = segment;
  return { partition: partition.name, segment: number, replicaChanges, ...pair };
}

function weightOf(segment: SegmentInfo): number {
  return segment.bytes! + REPLICA_OVERHEAD_BYTES;
}

/**
 * Iterates over all sealed segments, round-robin across partitions and newest first. Retention
 * deletes the newest segments last, and this order spreads the moves across partitions. A segment
 * may be missed if metadata changes during the iteration. When a partition has no segments left,
 * the iterator yields `undefined` instead of searching on. Each item thus takes constant time, and
 * the caller can pause between any two.
 */
export function* newestFirst(
  state: Pick<MetadataState, "partitions">,
): Iterable<{ partition: PartitionInfo; segment: SegmentInfo | undefined }> {
  let left = [...state.partitions.values()].map((partition) => ({ partition, before: Infinity }));
  while (left.length > 0) {
    const more: typeof left = [];
    for (const cursor of left) {
      const { before, partition } = cursor;
      const index = Math.min(indexFrom(partition, before), partition.segments.length - 1) - 1;
      const segment = partition.segments[index];
      if (segment !== undefined) {
        cursor.before = segment.number;
        more.push(cursor);
      }
      yield { partition, segment };
    }
    left = more;
  }
}
