/**
 * The state of `spec/Walrus.tla` for any number of partitions, nodes and segments, optimized for
 * cheap steps. The specification has one record sequence per replica. No step may make replicas
 * diverge, so this model stores one sequence per segment and only a length per replica.
 *
 * @module
 */

/** Records are encoded as in server/replication/segment/segment_trace.ts. */
export const isMove = (record: number): boolean => record < 0;

/**
 * One node's replica of a segment: the specification's `log`, `durable`, `fence` and
 * `uncertainUpTo`.
 */
export interface ReplicaModel {
  length: number;
  /** Number of records that are guaranteed to survive a crash. */
  durable: number;
  /**
   * Number of acknowledged records that the replica still has. A power loss may remove unsynced
   * ones.
   */
  told: number;
  /** Records up to this length were rolled back after a disk error, but may still be on disk. */
  ghost: number;
  isFenced: boolean;
  /**
   * Whether the replica is uncertain. If so, it rejects appends and does not count toward a
   * recovery quorum.
   */
  isUncertain: boolean;
  /** Whether the replica has lost acknowledged records. If so, it must be uncertain. */
  mustBeUncertain: boolean;
  /** Whether the replica is being deleted, because it is corrupt or obsolete. */
  isGoing: boolean;
}

/** A node: the specification's `up`, `barrier` and `applied`. */
export interface NodeModel {
  id: number;
  isUp: boolean;
  run: string;
  incarnation: string;
  /** Raft index of the last applied command. */
  applied: number;
  /** Whether the node has yet to determine in which segments it may have lost data. */
  hasUnclearedPowerLoss: boolean;
  /**
   * The specification's `lease`, for all partitions. The node may append to the segments that it
   * leads according to metadata up to this index. −1 means no lease.
   */
  leaseAt: number;
  replicas: Map<SegmentModel, ReplicaModel>;
}

/** A proposed seal, which may commit at any later time. */
export interface Proposal {
  /** The leader's node epoch, or `null` for a recovery. */
  run: string | null;
  count: number;
  length: number;
  cursor: number;
  mayHaveLost: boolean;
  /** See `Decision.isPresumed`. */
  isPresumed?: boolean;
}

/** A replica's fence response, which may arrive at any later time. */
export interface FenceResponse {
  length: number;
  isCertain: boolean;
}

/** A recovery's decision, derived from its fence responses. */
export interface Decision {
  length: number;
  /** Whether its quorum needs an unproven replica, while another replica is absent. */
  isPresumed: boolean;
  mayHaveLost: boolean;
}

/**
 * A segment: its part of `meta`, `streamed`, `acks`, `committed`, `writer`, `recovery` and
 * `proposals`.
 */
export class SegmentModel {
  readonly partition: PartitionModel;
  readonly number: number;
  readonly leader: number;
  /** The replica set when the segment was opened. Quorums are computed over these nodes. */
  readonly members: readonly number[];
  /** The base offset, and the cursor when the segment was opened. */
  readonly base: number;
  readonly cursor: number;
  /** Raft indexes of the commands that opened the segment, started its seal, and sealed it. */
  readonly openedAt: number;
  begunAt = Infinity;
  sealedAt = Infinity;
  /** Raft index at which the segment was trimmed or compacted, or its partition was deleted. */
  goneAt = Infinity;
  /** Whether a compacted log has replaced the segment. Its offsets still exist. */
  isReplaced = false;
  seal: Proposal | null = null;
  /**
   * History of the replica set and of the node epoch that may write, each entry valid from a Raft
   * index.
   */
  readonly holders: { index: number; nodes: readonly number[] }[];
  readonly runs: { index: number; run: string }[];
  /** All records that its writer appended, by position. */
  readonly records: number[] = [];
  /** The message count and the cursor before each position. */
  readonly #entries: number[] = [0];
  readonly #cursors: number[];
  /** The highest length that each node has acknowledged. */
  readonly acks: Map<number, number> = new Map();
  committed = 0;
  /** Nodes that have lost durable records of the segment. */
  readonly lostOn: Set<number> = new Set();
  /**
   * Nodes that had a complete copy on a disk that has since been replaced. A command that adds them
   * as replicas may still commit.
   */
  readonly lostWholeOn: Set<number> = new Set();
  /** Number of writers that the segment has had. */
  opened = 0;
  writer: { node: number; phase: "open" | "closed" | "counted"; readTo: number } | null = null;
  /**
   * The cursor moves up to `length` have timed out. The first one started at `from`, and the next
   * move may start there again. Reset to `null` when that move commits.
   */
  unawaited: { length: number; from: number } | null = null;
  isBeginProposed = false;
  readonly proposals: Proposal[] = [];
  readonly given: Map<number, FenceResponse[]> = new Map();
  readonly decisions: Map<number, Decision> = new Map();
  /** The highest length that any recovery has decided to copy. */
  copyTarget = 0;

