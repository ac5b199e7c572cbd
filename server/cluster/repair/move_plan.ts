/**
 * Decides which sealed segments move to other nodes. Pure, and incremental: the caller passes the segments one by one.
 *
 * A segment moves, in this order of priority:
 *
 * 1. to the nodes that its partition is assigned to, or else to more zones and machines (`Topology.bestMove`);
 * 2. away from a node that is low on space;
 * 3. from a fuller node to an emptier one.
 *
 * A plan has moves by rules 1 and 2 together, and those by rule 2 begin first: a full disk stops appends.
 *
 * A node's _load_ is the bytes of its sealed replicas, by metadata, divided by the size of its volume. The volume's free
 * space would be a bad measure: it follows a move a minute late, and nodes may share a volume.
 *
 * ⛔ V4. No move lowers the number of zones or machines.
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
import { FREE_SHARE_MIN, type Topology } from "../placement/mod.ts";

/** Moves for space begin when two loads differ by this share of the larger one, and end at the second share. */
const IMBALANCE = { begin: 0.1, end: 0.04 } as const;
/** A move for space leaves this share of the target's volume free. The margin keeps segments from moving back. */
const TARGET_FREE_SHARE_MIN = 2 * FREE_SHARE_MIN;
/** A node with a smaller free share takes no move at all, not even for a third zone. Appends need that space. */
export const FREE_SHARE_FLOOR: number = FREE_SHARE_MIN / 2;
/** What a replica costs besides its payload, bytes: the smallest extent. So tiny segments are balanced by their number. */
const REPLICA_OVERHEAD_BYTES = 64 * 1024;
/** Moves of one plan by rule 1, and by the other rules. The next plan begins with current loads. */
export const PLANNED_MOVES_MAX = 256;

/** A replica that should be on another node. */
export interface PlannedMove {
  readonly partition: string;
  readonly segment: number;
  /** The node that gives up its replica. */
  readonly from: number;
  readonly to: number;
  /** The segment's `replicaChanges` when this was planned. */
  readonly replicaChanges: number;
}

/** What a plan is made from. */
export interface MovePlanParts {
  topology: Topology;
  /** Live nodes that aren't drained. Only segments with all replicas on these move. */
  sources: readonly number[];
  /** Those of them that take segments. */
  targets: readonly number[];
  /** Whether the last plan had moves for space. Then they go on until the loads are nearly equal. */
  isBalancing: boolean;
  /** A smaller difference between two nodes begins no moves, bytes. */
  imbalanceBytesMin: number;
}

type NodePair = Pick<PlannedMove, "from" | "to">;

/** One plan. Pass all sealed segments to {@link count}. Then pass them to {@link balance}. */
export class MovePlan {
  /** The moves by rule 1. */
  readonly #forPlacement: PlannedMove[] = [];
  /** The moves by rules 2 and 3. */
  readonly #forSpace: PlannedMove[] = [];
  /** Sealed segments that were counted. */
  segments = 0;
  /** Those of them that need a move by rule 1, also beyond {@link PLANNED_MOVES_MAX}. */
  misplaced = 0;
  readonly #parts: MovePlanParts;
  /** The targets above {@link FREE_SHARE_FLOOR}. */
  readonly #roomy: readonly number[];
  /** By source: the bytes that it holds after the planned moves. */
  readonly #heldBytes: Map<number, number>;
  /** By source: how the planned moves change that. */
  readonly #gainedBytes: Map<number, number> = new Map();
  /** By source: the size of its volume. 1 for all if any size is unknown. */
  readonly #sizes: Map<number, number>;
  /** By replica set. Metadata shares equal ones. */
  readonly #isCrowded: Map<readonly number[], boolean> = new Map();
  /** By replica set: the moves for space that it allows, best first. Valid until the next planned move. */
  readonly #pairs: Map<readonly number[], NodePair[]> = new Map();

