/**
 * The backup's RPCs between nodes, and the types that its components share.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { ObjectStore } from "../../../world/mod.ts";
import {
  type BucketBounds,
  CallTimeoutError,
  RANK,
  RejectedError,
  REQUEST_TIMEOUT_MS,
  withLimit,
} from "../../common/mod.ts";
import {
  defineService,
  type Endpoints,
  type Handlers,
  type Peers,
  rpc,
  type RpcMethod,
  serve,
} from "../../rpc/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { Metadata } from "../../metadata/mod.ts";
import type { ObjectSource, SegmentHeader } from "./data_object.ts";
import type { SegmentId } from "./names.ts";
import type { ObjectBuilder } from "./object_builder.ts";

/**
 * Bytes that the rate limiter counts for each uploaded log range, regardless of its size. Locating
 * and reading even a small range takes 0.1 ms.
 */
export const RANGE_COST_BYTES = 16 * 1024;

/** Backup lag threshold: five minutes or five backup cycles, whichever is longer. */
const BACKUP_LAG_MS_MAX = 300_000;
const LAG_CYCLES_MAX = 5;

/** Returns {@link BackupStatus.lagThresholdMs} for a cycle interval. */
export function lagThresholdMsOf(everyMs: number): number {
  return Math.max(BACKUP_LAG_MS_MAX, LAG_CYCLES_MAX * everyMs);
}

/** The status of the backup. It is available on every node. */
export interface BackupStatus {
  /**
   * How far the backup is behind: the age of the latest restore point, or of a later backup cycle
   * that found nothing new to upload. A restore point that lacks data because of failed uploads
   * doesn't count. If there is neither, this is the node's uptime.
   */
  backupLagMs: number;
  /**
   * False after a restart, until this node learns the lag. `backupLagMs` must not be reported
   * meanwhile.
   */
  isLagKnown: boolean;
  /** The lag threshold above which `check` reports the backup. */
  lagThresholdMs: number;
  /** Time of the latest restore point, by the bucket's clock. `null` if unknown. */
  restorePointMs: number | null;
  /** Estimated bytes remaining to upload in the current cycle. */
  pendingBytes: number;
  /** The error of the last backup cycle, or `null` if it succeeded. */
  error: string | null;
  /**
   * Whether the backup has stopped because another cluster with the same id uses the prefix. See
   * `error`.
   */
  isCopy: boolean;
  /** The first few partitions that are stale in the latest restore point. */
  silent: string[];
  /**
   * The first few missing or archived objects that cannot be uploaded again. A manifest is listed
   * with its offsets.
   */
  missing: string[];
  /** The error of the last sweep, or `null` if it succeeded. */
  sweepError: string | null;
  /** The prefix that the backup is written to. */
  prefix: string;
  /**
   * Why the latest restore point is unusable until the cluster repairs it. `null` if no corruption
   * is known.
   */
  damage: string | null;
  /** Time since the last successful verification, or since the node started if there was none. */
  unverifiedMs: number;
  /** Whether this node has learned of a successful verification. */
  isVerified: boolean;
}

/** The part of the status that the planner tracks outside metadata. Unknown times are `null`. */
export interface PlannerStatus extends
  Pick<
    BackupStatus,
    "error" | "missing" | "restorePointMs" | "pendingBytes" | "silent" | "sweepError"
  > {
  backupLagMs: number | null;
  unverifiedMs: number | null;
}

/** The committed end of a segment's log. */
export interface LogEnd {
  readonly position: number;
  readonly offset: number;
  /** Payload bytes up to this position. */
  readonly bytes: number;
}

/** The records between two positions of a log. All of them are committed. */
export interface LogRange extends SegmentId {
  readonly from: number;
  readonly to: number;
}

/** A request to upload one object. Only `minutes` and `days` objects have more than one range. */
export interface UploadJob {
  /**
   * The bucket prefix to write under. The backup planner sends it, because the planner has checked
   * that no other cluster uses this prefix, and the uploading node's metadata may still name an
   * older one.
   */
  readonly prefix: string;
  readonly object:
    /**
     * `isRepair`: an earlier upload is missing or corrupt, so an existing object is reused only if
     * fully intact.
     */
    | { kind: "segment"; header: SegmentHeader; isRepair?: boolean }
    | { kind: "piece" }
    | { kind: "minutes" | "days"; timeMs: number };
  readonly ranges: readonly LogRange[];
  /** Read rate limit, shared by all jobs with the same key. */
  readonly rateLimit: { key: string; bytesPerSecond: number };
}

/**
 * The result of an upload. Failed ranges are omitted. If the only range fails, no object is
 * written.
 */
export interface UploadResult {
  readonly name: string;
  /** Set for a segment object. See `SegmentInfo.sha256`. */
  readonly sha256: string | null;
  readonly failures: { range: number; isCorrupt: boolean; reason: string }[];
}

