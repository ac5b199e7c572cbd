/**
 * The dependencies that all open segments of a node share.
 *
 * @module
 */

import type { Crc32c, LogStore } from "../../../storage/mod.ts";
import type { Clock, Logger, Random, TurnTasks } from "../../../world/mod.ts";
import type { BackgroundJob, FailureTimeouts } from "../../common/mod.ts";
import type { ValueBatches } from "../../records/mod.ts";
import type { Metadata, PartitionInfo } from "../../metadata/mod.ts";
import type { ReplicatedAppend, ReplicateResponse } from "../follower/mod.ts";
import type {
  DiskSpace,
  Manifests,
  ProducerTable,
  QueueRecordQuery,
  SealedEnd,
  SegmentEvents,
  SegmentTarget,
  StoredLogs,
} from "../segment/mod.ts";
import type { AppendMeter } from "./append_meter.ts";
import type { LeadershipChecks } from "./leadership_check.ts";
import type { Leases } from "./leases.ts";
import type { ProducerBudget } from "./producer_budget.ts";
import type { SegmentWarnings } from "./segment_warnings.ts";
import type { StreamWindow } from "./stream_window.ts";

/** The values of consecutive messages, encoded as log entries. */
export interface SourceValues extends Entries {
  /**
   * Offset of the first message. If there is none, the offset after the unreadable messages that
   * were skipped.
   */
  readonly firstOffset: number;
}

/** Reads a partition's committed messages by offset, from any node and segment. */
export interface MessageSource {
  /**
   * Reads up to `limits.count` messages starting at `offset`, which must be committed. Stops early
   * at `limits.maxBytes`, at the end of a segment, or at unreadable messages. The result is empty
   * only if it skips unreadable messages.
   */
  read(offset: number, limits: { count: number; maxBytes: number }): Promise<SourceValues>;
}

/** The leader and replica set of a segment. */
export interface Placement {
  leader: number;
  replicas: number[];
  /** See `PartitionInfo.advertisedLeader`. */
  advertisedLeader?: number;
}

/** A leader's wishes for the next segment. */
export interface Succession {
  /** The preferred leader, which is used if it is available. Kafka clients move to it. */
  leader?: number | null;
  /**
   * Which node should lead the next segment. Kafka clients connect to the partition's *advertised*
   * leader, which forwards their requests if another node leads the segment. The option therefore
   * also decides whether the advertised leader changes.
   *
   * - `keep` (default): prefer the advertised leader. The clients stay where they are.
   * - `rotate`: in a topic with one partition, the next node leads. The clients stay.
   * - `leave`: another node leads, and the clients leave this node.
   * - `return`: the advertised leader leads if it can. Otherwise the clients move to the new
   *   leader.
   */
  leadership?: "keep" | "rotate" | "leave" | "return";
}

/**
 * A clock with an optional `earliestWallMs`, a lower bound of the time for computing ages
 * (`cluster_clock.ts`).
 */
export type SegmentClock = Clock & { earliestWallMs?: () => number };

/** Receives a follower's response to an append. */
export type ReplicateListener = (response: ReplicateResponse) => void;

/** The leader's RPC client for the replicas on other nodes. */
export interface ReplicaLink {
  /** Returns `null` if the node is connected, or else a promise that resolves when it is. */
  connected: (node: number) => Promise<void> | null;
  probe: (node: number, target: SegmentTarget) => Promise<ReplicateResponse>;
  /** Sends records. Calls in the same event loop turn may be batched. */
  send: (node: number, append: ReplicatedAppend, listener: ReplicateListener) => void;
  producers: (node: number, target: SegmentTarget, sealed: SealedEnd) => Promise<ProducerTable>;
  queues: (node: number, target: SegmentTarget, query: QueueRecordQuery) => Promise<Uint8Array>;
}

/** Dependencies that all open segments of a node share. */
export interface SegmentContext {
  nodeId: number;
  nodeEpoch: string;
  store: LogStore;
  leases: Leases;
  leadershipChecks: Pick<LeadershipChecks, "request">;
  metadata: Metadata;
  clock: SegmentClock;
  timeouts: FailureTimeouts;
  random: Random;
  crc32c: Crc32c;
  logger: Logger;
  meter: AppendMeter;
  producerBudget: ProducerBudget;
  /** Tracks which appends failed on a full disk. */
  diskSpace: Pick<
    DiskSpace,
    "isFull" | "mayFit" | "rejectedLocally" | "rejectedByReplicas" | "committed"
  >;
  values: ValueBatches;
  warnings: SegmentWarnings;
  /** Tracks failures to seal or open a segment, per partition. */
  rolloverJob: BackgroundJob;
  /** Runs the replication streams' sends at the end of the event loop turn. */
  turn: TurnTasks;
  /** Returns the window that limits the bytes in flight to a node. */
  windowOf: (node: number) => StreamWindow;
  /** Whether too few nodes have free space to form a write quorum for this replication factor. */
  isClusterDiskFull: (replicas: number) => boolean;
  /** `messageBytes`, `producersEveryBytes`: see `NodeBounds`. */
  limits: {
    entries: number;
    textEntries?: number | undefined;
    bytes: number;
    /** See `metadataBytesMax()`. Default: no limit. */
    metadataBytes?: number;
    messageBytes?: number | undefined;
    producersEveryBytes?: number | undefined;
  };
  link: ReplicaLink;
  /** Absent on a node without a bucket. */
  storedLogs?: StoredLogs | undefined;
  manifests?: Manifests | undefined;
  /**
   * Rebuilds a damaged segment's producer table. Returns `null` unless every transaction's state is
   * known.
   */
  salvagedProducers?: (target: SegmentTarget) => Promise<ProducerTable | null>;
  /** Chooses the leader and replica set of the partition's next segment. */
  placeNext: (partition: PartitionInfo, succession?: Succession) => Placement;
  sourceOf: (partition: string) => MessageSource;
  /**
   * Called when the committed messages before `endOffset` become readable locally, or the
   * transaction state changes.
   */
  onReadable: (partition: string, endOffset: number, lastStableOffset: number) => void;
  /**
   * Called just before a segment is closed for a segment roll. The segment may still accept a
   * record.
   */
  onSealing?: (partition: string) => void;
  /**
   * Called before retention deletes the offsets before `end`. If it returns a promise, the trim
   * waits for it, and happens only if the result is true.
   */
  beforeTrim?: (partition: string, end: number) => Promise<boolean> | null;
  events?: SegmentEvents | undefined;
}

/** Encoded log records, without control records. */
export interface Entries {
  readonly bytes: Uint8Array;
  /** Number of messages. */
  readonly count: number;
  /**
   * Releases the memory and invalidates `bytes`. Call it at most once; omit the call to retain the
   * bytes.
   */
  readonly release?: (() => void) | undefined;
  /**
   * Number of bytes before `bytes` in the same buffer that may be overwritten, such as with a
   * header. Default: 0.
   */
  readonly headroomBefore?: number;
}
