/**
 * A restore that serves before its data is copied: sealed segments stay where they are, as released ones. The new cluster
 * reads them in the old one's folder, and has the bucket copy them to its own (`bucket/tiers.ts`).
 *
 * @module
 */

import { type Clock, listObjects } from "../../world/mod.ts";
import { storedLogsOf } from "../bucket/bucket_reads.ts";
import { readSegmentIndex } from "../bucket/data_object.ts";
import { segmentIdOf, segmentObjectName } from "../bucket/names.ts";
import { isUnusable } from "../bucket/object_check.ts";
import { isInternal, type SegmentInfo } from "../metadata/mod.ts";
import type { StoredLogs } from "../replication/mod.ts";
import { eachAtOnce, REQUESTS_MAX } from "./backup_records.ts";
import type { RestorePlan } from "./plan.ts";

/** The backup repeats its requests by itself, and gives up before this time, milliseconds. */
const WAIT_MS_MAX = 3_600_000;

/**
 * Returns a plan that downloads only the segments from each partition's first answer on, and those without an object.
 *
 * ⛔ Only a listed object counts. What metadata says is `stored` may have expired since. Then the restore must look for pieces,
 * or say that there is a hole.
 *
 * @throws {ObjectStoreError}
 */
export async function leavingInBucket(plan: RestorePlan): Promise<RestorePlan> {
  const { backup: { clusterId, store }, partitions } = plan;
  const folders = new Set([clusterId]), listed = new Map<string, { isArchived: boolean }>();
  for (const { info } of partitions) {
    for (const { stored } of info.segments) folders.add(stored ?? clusterId);
  }
  for (const folder of folders) {
    for await (const { isArchived, name } of listObjects(store, `${folder}/segments/`)) {
      listed.set(name, { isArchived });
    }
  }
  const candidates: { segment: SegmentInfo; folder: string; name: string }[] = [];
  for (const { first, info } of partitions) {
    // ⛔ The last one is cut at the moment's end, and its object is longer.
    for (const segment of isInternal(info.name) ? [] : info.segments.slice(0, -1)) {
      if (segment.number >= first.segment) break;
      // An earlier cluster's folder may be deleted as soon as its objects are copied.
      const objectIn = (folder: string) =>
        listed.get(segmentObjectName(folder, segmentIdOf(info, segment)));
      const found = [clusterId, segment.stored ?? clusterId].filter(objectIn);
      // An archive may take a day to give an object back. Only its readers wait for that.
      const folder = found.find((folder) => !objectIn(folder)!.isArchived) ?? found[0];
      if (folder === undefined) continue;
      candidates.push({
        segment,
        folder,
        name: segmentObjectName(folder, segmentIdOf(info, segment)),
      });
    }
  }
  const inBucket = new Map<SegmentInfo, { stored: string; sha256: string }>();
  let { bytes } = plan;
  await eachAtOnce(candidates, REQUESTS_MAX, async ({ folder, name, segment }) => {
    const sha256 = segment.sha256 ?? await digestOf(plan, name);
    if (sha256 === null) return;
    inBucket.set(segment, { stored: folder, sha256 });
    bytes -= segment.bytes!;
  });
  return { ...plan, bytes, inBucket };
}

/** For an object that was uploaded after the restore point's metadata was read. `null`: it can't be used. */
async function digestOf({ backup }: RestorePlan, name: string): Promise<string | null> {
  try {
    return (await readSegmentIndex(backup, { name, sha256: null })).sha256;
  } catch (error) {
    if (isUnusable(error)) return null;
    throw error;
  }
}

/** Opens the logs that are left in the bucket. They may know the producers and the queues. */
export function logsLeftInBucket({ backup, partitions }: RestorePlan, clock: Clock): StoredLogs {
  const state = { partitions: new Map(partitions.map(({ info }) => [info.name, info])) };
  const { crc32c, store } = backup;
  return storedLogsOf({
    ...{ store, crc32c, clock },
    outcomes: null,
    metadata: () => state,
    waitMsMax: WAIT_MS_MAX,
  });
}
