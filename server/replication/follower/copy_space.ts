/**
 * The free disk space that a node reserves when it copies sealed segments. The Raft leader applies
 * its own limits to repairs and replica moves (see `cluster/repair/step_runner.ts`).
 *
 * @module
 */

import { READ_BYTES_MAX, UnavailableError } from "../../common/mod.ts";
import { isPinned, type SegmentInfo } from "../../metadata/mod.ts";
import type { ReplicasDeps } from "./replicas_parts.ts";

/**
 * Free space that rehydration (copying an offloaded segment back from the bucket) must leave: the
 * larger of `bytes` and the fraction `ratio` of the used space.
 */
const REHYDRATION_FREE_SPACE = { bytes: 1024 ** 3, ratio: 0.1 } as const;
/** Fraction of the volume that even the most urgent copy leaves free for appends. */
export const FREE_DISK_RATIO_MIN = 0.02;

type CopySpaceDeps = Pick<ReplicasDeps, "measure" | "metadata" | "nodeId" | "store">;

/**
 * Whether a copy adds a replica of an uploaded segment, as opposed to moving an existing replica.
 */
export function isRehydrating(
  { metadata }: CopySpaceDeps,
  { info, partition: name }: { info: SegmentInfo | undefined; partition: string },
): boolean {
  if (!info?.stored) return false;
  const partition = metadata().partitions.get(name)!;
  return info.replicas.length < partition.topic.replicationFactor && !isPinned(partition, info);
}

/**
 * Checks that rehydration leaves free space for appends. The bucket may hold far more data than the
 * disks can.
 */
export async function requireSpaceToRehydrate(deps: CopySpaceDeps, bytes: number): Promise<void> {
  const { measure, nodeId, store } = deps;
  const free = (await measure?.())?.freeBytes ?? Infinity;
  const usedBytes = store.stats.fileBytes - store.unusedBytes;
  const requiredBytes = bytes +
    Math.max(REHYDRATION_FREE_SPACE.bytes, Math.ceil(REHYDRATION_FREE_SPACE.ratio * usedBytes));
  if (free >= requiredBytes) return;
  throw new UnavailableError(
    `not enough disk space on node ${nodeId} to rehydrate a segment: ${free} bytes free, ${requiredBytes} bytes required`,
  );
}

/**
 * Throws if copying `bytes` to complete or repair a replica would leave less than
 * {@link FREE_DISK_RATIO_MIN} of the volume free. A copy of at most one chunk (`READ_BYTES_MAX`) is
 * always allowed. Such a copy is routine, because the slowest replica is usually slightly behind
 * when a segment is sealed. It takes no more space than an ordinary append.
 */
export async function requireSpaceToComplete(deps: CopySpaceDeps, bytes: number): Promise<void> {
  const volume = bytes > READ_BYTES_MAX ? await deps.measure?.() : null;
  if (!volume?.sizeBytes) return;
  const floorBytes = Math.ceil(FREE_DISK_RATIO_MIN * volume.sizeBytes);
  if (volume.freeBytes - bytes >= floorBytes) return;
  throw new UnavailableError(
    `not enough disk space on node ${deps.nodeId}: ${volume.freeBytes} bytes free, but the copy needs ${bytes} ` +
      `bytes, and ${floorBytes} bytes are reserved for appends. Add disk space or nodes, or delete data`,
  );
}
