/**
 * The state of `spec/Walrus.tla` for any number of partitions, nodes and segments, in a form that makes steps cheap.
 * The specification has a sequence of records for each replica. Here each segment has one sequence, and each replica
 * only has a length, since no step may make replicas differ.
 *
 * @module
 */

/** Records are encoded as in server/replication/segment/segment_trace.ts. */
export const isMove = (record: number): boolean => record < 0;

/** A replica of one segment on one node: the specification's `log`, `durable`, `fence` and `forgot`. */
export interface ReplicaModel {
  length: number;
  /** How many records certainly survive a crash. */
  durable: number;
  /** How many acknowledged records it still holds. A power loss may take those that were not synced. */
  told: number;
  /** Up to this length, records were taken back after a disk error, but may still be on the disk. */
  ghost: number;
  isFenced: boolean;
  /** Whether it is uncertain: it has no vote and accepts no appends. */
  isUncertain: boolean;
  /** Whether it has lost something that it acknowledged, so that it must be uncertain. */
  mustBeUncertain: boolean;
  /** Whether it is being deleted, because it is corrupt or not needed. */
  isGoing: boolean;
}

/** A node: its process (`up`, `barrier`) and how much metadata it knows (`known`). */
export interface NodeModel {
  id: number;
  isUp: boolean;
  run: string;
  incarnation: string;
  /** The Raft index of the last command that it applied. */
  known: number;
  /** Whether it doesn't know yet of which segments it may have lost something. */
  hasUnclearedPowerLoss: boolean;
  /**
   * The specification's `lease`, for all partitions together: the node may append to segments that it leads according
   * to metadata up to this index. −1: no lease.
   */
  leaseAt: number;
  replicas: Map<SegmentModel, ReplicaModel>;
}

/** A proposed seal. It may be committed at any later time. */
export interface Proposal {
  /** The leader's node epoch. `null`: a recovery. */
  run: string | null;
  count: number;
  length: number;
  cursor: number;
  mayHaveLost: boolean;
}

/** A replica's answer to a fence. It may arrive at any later time. */
export interface GivenAnswer {
  length: number;
  isCertain: boolean;
}

/** The result of a recovery's answers. */
export interface Decision {
  length: number;
  mayHaveLost: boolean;
}

/** A segment: its part of `meta`, `streamed`, `acks`, `committed`, `writer`, `recovery` and `proposals`. */
export class SegmentModel {
  readonly partition: PartitionModel;
  readonly number: number;
  readonly leader: number;
  /** The replica set when the segment was opened. Majorities are of these nodes. */
  readonly members: readonly number[];
  /** The offset of its first entry, and the cursor when it was opened. */
  readonly base: number;
  readonly cursor: number;
  /** Raft indexes of the commands that opened it, began its seal, and sealed it. */
  readonly openedAt: number;
  begunAt = Infinity;
  sealedAt = Infinity;
  /** The Raft index at which it was trimmed or compacted, or its partition deleted. */
  goneAt = Infinity;
  /** Its offsets are still there, in a log that compaction has written. */
  isReplaced = false;
  seal: Proposal | null = null;
  /** The replica sets, and the node epochs that may write it, each from a Raft index on. */
  readonly holders: { index: number; nodes: readonly number[] }[];
  readonly runs: { index: number; run: string }[];
  /** All records that its writer appended, by position. */
  readonly records: number[] = [];
  /** The number of entries, and the cursor, before each position. */
  readonly #entries: number[] = [0];
  readonly #cursors: number[];
  /** The largest length that each node has acknowledged. */
  readonly acks: Map<number, number> = new Map();
  committed = 0;
  /** Nodes whose disk has lost durable records of it. */
  readonly lostOn: Set<number> = new Set();
  /**
   * Nodes that had a complete replica on a disk that was replaced since. A command that adds them as replicas may
   * still be committed.
   */
  readonly lostWholeOn: Set<number> = new Set();
  /** How many writers it had. */
  opened = 0;
  writer: { node: number; phase: "open" | "closed" | "counted"; readTo: number } | null = null;
  /**
   * No client waits any more for the moves up to `length`. The first of them began at `from`, and the next move may
   * begin there again. `null` after that move is committed.
   */
  unawaited: { length: number; from: number } | null = null;
  isBeginProposed = false;
  readonly proposals: Proposal[] = [];
  readonly given: Map<number, GivenAnswer[]> = new Map();
  readonly decisions: Map<number, Decision> = new Map();
  /** The largest length that any recovery has decided to copy. */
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

  /** The specification's W. */
  get majority(): number {
    return (this.members.length >> 1) + 1;
  }

  /** R − W + 1. */
  get responsesNeeded(): number {
    return this.members.length - this.majority + 1;
  }