  constructor(parts: {
    partition: PartitionModel;
    number: number;
    leader: number;
    members: readonly number[];
    base: number;
    cursor: number;
    openedAt: number;
    run: string;
  }) {
    this.partition = parts.partition;
    this.number = parts.number;
    this.leader = parts.leader;
    this.members = parts.members;
    this.base = parts.base;
    this.cursor = parts.cursor;
    this.openedAt = parts.openedAt;
    this.holders = [{ index: parts.openedAt, nodes: parts.members }];
    this.runs = [{ index: parts.openedAt, run: parts.run }];
    this.#cursors = [parts.cursor];
  }

  get name(): string {
    return `${this.partition.name}/${this.number}`;
  }

  /** The write quorum W. */
  get majority(): number {
    return (this.members.length >> 1) + 1;
  }

  /** The recovery quorum, R − W + 1. */
  get responsesNeeded(): number {
    return this.members.length - this.majority + 1;
  }

  get isSealed(): boolean {
    return this.seal !== null;
  }

  /**
   * Whether the segment has a single replica. If so, its writer may resume and overwrite unsynced
   * positions.
   */
  get isAlone(): boolean {
    return this.members.length === 1;
  }

  add(record: number): void {
    const at = this.records.length;
    this.records.push(record);
    this.#entries.push(this.#entries[at]! + (isMove(record) ? 0 : 1));
    this.#cursors.push(isMove(record) ? -record - 1 : this.#cursors[at]!);
  }

  /** Truncates the records to `length`. Only valid for a segment with a single replica. */
  truncate(length: number): void {
    if (length >= this.records.length) return;
    this.records.length = length;
    this.#entries.length = length + 1;
    this.#cursors.length = length + 1;
  }

  /** Returns the number of messages among the first `length` records. */
  entriesBefore(length: number): number {
    return this.#entries[length] ?? -1;
  }

  /** Returns the cursor after the first `length` records. */
  cursorAfter(length: number): number {
    return this.#cursors[length] ?? -1;
  }

  /** Returns the record of the message at this offset within the segment. */
  entryAt(offset: number): number | undefined {
    let low = 0;
    let high = this.records.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#entries[middle + 1]! <= offset) low = middle + 1;
      else high = middle;
    }
    return this.records[low];
  }

  /** Number of messages that may be consumed. */
  get committedMessageCount(): number {
    return this.seal?.count ?? this.entriesBefore(this.committed);
  }

  /**
   * Number of messages that a node may read: the sealed ones, or those that the writer has
   * committed. After reported data loss, other nodes may still read the committed ones for a while.
   */
  get readableEntries(): number {
    return Math.max(this.seal?.count ?? 0, this.entriesBefore(this.committed));
  }

  /** Whether the segment is sealing or sealed at metadata index `index`. */
  isSealedAt(index: number): boolean {
    return this.sealedAt <= index;
  }
  isEndingAt(index: number): boolean {
    return this.sealedAt <= index || this.begunAt <= index || this.goneAt <= index;
  }

  /** Returns the replica set at a Raft index. */
  holdersAt(index: number): readonly number[] {
    return this.holders.findLast((change) => change.index <= index)?.nodes ?? [];
  }
  /** Returns the node epoch that may write to the segment at a Raft index. */
  runAt(index: number): string | undefined {
    return this.runs.findLast((change) => change.index <= index)?.run;
  }
}

