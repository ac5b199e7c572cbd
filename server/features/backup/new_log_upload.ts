/**
 * Uploads a compacted segment to the bucket before it replaces the original segments (rule B2 in
 * docs/internals/compaction.md). The backup planner, which schedules the other uploads, can't do
 * that, because the segment is not in metadata yet.
 *
 * @module
 */

import { CallTimeoutError, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import type { StoredObject } from "../../metadata/mod.ts";
import type { PrefixContext, UploadJob } from "./backup_calls.ts";
import { Claims } from "./claims.ts";
import type { SegmentHeader } from "./data_object.ts";

/** Timeout for one RPC, in milliseconds. A retry joins the upload that is in progress. */
const CALL_TIMEOUT_MS = 6 * REQUEST_TIMEOUT_MS;

/** A fully written compacted segment, whose generation metadata has assigned to this node. */
export interface NewLogUpload {
  readonly header: SegmentHeader;
  /** The replica nodes, in the order in which they are tried. */
  readonly replicas: readonly number[];
  /** Read rate limit on the uploading node. */
  readonly bytesPerSecond: number;
}

/**
 * Uploads the segment's object. There is no overall timeout. After a failure, the next compaction
 * run starts from scratch, so with a timeout no upload to a slow bucket would ever complete.
 *
 * @throws {UnavailableError} if no replica can upload it.
 * @throws {RejectedError | ObjectStoreError} if another cluster uses the prefix, or the claims
 * cannot be listed.
 */
export async function uploadNewLog(
  context: PrefixContext,
  { bytesPerSecond, header, replicas, signal }: NewLogUpload & { signal: AbortSignal },
): Promise<StoredObject> {
  const { call, prefix, isLive, metadata, unseenNodes } = context;
  const { baseOffset, topicEpoch, generation, length, partition, segment } = header;
  const range = { partition, topicEpoch, segment, baseOffset, generation, from: 0, to: length };
  const job: UploadJob = {
    prefix,
    object: { kind: "segment", header },
    ranges: [range],
    rateLimit: { key: "compaction", bytesPerSecond },
  };
  // ⛔ Fail if a live node appears to use a different bucket (`unseenNodes`). This node may be the
  // misconfigured one. The object would then be marked as uploaded, but no restore would find it.
  const other = unseenNodes().find(isLive);
  if (other !== undefined) {
    throw new UnavailableError(
      `node ${other} uses a different bucket: configure the same bucket on all nodes`,
    );
  }
  // ⛔ Check that no clone of this cluster uses the bucket prefix (rule 12 in
  // docs/internals/backup.md). Unlike a regular backup upload, this one doesn't first write a
  // token that announces it. That is safe: a restore accepts a compacted segment only if its
  // SHA-256 matches metadata, so it never uses a clone's object.
  await new Claims(context).requirePrefixOwnership();
  let reason = "its replicas are unavailable";
  for (const node of replicas) {
    while (isLive(node) && !metadata.state.isGone(range)) {
      signal.throwIfAborted();
      try {
        const { failures, sha256 } = await call(node, "upload", job, CALL_TIMEOUT_MS);
        if (sha256 !== null) return { prefix, sha256 };
        reason = failures[0]!.reason;
      } catch (error) {
        if (error instanceof CallTimeoutError) continue;
        reason = (error as Error).message;
      }
      break;
    }
  }
  throw new UnavailableError(`failed to upload the compacted segment to the bucket: ${reason}`);
}
