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
import type { FlowControl } from "../flow_control/mod.ts";

/** RPC client for the replicas on other nodes. */
export interface OtherReplicas {
  /**
   * Reads records from the replica on `node`, starting at `position`. A pipelined copy also sets
   * `chunk`, and passes the same `position` in each request: chunk 0 starts there, and chunk n
   * starts where chunk n − 1 ended (`chunk_streams.ts`).
   *
   * @throws {RemoteCorruptionError}
   */
  copy(
    node: number,
    place: SegmentTarget & { position: number; end: number; chunk?: number },
  ): Promise<LocatedBatch>;
  /** @throws {RemoteCorruptionError} */
  digest(node: number, target: SegmentTarget): Promise<Digest>;
}

/** Dependencies of `Replicas`. */
export interface ReplicasDeps {
  random: Random;
  jobs: BackgroundJobs;
  nodeId: number;
  store: LogStore;
  flowControl: Pick<FlowControl, "copies">;
  fences: Fences;
  metadata: () => MetadataState;
  /**
   * Whether the segment can never accept a leader's appends again. A true result must also hold
   * after a restart.
   */
  isEnded: (target: SegmentTarget) => boolean;
  others: OtherReplicas;
  /** Absent on a node without a bucket. */
  storedLogs?: StoredLogs | undefined;
  crc32c: Crc32c;
  /**
   * ⛔ Called synchronously, before the fence is durable. It must stop the local writer of the
   * segment.
   */
  onFenced: (partition: string, segment: number) => void;
  /** Called after each failed attempt to complete a replica in `Replicas.unrepaired`. */
  onUnrepaired?: (target: SegmentTarget) => void;
  diskSpace: Pick<DiskSpace, "rejectedLocally">;
  /** Rejects if there is not enough free space to extend a compacted segment. */
  requireSpaceForRewrite?: (partition: string) => Promise<void>;
  /**
   * Measures the local volume. If absent, or if it returns `null`, free space is assumed to be
   * sufficient.
   */
  measure?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
  /**
   * Memory for chunks in flight, in bytes. Default: the `copies` part of the default memory budget.
   */
  copyBytesMax?: number;
  /**
   * Whether deletion of an obsolete log is deferred. If so, the provider must call
   * `segmentsRemoved()` later.
   */
  isDeleteDeferred: (name: string) => boolean;
  /**
   * Names of logs that may use the reserved space on a full disk, because a recovery is waiting for
   * their tails.
   */
  urgent?: Set<string>;
  clock: Clock;
  logger: Logger;
  events?: SegmentEvents | undefined;
}
