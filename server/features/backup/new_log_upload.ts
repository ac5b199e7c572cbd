/**
 * Uploads a log that compaction has written, before it replaces segments (spec/DESIGN.md, "Compaction", B2). The
 * planner is not involved: metadata doesn't list the log yet.
 *
 * @module
 */

import { CallTimeoutError, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import type { StoredObject } from "../../metadata/mod.ts";
import type { FolderContext, UploadJob } from "./backup_calls.ts";
import { Claims } from "./claims.ts";
import type { SegmentHeader } from "./data_object.ts";

/** One call waits this long, milliseconds. The next call joins the same upload. */
const CALL_TIMEOUT_MS = 6 * REQUEST_TIMEOUT_MS;

/** A complete log of a generation that metadata has given to this node. */
export interface NewLogUpload {
  readonly header: SegmentHeader;
  /** The nodes that hold it. They are tried in this order. */
  readonly replicas: readonly number[];
  /** How fast a node reads it. */
  readonly bytesPerSecond: number;
}

/**
 * Resolves when the bucket has the log's object. It waits as long as the upload takes: after a failure the next run
 * would begin with a new log, so a time limit would keep a slow bucket from ever getting one.
 *
 * @throws {UnavailableError} if no replica can upload it.
 * @throws {RejectedError | ObjectStoreError} if another cluster uses the folder, or its claims can't be listed.
 */
export async function uploadNewLog(
  context: FolderContext,
  { bytesPerSecond, header, replicas, signal }: NewLogUpload & { signal: AbortSignal },
): Promise<StoredObject> {
  const { call, folder, isLive, metadata, unseenNodes } = context;
  const { baseOffset, topicEpoch, generation, length, partition, segment } = header;
  const range = { partition, topicEpoch, segment, baseOffset, generation, from: 0, to: length };
  const job: UploadJob = {
    folder,
    object: { kind: "segment", header },
    ranges: [range],
    pace: { key: "compaction", bytesPerSecond },
  };
  // ⛔ This node's bucket may be the wrong one. The object would count as stored, and no restore would find it.
  const other = unseenNodes().find(isLive);
  if (other !== undefined) {
    throw new UnavailableError(`node ${other} has another bucket: give all nodes the same one`);
  }
  // ⛔ Rule 12. It needs no claim of its own: no restore point names this object before metadata has its SHA-256.
  await new Claims(context).mustOwnFolder();
  let reason = "its replicas are unavailable";
  for (const node of replicas) {
    while (isLive(node) && !metadata.state.isGone(range)) {
      signal.throwIfAborted();
      try {
        const { failures, sha256 } = await call(node, "upload", job, CALL_TIMEOUT_MS);
        if (sha256 !== null) return { folder, sha256 };
        reason = failures[0]!.reason;
      } catch (error) {
        if (error instanceof CallTimeoutError) continue;
        reason = (error as Error).message;
      }
      break;
    }
  }
  throw new UnavailableError(`the new log can't be uploaded to the bucket: ${reason}`);
}