/** The Raft leader's periodic message that names the planner and distributes the backup status. */
export interface Appointment {
  planner: number;
  tenure: string;
  /**
   * The backup prefix in the leader's metadata. A node whose metadata differs does not start a
   * planner.
   */
  prefix: string;
  status: PlannerStatus;
  /** Whether some node was using a different bucket at the previous appointment. */
  wasUnshared: boolean;
  sweepsAtOnce: boolean;
}

/**
 * A node's response to an {@link Appointment}. `planned` is `null` unless the node is the planner.
 */
export interface AppointmentResponse {
  isUnshared: boolean;
  planned: (PlannerStatus & { isNetworkIsolated: boolean }) | null;
}

/** The backup RPCs that each node serves. */
export const BACKUP_RPC = defineService("backup", {
  appoint: rpc<Appointment, AppointmentResponse>(),
  /**
   * Returns the committed ends of these open segments, or `null` for a segment that the node does
   * not lead.
   */
  ends: rpc<readonly (readonly [string, number])[], (LogEnd | null)[]>(),
  /**
   * Performs the deferred log deletions, and defers new ones for the given number of milliseconds.
   */
  deferDeletes: rpc<number, void>(),
  upload: rpc<UploadJob, UploadResult>(),
});

/** The handlers of {@link BACKUP_RPC}. */
export type BackupHandlers = Handlers<typeof BACKUP_RPC>;

/** Calls a backup RPC on any node, including the local one. */
export type CallNode = <Name extends keyof BackupHandlers>(
  node: number,
  name: Name,
  request: Parameters<BackupHandlers[Name]>[0],
  timeoutMs?: number,
) => Promise<Awaited<ReturnType<BackupHandlers[Name]>>>;

/** The components of the node that the backup uses. */
export type BackupNeeds = Pick<
  NodeContext,
  | "cache"
  | "clock"
  | "clusterId"
  | "config"
  | "crc32c"
  | "isDiskFull"
  | "isLive"
  | "rankOf"
  | "isRaftLeader"
  | "jobs"
  | "link"
  | "logger"
  | "machine"
  | "metadata"
  | "meter"
  | "nodeId"
  | "peers"
  | "raft"
  | "random"
  | "segments"
  | "self"
  | "settings"
  | "store"
>;

/** The node's components, with the object store in place of the log store. */
export interface BackupDeps
  extends Omit<BackupNeeds, "metadata" | "peers" | "store">, ObjectSource {
  readonly metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  readonly peers: Pick<Peers, "call">;
  readonly store: ObjectStore;
  readonly buildObject: ObjectBuilder;
  readonly logs: Pick<LogStore, "get">;
  /** Returns the nodes that appear to use a different bucket than this node. */
  readonly unseenNodes: () => readonly number[];
  /**
   * Returns `null` if all nodes are confirmed to share this node's bucket, otherwise the reason.
   */
  readonly sharingProblem: () => string | null;
  /** Makes the next request verify the bucket's identity first. */
  readonly recheckBucket: () => void;
}

/** Dependencies and settings shared by all backup and tiered storage components of a node. */
export interface BackupContext extends BackupDeps, BucketBounds {
  /**
   * The cluster's `backup.interval.ms`. A planner keeps the value that it started with, so a new
   * planner replaces it when the setting changes.
   */
  readonly everyMs: number;
  /** The cluster's `backup.retention.ms`. A planner has a copy of it too. */
  readonly keepMs: number;
  /** See `writerOf()`. */
  readonly writer: string;
  readonly call: CallNode;
}

/** A context that is bound to one backup prefix. A planner stops when the backup moves. */
export interface PrefixContext extends BackupContext {
  /** ⛔ Nothing outside this prefix is uploaded or deleted. */
  readonly prefix: string;
}

/**
 * Whether a request that is sent to all nodes waits for the response of `node`. It doesn't wait for
 * a peer that is judged impaired, which would delay each backup cycle by a timeout.
 */
export function isAwaited({ nodeId, rankOf }: BackupDeps, node: number): boolean {
  return node === nodeId || rankOf(node) !== RANK.impaired;
}

/**
 * Returns a client for {@link BACKUP_RPC}. Local calls go directly to the `own` endpoints, with the
 * same timeout.
 */
export function callerOf({ clock, nodeId, peers }: BackupDeps, own: Endpoints): CallNode {
  return (async (node, name, request, timeoutMs = REQUEST_TIMEOUT_MS) => {
    const method: RpcMethod<unknown, unknown> = BACKUP_RPC[name];
    if (node !== nodeId) return await method.call(peers, node, request, { timeoutMs });
    const response = Promise.resolve(
      (own[name]!.handler as (request: unknown) => unknown)(request),
    );
    if (await withLimit(clock, timeoutMs, response)) return await response;
    throw new CallTimeoutError(`"${name}" on node ${node} timed out after ${timeoutMs} ms`);
  }) as CallNode;
}

/** Serves {@link BACKUP_RPC} on a node without a bucket. */
export function rejectBackupCalls(nodeId: number): Endpoints {
  const reject = () => {
    throw new RejectedError(`node ${nodeId} was started without --bucket`);
  };
  return serve(BACKUP_RPC, { appoint: reject, ends: reject, deferDeletes: reject, upload: reject });
}