  get isSealed(): boolean {
    return this.seal !== null;
  }

  /**
   * Whether it has only one replica. Then its writer may resume, and may overwrite positions that were not durable.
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

  /** Removes the records from `length` on. Only for a segment with one replica. */
  truncate(length: number): void {
    if (length >= this.records.length) return;
    this.records.length = length;
    this.#entries.length = length + 1;
    this.#cursors.length = length + 1;
  }

  /** The number of entries among the first `length` records. */
  entriesBefore(length: number): number {
    return this.#entries[length] ?? -1;
  }

  /** The cursor after the first `length` records. */
  cursorAfter(length: number): number {
    return this.#cursors[length] ?? -1;
  }

  /** The record of the entry with that offset in the segment. */
  entryAt(offset: number): number | undefined {
    let low = 0, high = this.records.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#entries[middle + 1]! <= offset) low = middle + 1;
      else high = middle;
    }
    return this.records[low];
  }

  /** How many entries may be consumed. */
  get committedMessageCount(): number {
    return this.seal?.count ?? this.entriesBefore(this.committed);
  }

  /**
   * How many entries a node may read: sealed ones, or ones that the writer has committed. After a reported loss, other
   * nodes may still read the latter for a while.
   */
  get readableEntries(): number {
    return Math.max(this.seal?.count ?? 0, this.entriesBefore(this.committed));
  }

  /** Whether a node that knows metadata up to `index` knows that the segment is sealed, or being sealed. */
  isSealedAt(index: number): boolean {
    return this.sealedAt <= index;
  }
  isEndingAt(index: number): boolean {
    return this.sealedAt <= index || this.begunAt <= index || this.goneAt <= index;
  }

  /** The replica set at a Raft index. */
  holdersAt(index: number): readonly number[] {
    return this.holders.findLast((change) => change.index <= index)?.nodes ?? [];
  }
  /** The node epoch that may write it at a Raft index. */
  runAt(index: number): string | undefined {
    return this.runs.findLast((change) => change.index <= index)?.run;
  }
}

/**
 * A partition with its segments in order. The first number is 1, or follows those of a deleted partition with the same
 * name.
 */
export class PartitionModel {
  readonly name: string;
  /** Whether entries are synced before they are acknowledged (`AckBeforeSync` is false). */
  readonly isSynced: boolean;
  readonly segments: SegmentModel[] = [];
  /** Whether any seal reported a possible loss. */
  hasLost = false;
  /** The last sealed segment that knows producers. */
  producersSegment = Infinity;
  /** The same for the queues. */
  queuesSegment = Infinity;
  /** The oldest segment with one of their lists. */
  listsFrom: number | null = null;
  /** Entries before this offset are hidden. */
  deleteRecordsOffset = 0;

  constructor(name: string, isSynced: boolean) {
    this.name = name;
    this.isSynced = isSynced;
  }

  get open(): SegmentModel {
    return this.segments.at(-1)!;
  }

  /** The offset of the first entry that was not trimmed. */
  get firstOffset(): number {
    const kept = this.segments.find(({ goneAt, isReplaced }) => goneAt === Infinity || isReplaced);
    return Math.max(this.deleteRecordsOffset, kept?.base ?? 0);
  }
}

/** The whole state. */
export class Model {
  readonly nodes: Map<number, NodeModel> = new Map();
  readonly partitions: Map<string, PartitionModel> = new Map();
  /** All segments, also deleted ones, by `partition/number`. Numbers are not used again. */
  readonly segments: Map<string, SegmentModel> = new Map();
  /** For each deleted partition, the first segment number of the next partition with the same name. */
  readonly deleted: Map<string, number> = new Map();
  /** The metadata log: the Raft indexes in order, and the command at each as text. */
  readonly #indexes: number[] = [];
  readonly commands: Map<number, string> = new Map();
  /** Each node's registered node epoch. */
  readonly runs: Map<number, string> = new Map();
  /** All node epochs that were ever registered, as `id epoch`. */
  readonly allRuns: Set<string> = new Set();
  /** Whether entries are synced before they are acknowledged, for partitions without a durability of their own. */
  isSyncedByDefault = true;

  addIndex(index: number, text: string): void {
    this.commands.set(index, text);
    let at = this.#indexes.length;
    while (at > 0 && this.#indexes[at - 1]! > index) at--;
    this.#indexes.splice(at, 0, index);
  }

  /** The index of the next command after `known`. */
  nextIndex(known: number): number {
    let low = 0, high = this.#indexes.length;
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
        known: 0,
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

  /** How many nodes hold the first `length` records: synced, if the partition's durability requires it. */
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
