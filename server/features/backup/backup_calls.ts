/**
 * What the nodes ask each other for the backup.
 *
 * @module
 */

import type { Crc32c, LogStore } from "../../../storage/mod.ts";
import type { Clock, Logger, ObjectStore, Random } from "../../../world/mod.ts";
import {
  type BackgroundJobs,
  type BucketBounds,
  type BucketConfig,
  CallTimeoutError,
  RejectedError,
  REQUEST_TIMEOUT_MS,
  withLimit,
} from "../../common/mod.ts";
import type { Metadata, MetadataMachine } from "../../metadata/mod.ts";
import type { Segments } from "../../replication/mod.ts";
import {
  defineService,
  type Endpoints,
  type Handlers,
  type Peers,
  rpc,
  type RpcMethod,
  serve,
} from "../../rpc/mod.ts";
import type { SegmentHeader } from "./data_object.ts";
import type { SegmentId } from "./names.ts";
import type { ObjectBuilder } from "./object_builder.ts";

/** For the pace, a range counts as so many bytes more: finding and reading even a short one takes a tenth of a millisecond. */
export const RANGE_COST_BYTES = 16 * 1024;

/** How the backup is doing. All nodes know it. */
export interface BackupStatus {
  /**
   * The age of the newest moment, or of the last round that found nothing new. One that went on without some uploads doesn't
   * count. Without any: how long the node has run.
   */
  backupLagMs: number;
  /** Above this lag, the backup is late. */
  behindMsMax: number;
  /** The time of the newest moment, by the bucket's clock; `null`: none is known. */
  restorePointMs: number | null;
  /** About what the present round has yet to upload. */
  pendingBytes: number;
  /** Why the last round has left no moment; `null`: it has. */
  error: string | null;
  /** Another cluster with this id uses the folder, so the backup has stopped. `error` has the evidence. */
  isCopy: boolean;
  /** The first partitions that the newest moment is without. */
  silent: string[];
  /** The first objects that are missing or archived, and can't be uploaded again. A manifest has its offsets. */
  missing: string[];
  /** Why the last sweep failed; `null`: it didn't. */
  sweepError: string | null;
  /** The folder that the backup is written to. */
  folder: string;
  /** Why the newest restore point can't be restored until the cluster has repaired it; `null`: no damage is known. */
  damage: string | null;
  /** Time since the last verification that found no damage, or else since the node's start. */
  unverifiedMs: number;
  /** Whether this node has heard of such a verification. */
  isVerified: boolean;
}

/** What the planner knows of it, and metadata doesn't. Times are `null` if they aren't known. */
export interface PlannerStatus extends
  Pick<
    BackupStatus,
    "error" | "missing" | "restorePointMs" | "pendingBytes" | "silent" | "sweepError"
  > {
  backupLagMs: number | null;
  unverifiedMs: number | null;
}

/** A committed end of a segment's log. */
export interface LogEnd {
  readonly position: number;
  readonly offset: number;
  /** Of payloads. */
  readonly bytes: number;
}

/** The records between two positions of a log. ⛔ They are committed. */
export interface LogRange extends SegmentId {
  readonly from: number;
  readonly to: number;
}

/** One object to write. Only `minutes` and `days` have several ranges. */
export interface UploadJob {
  /** The planner has claimed it. The metadata of the node that uploads may be older. */
  readonly folder: string;
  readonly object:
    /** `isRepair`: an earlier object was found missing or damaged. An existing one counts only if all its blocks are intact. */
    | { kind: "segment"; header: SegmentHeader; isRepair?: boolean }
    | { kind: "piece" }
    | { kind: "minutes" | "days"; timeMs: number };
  readonly ranges: readonly LogRange[];
  /** All jobs with this key read so fast together. */
  readonly pace: { key: string; bytesPerSecond: number };
}

/** The object is in the bucket, with all ranges but those that failed. If that is its only one, there is no object. */
export interface UploadResult {
  readonly name: string;
  /** Of a segment's object: see `SegmentInfo.sha256`. */
  readonly sha256: string | null;
  readonly failures: { range: number; isDamaged: boolean; reason: string }[];
}

/** From Raft's leader: who plans, since when, and how the backup is doing. */
export interface Appointment {
  planner: number;
  tenure: string;
  /** As the leader knows it. A node with other metadata doesn't plan. */
  folder: string;
  status: PlannerStatus;
  /** Some node has had another bucket, and no sweep has followed yet. */
  wasUnshared: boolean;
  sweepsAtOnce: boolean;
}

