/**
 * Uploads a compacted segment before it replaces the original segments
 * (docs/internals/compaction.md, rule B2). The planner is not involved, because the segment is not
 * in metadata yet.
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
  // ⛔ This node may have the wrong bucket. The object would be marked as uploaded, but no restore
  // ⛔ A live node uses another bucket than this one, and this node's may be the wrong one. The
  // object would then be marked as uploaded, but no restore would find it.
  const other = unseenNodes().find(isLive);
  if (other !== undefined) {
    throw new UnavailableError(
      `node ${other} uses a different bucket: configure the same bucket on all nodes`,
    );
  }
  // ⛔ Rule 12 (docs/internals/backup.md): check that no clone of this cluster uses the prefix.
  // Unlike the planner, this upload makes no new claim. A clone's object can't enter the backup,
  // because no restore point references the object before metadata has its SHA-256.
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
