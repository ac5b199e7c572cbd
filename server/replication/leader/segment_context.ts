/**
 * The dependencies that all open segments of a node share.
 *
 * @module
 */

import type { Crc32c, LogStore } from "../../../storage/mod.ts";
import type { Clock, Logger, Random, TurnTasks } from "../../../world/mod.ts";
import type { BackgroundJob } from "../../common/mod.ts";
import type { ValueBatches } from "../../records/mod.ts";
import type { Metadata, PartitionInfo } from "../../metadata/mod.ts";
import type {
  ReplicateListener,
  ReplicateResponse,
  StreamedBatch,
  StreamTarget,
} from "../follower/mod.ts";
import type {
  DiskSpace,
  Manifests,
  ProducerTable,
  SealedEnd,
  SealedQueues,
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

/** Values of adjacent messages, packed as entries. */
export interface SourceValues extends Entries {
  /** Offset of the first one. Without any, offset after messages that can't be read. */
  readonly firstOffset: number;
}

/** Reads a partition's committed messages by their offset, from whichever node and segment holds them. */
export interface MessageSource {
  /**
   * Reads at least one message from `offset` on, which the caller knows to be committed, and at most `limits.count`.
   * Fewer where `limits.maxBytes` or a segment ends, or where messages can't be read. None if there are only such ones.
   */
  read(offset: number, limits: { count: number; maxBytes: number }): Promise<SourceValues>;
}

/** The nodes of a segment: its leader, and all that hold a replica. */
export interface Placement {
  leader: number;
  replicas: number[];
}

/** A clock that may also have `earliestWallMs`: the date by which ages are measured (`cluster_clock.ts`). */
export type SegmentClock = Clock & { earliestWallMs?: () => number };

/** What the leader asks the replicas on other nodes. */
export interface ReplicaLink {
  /** `null` if there is a connection to the node; otherwise resolves when there is one. */
  connected: (node: number) => Promise<void> | null;
  probe: (node: number, target: SegmentTarget) => Promise<ReplicateResponse>;
  /** Sends records. All that is sent in one turn of the event loop may travel together. */
  send: (
    node: number,
    target: StreamTarget,
    streamed: StreamedBatch,
    listener: ReplicateListener,
  ) => void;
  producers: (node: number, target: SegmentTarget, sealed: SealedEnd) => Promise<ProducerTable>;
  queues: (node: number, target: SegmentTarget, wanted: SealedQueues) => Promise<Uint8Array>;
}

/** What the segments of one node share. */
export interface SegmentContext {
  nodeId: number;
  nodeEpoch: string;
  store: LogStore;
  leases: Leases;
  leadershipChecks: Pick<LeadershipChecks, "ask">;
  metadata: Metadata;
  clock: SegmentClock;
  random: Random;
  crc32c: Crc32c;
  /** For what is asked once per append. */
  coarseClock: Clock;
  logger: Logger;
  meter: AppendMeter;
  producerBudget: ProducerBudget;
  /** Learns which appends found no room. */
  room: Pick<DiskSpace, "isFull" | "mayFit" | "refused" | "rejectedByReplicas" | "taken">;
  values: ValueBatches;
  warnings: SegmentWarnings;
  /** Sealing and opening segments. Its subjects are partitions. */
  rolloverJob: BackgroundJob;
  /** For the streams to other replicas. */
  turn: TurnTasks;
  /** The same: what may be on its way to a node. */
  windowOf: (node: number) => StreamWindow;
  /** Whether too few nodes for a majority of so many replicas have free disk space. */
  isClusterDiskFull: (replicas: number) => boolean;
  /** `messageBytes`, `producersEveryBytes`: see `NodeBounds`. */
  limits: {
    entries: number;
    textEntries?: number | undefined;
    bytes: number;
    messageBytes?: number | undefined;
    producersEveryBytes?: number | undefined;
  };
  link: ReplicaLink;
  /** Absent on a node without a bucket. */
  storedLogs?: StoredLogs | undefined;
  manifests?: Manifests | undefined;
  /**
   * Chooses the leader and the replica set of the partition's next segment. `leader`: it should be this one; `null`: any.
   */
  placeNext: (partition: PartitionInfo, leader?: number | null) => Placement;
  sourceOf: (partition: string) => MessageSource;
  /** Entries of the partition before this offset are committed and can be read here. See also `lastStableOffset`. */
  onReadable: (partition: string, endOffset: number, lastStableOffset: number) => void;
  /** The partition's segment is about to be closed for a planned seal. It may still take a record. */
  onSealing?: (partition: string) => void;
  events?: SegmentEvents | undefined;
}

/** Packed records without control records. */
export interface Entries {
  readonly bytes: Uint8Array;
  /** Number of messages. */
  readonly count: number;
  /** Gives the memory back: the bytes are invalid from then on. Call it at most once, or never to keep them. */
  readonly release?: (() => void) | undefined;
  /** So many bytes before `bytes`, in the same memory, may be overwritten: for example with a header. Default: 0. */
  readonly headroomBefore?: number;
}
