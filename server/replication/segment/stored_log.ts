/**
 * The read interface for sealed segments in the bucket. `server/features/backup/` implements it on
 * nodes with a bucket.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { FoldedRange, FoldedSegment, PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import type { LogSource } from "./bounded_log.ts";
import type { Digest } from "./digest.ts";
import type { SegmentTarget } from "./segment_name.ts";

/**
 * The pseudo node id of the bucket as a copy source. No node has this id. ⛔ It never counts toward
 * a quorum.
 */
export const BUCKET = 0;

/**
 * A segment's log in the bucket. Each call throws {@link UnavailableError} if the bucket doesn't
 * respond in time.
 */
export interface StoredLog extends LogSource {
  /**
   * Here `maxRecords` counts offsets. The returned bytes are shared, so copy them before the next
   * `await`.
   */
  readFromOffset: Log["readFromOffset"];
  /** Returns the digest from the object's index. */
  digest(): Promise<Digest>;
  /**
   * Returns the segment offset range in which the maximum timestamp first reaches `timestampMs`, or
   * `null`.
   */
  offsetsAt(timestampMs: number): Promise<{ start: number; end: number } | null>;
}

/**
 * Opens a log in the bucket, or returns `null` if metadata doesn't list it as uploaded. With
 * `isNonBlocking`, a call that would wait throws {@link WouldBlockError}. Old segments may be
 * listed only in a manifest in the bucket, and not in metadata (see `metadata/backup/folds.ts`).
 * For those, pass the manifest's entry as `known`.
 */
export type StoredLogs = (
  target: SegmentTarget,
  options?: { isNonBlocking?: boolean | undefined; known?: SegmentInfo | undefined },
) => StoredLog | null;

/** The segments of a folded range, from its manifest. */
export interface RangeSegments {
  all(): FoldedSegment[];
  /**
   * Yields the segments whose maximum timestamp is unknown, or at least `timestampMs`. They are
   * decoded lazily.
   */
  reaching(timestampMs: number): Iterable<FoldedSegment>;
  /** Returns the segment that contains `offset`, which must be in the range. */
  at(offset: number): FoldedSegment;
  /**
   * Returns `undefined` if the segment was dropped as empty, or compaction merged it into an
   * earlier one.
   */
  withNumber(number: number): FoldedSegment | undefined;
  /** Returns the segments with an aborted transaction that may overlap `[start, end)`. */
  aborting(offsets: { start: number; end: number }): FoldedSegment[];
}

/** Reads the manifest of a folded range. Throws like the calls of a {@link StoredLog}. */
export type Manifests = (
  folded: { partition: PartitionInfo; range: FoldedRange },
  options?: { isNonBlocking?: boolean | undefined },
) => Promise<RangeSegments>;

/**
 * Reads the manifest of a folded range. Throws if `manifests` is `undefined`, as on a node without
 * a bucket.
 */
export async function requireManifest(
  manifests: Manifests | undefined,
  ...[folded, options]: Parameters<Manifests>
): Promise<RangeSegments> {
  if (manifests !== undefined) return await manifests(folded, options);
  throw new UnavailableError(
    `failed to read segment ${folded.range.number} of ${folded.partition.name} ` +
      "because no bucket is configured: start this node with --bucket",
  );
}

/** A non-blocking read needs records that are still in flight from the bucket or the leader. */
export class WouldBlockError extends UnavailableError {
  /** @param arrival Resolves when a retry may succeed. */
  constructor(readonly arrival: Promise<void>) {
    super("the messages are still being fetched");
  }
}

/**
 * Opens a log that must be in the bucket. `logs` is `undefined` on a node without one.
 * @throws {UnavailableError}
 */
export function openStoredLog(
  logs: StoredLogs | undefined,
  ...[target, options]: Parameters<StoredLogs>
): StoredLog {
  const log = logs?.(target, options);
  if (log) return log;
  const why = logs
    ? "it has not been uploaded"
    : "no bucket is configured: start this node with --bucket";
  throw new UnavailableError(
    `failed to read segment ${target.segment} of ${target.partition} from the bucket because ${why}`,
  );
}
