/**
 * A sealed segment's log in the bucket, as its readers see it. `server/features/backup/` implements this, on nodes that have a bucket.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { FoldedRange, FoldedSegment, PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import type { LogSource } from "./bounded_log.ts";
import type { Digest } from "./digest.ts";
import type { SegmentTarget } from "./segment_name.ts";

/** Stands for the bucket where a node is the source of a copy. No node has this id. ⛔ It counts for no majority. */
export const BUCKET = 0;

/** Each call fails with an {@link UnavailableError} if the bucket doesn't give the records within some seconds. */
export interface StoredLog extends LogSource {
  /** `maxRecords` counts offsets here. ⛔ The bytes are shared, and valid only in this turn of the event loop: copy them. */
  readFromOffset: Log["readFromOffset"];
  /** As the object's index has it. */
  digest(): Promise<Digest>;
  /** The offsets in the segment among which its largest timestamp reaches this time; `null`: it never does. */
  offsetsAt(timestampMs: number): Promise<{ start: number; end: number } | null>;
}

/**
 * Opens a log; `null`: metadata doesn't say that the bucket has it. With `isNonBlocking` a call that would have to wait fails at
 * once, with a {@link WouldBlockError}. `known` is the segment as the caller has found it: metadata lacks it if it is folded.
 */
export type StoredLogs = (
  target: SegmentTarget,
  options?: { isNonBlocking?: boolean | undefined; known?: SegmentInfo | undefined },
) => StoredLog | null;

/** The segments of a folded range, from its manifest. */
export interface RangeSegments {
  all(): FoldedSegment[];
  /** The segments whose largest timestamp is unknown, or at least this one. Each is decoded when it is taken. */
  reaching(timestampMs: number): Iterable<FoldedSegment>;
  /** Returns the segment with this offset, which is in the range. */
  at(offset: number): FoldedSegment;
  /** `undefined`: it was dropped without entries, or compaction has joined it to an earlier one. */
  withNumber(number: number): FoldedSegment | undefined;
  /** The segments that have aborted a transaction which may have an offset in `[start, end)`. */
  aborting(offsets: { start: number; end: number }): FoldedSegment[];
}

/** Reads the manifest of a folded range. It fails as the calls of a {@link StoredLog} do. */
export type Manifests = (
  folded: { partition: PartitionInfo; range: FoldedRange },
  options?: { isNonBlocking?: boolean | undefined },
) => Promise<RangeSegments>;

/** Reads the manifest of a folded range. `manifests`: `undefined` on a node without a bucket. */
export async function mustReadManifest(
  manifests: Manifests | undefined,
  ...[folded, options]: Parameters<Manifests>
): Promise<RangeSegments> {
  if (manifests !== undefined) return await manifests(folded, options);
  throw new UnavailableError(
    `segment ${folded.range.number} of ${folded.partition.name} is to be read from the bucket, which is unknown to ` +
      "this node: start it with --bucket",
  );
}

/** The records are in flight to this node: from the bucket, or from the leader. */
export class WouldBlockError extends UnavailableError {
  /** @param arrival Resolves when another attempt may succeed. */
  constructor(readonly arrival: Promise<void>) {
    super("the messages are on their way to this node");
  }
}

/** Opens a log that the bucket must have. `logs`: `undefined` on a node without one. @throws {UnavailableError} */
export function mustBeStored(
  logs: StoredLogs | undefined,
  ...[target, options]: Parameters<StoredLogs>
): StoredLog {
  const log = logs?.(target, options);
  if (log) return log;
  const why = logs ? "has no such log" : "is unknown to this node: start it with --bucket";
  throw new UnavailableError(
    `segment ${target.segment} of ${target.partition} is to be read from the bucket, which ${why}`,
  );
}
