/**
 * The dependencies of `Replicas`, which it shares with the code that copies segments.
 *
 * @module
 */

import type { Crc32c, LogStore } from "../../../storage/mod.ts";
import type { Clock, Logger, Random } from "../../../world/mod.ts";
import type { BackgroundJobs } from "../../common/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import type {
  Digest,
  DiskSpace,
  SegmentEvents,
  SegmentTarget,
  StoredLogs,
} from "../segment/mod.ts";
import type { Fences } from "./fences.ts";
import type { LocatedBatch } from "./replica.ts";

/** The replicas on other nodes. */
export interface OtherReplicas {
  /**
   * Reads records from a position on. With `piece` it reads that piece of a stream which begins there
   * (`chunk_streams.ts`).
   *
   * @throws {RemoteCorruptionError}
   */
  copy(
    node: number,
    place: SegmentTarget & { position: number; end: number; piece?: number },
  ): Promise<LocatedBatch>;
  /** @throws {RemoteCorruptionError} */
  digest(node: number, target: SegmentTarget): Promise<Digest>;
}

/** What the replicas of one node share. */
export interface ReplicasParts {
  random: Random;
  jobs: BackgroundJobs;
  nodeId: number;
  store: LogStore;
  fences: Fences;
  metadata: () => MetadataState;
  /** Whether no node will ever follow a writer of the segment again, as every later process of this node knows, too. */
  isEnded: (target: SegmentTarget) => boolean;
  others: OtherReplicas;
  /** Absent on a node without a bucket. */
  storedLogs?: StoredLogs | undefined;
  crc32c: Crc32c;
  /** ⛔ Called at once, before the fence is durable: this node's own writer of the segment must stop. */
  onFenced: (partition: string, segment: number) => void;
  room: Pick<DiskSpace, "refused">;
  /** Rejects if the disk has too little room for more of a log that compaction writes. */
  mustHaveSpaceForRewrite?: (partition: string) => Promise<void>;
  /** Measures this node's volume. Default, and `null`: it has enough space. */
  measure?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
  /** Memory for the pieces in flight. Default: the share `copies` of the default budget. */
  copyBytesMax?: number;
  /** Whether a log that is gone stays a little longer. Whoever says so calls `segmentsRemoved()` later. */
  isDeleteDeferred?: (name: string) => boolean;
  /** Names of logs that may use the store's reserve on a full disk: a recovery waits for the ends of these segments. */
  urgent?: Set<string>;
  clock: Clock;
  logger: Logger;
  events?: SegmentEvents | undefined;
}