/**
 * A partition and its segments, in order. Segment numbers start at 1, or continue from a deleted
 * partition with the same name.
 */
export class PartitionModel {
  readonly name: string;
  /** Whether messages are synced before they are acknowledged (`AckBeforeSync` is false). */
  readonly isSynced: boolean;
  readonly segments: SegmentModel[] = [];
  /** Whether any seal has reported possible data loss. */
  hasLost = false;
  /** The last sealed segment that contains producer state. */
  producersSegment = Infinity;
  /** The last sealed segment that contains queue state. */
  queuesSegment = Infinity;
  /** The oldest segment that contains a delay list in use. */
  listsFrom: number | null = null;
  /** The log start offset. */
  deleteRecordsOffset = 0;

  constructor(name: string, isSynced: boolean) {
    this.name = name;
    this.isSynced = isSynced;
  }

  get open(): SegmentModel {
    return this.segments.at(-1)!;
  }

  /** The offset of the first message that was not trimmed. */
  get firstOffset(): number {
    const kept = this.segments.find(({ goneAt, isReplaced }) => goneAt === Infinity || isReplaced);
    return Math.max(this.deleteRecordsOffset, kept?.base ?? 0);
  }
}

/** The complete model state. */
export class Model {
  readonly nodes: Map<number, NodeModel> = new Map();
  readonly partitions: Map<string, PartitionModel> = new Map();
  /**
   * All segments, including deleted ones, keyed by `partition/number`. Numbers are never reused.
   */
  readonly segments: Map<string, SegmentModel> = new Map();
  /**
   * For each deleted partition, the first segment number of the next partition with the same name.
   */
  readonly deleted: Map<string, number> = new Map();
  /** The metadata log: the Raft indexes in order, and the serialized command at each index. */
  readonly #indexes: number[] = [];
  readonly commands: Map<number, string> = new Map();
  /** Each node's registered node epoch. */
  readonly runs: Map<number, string> = new Map();
  /** All node epochs that were ever registered, as `id epoch`. */
  readonly allRuns: Set<string> = new Set();
  /**
   * Whether messages are synced before they are acknowledged, for partitions without their own
   * durability setting.
   */
  isSyncedByDefault = true;

  addIndex(index: number, text: string): void {
    this.commands.set(index, text);
    let at = this.#indexes.length;
    while (at > 0 && this.#indexes[at - 1]! > index) at--;
    this.#indexes.splice(at, 0, index);
  }

  /** Returns the index of the next command after the given one. */
  nextIndex(known: number): number {
    let low = 0;
    let high = this.#indexes.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#indexes[middle]! > known) high = middle;
      else low = middle + 1;
    }
    return this.#indexes[low] ?? Infinity;
  }

  node(id: number): NodeModel {
    let node = this.nodes.get(id);
    if (node === undefined) {
      node = {
        id,
        isUp: false,
        run: "",
        incarnation: "",
        applied: 0,
        hasUnclearedPowerLoss: true,
        leaseAt: -1,
        replicas: new Map(),
      };
      this.nodes.set(id, node);
    }
    return node;
  }

  segment(at: { partition: string; segment: number }): SegmentModel | undefined {
    return this.segments.get(`${at.partition}/${at.segment}`);
  }

  replica(node: NodeModel, segment: SegmentModel): ReplicaModel {
    let replica = node.replicas.get(segment);
    if (replica === undefined) {
      replica = {
        length: 0,
        durable: 0,
        told: 0,
        ghost: 0,
        isFenced: false,
        isUncertain: false,
        mustBeUncertain: false,
        isGoing: false,
      };
      node.replicas.set(segment, replica);
    }
    return replica;
  }

  /**
   * Returns how many nodes have the first `length` records, synced if the partition's durability
   * requires it.
   */
  holding(segment: SegmentModel, length: number): number {
    let count = 0;
    for (const id of segment.members) {
      const replica = this.nodes.get(id)?.replicas.get(segment);
      const held = segment.partition.isSynced ? replica?.durable : replica?.length;
      if ((held ?? 0) >= length) count++;
    }
    return count;
  }
}
