/**
 * The disk space that this node keeps free when it copies sealed segments. The Raft leader has its own floors for the
 * copies of repairs and moves (`repair/step_runner.ts`).
 *
 * @module
 */

import { READ_BYTES_MAX, UnavailableError } from "../../common/mod.ts";
import { isPinned, type SegmentInfo } from "../../metadata/mod.ts";
import type { ReplicasParts } from "./replicas_parts.ts";

/** What a disk keeps free when released segments come back: so many bytes, and this share of what it holds. */
const REHYDRATION_FREE_SPACE = { bytes: 1024 ** 3, share: 0.1 } as const;
/** The share of the volume that even the most urgent copy leaves free for appends. */
export const FREE_SHARE_FLOOR_MIN = 0.02;

type CopySpaceParts = Pick<ReplicasParts, "measure" | "metadata" | "nodeId" | "store">;

/** Whether the bucket has the segment, and it gets more replicas than it has, as opposed to other ones. */
export function isRehydrating(
  { metadata }: CopySpaceParts,
  { info, partition: name }: { info: SegmentInfo | undefined; partition: string },
): boolean {
  if (!info?.stored) return false;
  const partition = metadata().partitions.get(name)!;
  return info.replicas.length < partition.topic.replicationFactor && !isPinned(partition, info);
}

/** ⛔ The bucket may have far more than fits on the disks. The way back must leave room for appends. */
export async function mustHaveSpaceToReturn(parts: CopySpaceParts, bytes: number): Promise<void> {
  const { measure, nodeId, store } = parts;
  const free = (await measure?.())?.freeBytes ?? Infinity;
  const usedBytes = store.stats.fileBytes - store.unusedBytes;
  const needed = bytes +
    Math.max(REHYDRATION_FREE_SPACE.bytes, Math.ceil(REHYDRATION_FREE_SPACE.share * usedBytes));
  if (free >= needed) return;
  throw new UnavailableError(
    `the disk of node ${nodeId} has ${free} bytes free, and takes a segment that the bucket has only with ${needed}`,
  );
}

/**
 * For a replica that is incomplete or corrupt. A rest of one piece is always copied: most seals leave one at the slowest
 * replica, and it takes no more space than an append.
 */
export async function mustHaveSpaceToComplete(parts: CopySpaceParts, bytes: number): Promise<void> {
  const volume = bytes > READ_BYTES_MAX ? await parts.measure?.() : null;
  if (!volume?.sizeBytes) return;
  const floorBytes = Math.ceil(FREE_SHARE_FLOOR_MIN * volume.sizeBytes);
  if (volume.freeBytes - bytes >= floorBytes) return;
  throw new UnavailableError(
    `node ${parts.nodeId} has ${volume.freeBytes} bytes free. The copy needs ${bytes}, ` +
      `and must leave ${floorBytes} for appends. Add disk space or nodes, or delete data`,
  );
}