  constructor(parts: MovePlanParts) {
    this.#parts = parts;
    const { sources, targets, topology } = parts;
    this.#roomy = targets.filter((id) => topology.freeShareOf(id) >= FREE_SHARE_FLOOR);
    this.#heldBytes = new Map(sources.map((id) => [id, 0]));
    const areKnown = sources.every((id) => topology.volumeOf(id) !== undefined);
    this.#sizes = new Map(
      sources.map((id) => [id, areKnown ? topology.volumeOf(id)!.sizeBytes : 1]),
    );
  }

  /** In the order in which they should begin. No two have the same segment. */
  get moves(): PlannedMove[] {
    const subjects = new Set(this.#forSpace.map(segmentSubject));
    const others = this.#forPlacement.filter((move) => !subjects.has(segmentSubject(move)));
    return [...this.#forSpace, ...others];
  }

  /** Whether {@link balance} has planned as many moves as it may. */
  get isFull(): boolean {
    return this.#forSpace.length >= PLANNED_MOVES_MAX;
  }

  /** The difference between the largest and the smallest load, as a share of the largest: from 0 to 1. */
  get imbalance(): number {
    const loads = this.#parts.sources.map((id) => this.#loadOf(id));
    const largest = Math.max(0, ...loads);
    return largest === 0 ? 0 : 1 - Math.min(...loads) / largest;
  }

  /** Whether any two nodes differ enough for a move. If not, {@link balance} would find none. */
  get isUneven(): boolean {
    const { sources, targets } = this.#parts;
    return sources.some((from) => targets.some((to) => this.#isWorthMoving({ from, to })));
  }

  /** Adds the segment to the loads, and plans its move by rule 1. `mayMove`: false if it is to be left alone. */
  count(partition: PartitionInfo, segment: SegmentInfo, mayMove: boolean): void {
    this.segments++;
    for (const id of segment.replicas) {
      const held = this.#heldBytes.get(id);
      if (held !== undefined) this.#heldBytes.set(id, held + weightOf(segment));
    }
    if (!this.#isMovable(partition, segment)) return;
    const { assigned } = partition;
    if (assigned === undefined && !this.#hasBetterSpread(segment.replicas)) return;
    const assignedMove = assigned && this.#moveToAssigned(assigned, segment.replicas);
    if (assignedMove === null) return;
    this.misplaced++;
    if (this.#forPlacement.length >= PLANNED_MOVES_MAX || !mayMove) return;
    const pair = assignedMove ?? this.#parts.topology.bestMove(
      { partition: partition.name, segment: segment.number },
      { replicas: segment.replicas, candidates: this.#roomy },
    );
    if (pair !== null) this.#forPlacement.push(moveOf({ partition, segment }, pair));
  }

  /** Plans the segment's move by rule 2. Rule 3 applies only if the plan has no move by rule 1. */
  balance(partition: PartitionInfo, segment: SegmentInfo): void {
    if (partition.assigned !== undefined || !this.#isMovable(partition, segment)) return;
    const bytes = weightOf(segment);
    const pair = this.#pairsOf(segment.replicas).find(({ from, to }) =>
      this.#freeShareOf(to, bytes) >= TARGET_FREE_SHARE_MIN &&
      // The source stays the fuller one, so each move lowers the imbalance, and none is undone.
      (this.#isLowOnSpace(from) || this.#loadOf(to, bytes) <= this.#loadOf(from, -bytes))
    );
    if (pair === undefined) return;
    this.#forSpace.push(moveOf({ partition, segment }, pair));
    for (const [id, change] of [[pair.from, -bytes], [pair.to, bytes]] as const) {
      this.#heldBytes.set(id, this.#heldBytes.get(id)! + change);
      this.#gainedBytes.set(id, (this.#gainedBytes.get(id) ?? 0) + change);
    }
    this.#pairs.clear();
  }

  /** Other segments are released, or repair comes first. */
  #isMovable({ topic }: PartitionInfo, { replicas }: SegmentInfo): boolean {
    return replicas.length === topic.replicationFactor &&
      replicas.every((id) => this.#heldBytes.has(id));
  }

  #hasBetterSpread(replicas: readonly number[]): boolean {
    let isCrowded = this.#isCrowded.get(replicas);
    if (isCrowded === undefined) {
      const reason = this.#parts.topology.misplacement(replicas, this.#roomy);
      this.#isCrowded.set(replicas, isCrowded = reason === "zone" || reason === "machine");
    }
    return isCrowded;
  }

  #moveToAssigned(assigned: readonly number[], replicas: readonly number[]): NodePair | null {
    for (const from of replicas) {
      if (assigned.includes(from)) continue;
      const to = assigned.find((to) =>
        this.#roomy.includes(to) && this.#isAllowed(replicas, { from, to })
      );
      if (to !== undefined) return { from, to };
    }
    return null;
  }

  /** From the fullest node to the emptiest first. */
  #pairsOf(replicas: readonly number[]): NodePair[] {
    let pairs = this.#pairs.get(replicas);
    if (pairs !== undefined) return pairs;
    const urgencyOf = ({ from }: NodePair) => Number(this.#isLowOnSpace(from));
    const gapOf = ({ from, to }: NodePair) => this.#loadOf(from) - this.#loadOf(to);
    pairs = replicas.flatMap((from) => this.#parts.targets.map((to) => ({ from, to })))
      .filter((pair) => this.#isWorthMoving(pair) && this.#isAllowed(replicas, pair))
      .sort((a, b) => urgencyOf(b) - urgencyOf(a) || gapOf(b) - gapOf(a));
    this.#pairs.set(replicas, pairs);
    return pairs;
  }

  #isAllowed(replicas: readonly number[], pair: NodePair): boolean {
    return !replicas.includes(pair.to) && this.#parts.topology.keepsSpread(replicas, pair);
  }

  #isWorthMoving({ from, to }: NodePair): boolean {
    if (this.#freeShareOf(to) < TARGET_FREE_SHARE_MIN) return false;
    if (this.#isLowOnSpace(from)) return true;
    if (this.#forPlacement.length > 0) return false;
    const load = this.#loadOf(from), gap = load - this.#loadOf(to);
    if (this.#parts.isBalancing || this.#forSpace.length > 0) return gap > IMBALANCE.end * load;
    return gap > IMBALANCE.begin * load &&
      gap * this.#sizes.get(from)! >= this.#parts.imbalanceBytesMin;
  }

  #loadOf(node: number, moreBytes = 0): number {
    return (this.#heldBytes.get(node)! + moreBytes) / this.#sizes.get(node)!;
  }

  #isLowOnSpace(node: number): boolean {
    return this.#freeShareOf(node) < FREE_SHARE_MIN;
  }

  /** After the planned moves. An unknown volume counts as empty. */
  #freeShareOf(node: number, moreBytes = 0): number {
    const volume = this.#parts.topology.volumeOf(node);
    if (volume === undefined) return 1;
    return (volume.freeBytes - (this.#gainedBytes.get(node) ?? 0) - moreBytes) / volume.sizeBytes;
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
 * All sealed segments: the newest one of each partition, then the one before it, and so on. Retention deletes the newest
 * ones last, and this order spreads the moves over all partitions. Metadata may change between two items: then a segment
 * may be missed. `undefined` stands for a partition without further segments, so that each item takes constant time.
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