/** A node's response to an {@link Appointment}. `planned` is `null` unless it is the planner. */
export interface AppointmentResponse {
  isUnshared: boolean;
  planned: (PlannerStatus & { isNetworkIsolated: boolean }) | null;
}

/** What a node does for the backup. */
export const BACKUP_RPC = defineService("backup", {
  appoint: rpc<Appointment, AppointmentResponse>(),
  /** How far these open segments are committed; `null`: the node doesn't lead it. */
  ends: rpc<readonly (readonly [string, number])[], (LogEnd | null)[]>(),
  /** Deletes the logs that were withheld so far, and withholds those that go within the next milliseconds. */
  withhold: rpc<number, null>(),
  upload: rpc<UploadJob, UploadResult>(),
});

/** The handlers of {@link BACKUP_RPC}. */
export type BackupHandlers = Handlers<typeof BACKUP_RPC>;

/** Calls any node, also this one. */
export type CallNode = <Name extends keyof BackupHandlers>(
  node: number,
  name: Name,
  request: Parameters<BackupHandlers[Name]>[0],
  timeoutMs?: number,
) => Promise<Awaited<ReturnType<BackupHandlers[Name]>>>;

/** What all parts of a node's backup share. */
export interface BackupContext extends BucketConfig, BucketBounds {
  readonly nodeId: number;
  readonly clusterId: string;
  /** See `writerOf()`. */
  readonly writer: string;
  readonly store: ObjectStore;
  readonly buildObject: ObjectBuilder;
  readonly logs: Pick<LogStore, "get">;
  readonly machine: Pick<MetadataMachine, "encodeInSteps" | "follow" | "index">;
  readonly metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  readonly isLive: (node: number) => boolean;
  /** The nodes that don't seem to have this node's bucket. */
  readonly unseenNodes: () => readonly number[];
  /** The next request first checks that this is the right bucket. */
  readonly recheckBucket: () => void;
  readonly call: CallNode;
  readonly random: Random;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
}

/** The context of work in one folder. A planner ends when the backup moves. */
export interface FolderContext extends BackupContext {
  /** ⛔ Nothing is uploaded or deleted elsewhere. */
  readonly folder: string;
}

/** Returns the client of {@link BACKUP_RPC}. Calls to this node go to its `own` endpoints, with the same timeout. */
export function callerOf(
  { clock, nodeId, peers }: { clock: Clock; nodeId: number; peers: Pick<Peers, "call"> },
  own: Endpoints,
): CallNode {
  return (async (node, name, request, timeoutMs = REQUEST_TIMEOUT_MS) => {
    const method: RpcMethod<unknown, unknown> = BACKUP_RPC[name];
    if (node !== nodeId) return await method.call(peers, node, request, { timeoutMs });
    const response = Promise.resolve(
      (own[name]!.handler as (request: unknown) => unknown)(request),
    );
    if (await withLimit(clock, timeoutMs, response)) return await response;
    throw new CallTimeoutError(`node ${node} did not end "${name}" within ${timeoutMs} ms`);
  }) as CallNode;
}

/** Serves {@link BACKUP_RPC}. `backup` is `null` on a node without a bucket, which refuses all calls. */
export function serveBackup(
  { nodeId, segments }: { nodeId: number; segments: Pick<Segments, "led"> },
  backup: {
    onAppoint(told: Appointment): AppointmentResponse;
    withhold(ms: number): null;
    upload(job: UploadJob): Promise<UploadResult>;
  } | null,
): Endpoints {
  const mustHaveBackup = () => {
    if (backup === null) throw new RejectedError(`node ${nodeId} was started without --bucket`);
    return backup;
  };
  return serve(BACKUP_RPC, {
    appoint: (told) => mustHaveBackup().onAppoint(told),
    ends: (asked) => {
      mustHaveBackup();
      return asked.map(([partition, number]) => {
        const led = segments.led(partition);
        if (led?.number !== number) return null;
        // ⛔ Rule 2. What only some disks have may never be part of the segment.
        const { bytes, offset, position } = led.writer.committed;
        return { position, offset, bytes };
      });
    },
    withhold: (ms) => mustHaveBackup().withhold(ms),
    upload: (job) => mustHaveBackup().upload(job),
  });
}
