/**
 * Adds backup and tiered storage to a node. Every node loads this file, but only a node with a
 * bucket may load `mod.ts`. Import only types from it.
 *
 * @module
 */

import { errorMessage, type ObjectStore } from "../../../world/mod.ts";
import { RejectedError, UnavailableError } from "../../common/mod.ts";
import { isOffloaded, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import type { BaseContext, Feature } from "../contract/mod.ts";
import { type BackupNeeds, rejectBackupCalls } from "./backup_calls.ts";
import type * as Code from "./mod.ts";
import { moveBackup } from "./move_backup.ts";
import type { SegmentTarget } from "../../replication/mod.ts";
import type { BackupCalls } from "./call_table.ts";

/**
 * Time for which all callers share one listing of the restore points. Bucket requests cost money.
 */
const LISTING_MS = 60_000;

/** The lazily loaded code of this feature. */
export type BucketCode = typeof Code;

/** The part of a node's environment that concerns the bucket. */
export interface BucketWorld {
  /**
   * The backup module, preloaded because a simulation can't await an import. By default it loads on
   * demand.
   */
  bucketCode?: BucketCode;
  /** The object store of the bucket. Default: none. */
  objectStore?: ObjectStore;
  /**
   * Builds backup objects on the object store's thread. By default the node's thread builds them.
   */
  buildObject?: Code.ObjectBuilder;
  /**
   * Computes the SHA-256 of blocks that are read from the bucket. By default the node's thread
   * computes it.
   */
  sha256?: Code.ObjectSource["sha256"];
}

/**
 * An open bucket. Replication reads offloaded segments through `reads`, so it is opened before the
 * features.
 */
export interface Bucket {
  readonly code: BucketCode;
  readonly guard: Code.BucketGuard;
  readonly objects: Pick<Code.ObjectSource, "crc32c" | "sha256"> & { store: ObjectStore };
  readonly buildObject: Code.ObjectBuilder;
  readonly reads: ReturnType<BucketCode["bucketReadsOf"]>;
  readonly failedReads: Code.FailedReads;
}

/** See `backup_copy.ts`. */
export type BackupCopy = Code.BackupCopy;

/** The backup operations that a salvage needs. */
export interface SalvageBackup {
  open(sealed: { partition: PartitionInfo; segment: SegmentInfo }): BackupCopy;
  /**
   * Returns the segments whose objects this node has failed to read. On the Raft leader, the result
   * also has the segments whose objects are missing from the bucket.
   */
  unreadable(): SegmentTarget[];
  onUnreadable(listener: (target: SegmentTarget) => void): void;
  isManifestLost(folded: Code.Folded): Promise<boolean>;
  readonly unfold: Code.Folding["unfold"];
}

/**
 * The backup feature. Without a bucket, `report` returns `null`, and the `for…` fields are `null`.
 */
export interface BackupFeature extends Feature<BackupCalls> {
  readonly report: () => (Code.BucketHealth & Code.BackupStatus) | null;
  readonly forCompaction: { everyMs: number; upload: Code.Backup["uploadNewLog"] } | null;
  readonly forSalvage: SalvageBackup | null;
  /** Whether a log must be retained because a backup cycle may still upload it. */
  readonly isDeleteDeferred: (name: string) => boolean;
}

/** Loads the rest of this directory. */
export async function loadBucketCode(world: BucketWorld): Promise<BucketCode> {
  return world.bucketCode ?? await import("./mod.ts");
}

/** Opens `world.objectStore`, which must be set. */
export function openBucket(
  context: BaseContext,
  { code, world }: { code: BucketCode; world: BucketWorld },
): Bucket {
  const { cache, clock, crc32c, jobs, metadata, settings, store: { readFile } } = context;
  const store = world.objectStore!;
  const guard = new code.BucketGuard({
    ...context,
    store,
    get everyMs() {
      return settings.ofCluster("backupIntervalMs");
    },
  });
  const objects = { store: guard.store, crc32c, sha256: world.sha256 };
  const failedReads = new code.FailedReads(jobs);
  const reads = code.bucketReadsOf({
    ...objects,
    metadata: () => metadata.state,
    clock,
    cache,
    outcomes: failedReads,
  });
  const build = world.buildObject ?? code.objectBuilderOf({ ...objects, store, readFile, clock });
  return { code, guard, objects, reads, failedReads, buildObject: guard.guarded(build) };
}

/** Creates the backup and tiered storage of a node. */
export function backupFeature(context: BackupNeeds, bucket: Bucket | undefined): BackupFeature {
  if (bucket === undefined) return withoutBucket(context);
  const { settings } = context;
  const { buildObject, code, failedReads, guard, objects } = bucket;
  const backup = new code.Backup({
    ...context,
    ...objects,
    logs: context.store,
    buildObject,
    recheckBucket: () => guard.recheck(),
    unseenNodes: () => guard.health.unseenNodes,
    sharingProblem: () => guard.notSharedReason,
  });
  const tiers = new code.Tiers(backup.context);
  let listing: ReturnType<BackupCalls["restorePoints"]>;
  let expiryMs = -Infinity;
  const restorePoints = () => {
    if (context.clock.nowMs() < expiryMs) return listing;
    expiryMs = Infinity;
    listing = code.listRestorePoints(objects.store, backup.status.prefix).catch((error) => {
      throw new UnavailableError(`failed to list the restore points: ${errorMessage(error)}`);
    }).finally(() => expiryMs = context.clock.nowMs() + LISTING_MS);
    return listing;
  };
  return {
    calls: { moveBackup: () => moveBackup(context), restorePoints },
    endpoints: [backup.endpoints],
    metrics: [...guard.metrics, ...backup.metrics],
    start: () => [guard, backup, tiers].forEach((component) => component.start()),
    metadataChanged(change) {
      if (change === null || change.kind === "node") guard.nodesChanged();
      if (change === null || change.kind === "settings") backup.settingsChanged();
    },
    stop: () => [guard, backup, tiers].forEach((component) => component.stop()),
    report: () => ({ ...guard.health, ...backup.status }),
    forCompaction: {
      get everyMs() {
        return settings.ofCluster("backupIntervalMs");
      },
      upload: (log) => backup.uploadNewLog(log),
    },
    forSalvage: {
      open(sealed) {
        // ⛔ Rule 12. The tail objects may contain a clone's messages at the same positions.
        const { error, isCopy, prefix: clusterId } = backup.status;
        if (isCopy) throw new UnavailableError(`the backup can't be trusted: ${error}`);
        return new code.BackupCopy({ ...objects, sha256: objects.sha256, clusterId }, sealed);
      },
      unreadable: () => [
        ...failedReads.targets,
        ...context.isRaftLeader()
          ? backup.status.missing.flatMap((text) =>
            code.missingSegmentOf(context.metadata.state, text) ?? []
          )
          : [],
      ],
      onUnreadable: (listener) => failedReads.onFailure = listener,
      isManifestLost: (folded) => code.isManifestLost(objects, folded),
      unfold: (range, options) => new code.Folding(backup.context).unfold(range, options),
    },
    isDeleteDeferred: (name) => backup.isDeleteDeferred(name),
  };
}

function withoutBucket(context: BackupNeeds): BackupFeature {
  const reason = "backup is not configured on this node: start the nodes with --bucket";
  const reject = () => Promise.reject(new RejectedError(reason));
  return {
    calls: { moveBackup: reject, restorePoints: reject },
    endpoints: [rejectBackupCalls(context.nodeId)],
    metrics: [],
    onRegistered() {
      const partitions = context.metadata.state.partitions.values();
      if (!partitions.some(({ segments }) => segments.some(isOffloaded))) return;
      context.logger.log("error", "some segments are only in a bucket: start with --bucket");
    },
    report: () => null,
    forCompaction: null,
    forSalvage: null,
    isDeleteDeferred: () => false,
  };
}
