/**
 * Types and codecs for folded ranges in commands and snapshots. A folded range is one metadata
 * entry that stands for many offloaded segments, which a manifest in the bucket lists. See
 * `folds.ts`.
 *
 * @module
 */

import { orNull, sha256Field, struct, timestamp, u32, u64 } from "../../../world/mod.ts";

/** Maximum number of segments in a manifest. */
export const MANIFEST_SEGMENTS_MAX = 1000;

const SIZE = { count: u64, length: u64, bytes: u64, sealedMs: u64 };
const SEALED = {
  number: u32,
  leader: u32,
  baseOffset: u64,
  ...SIZE,
  timestampMsMax: timestamp,
  abortedFrom: orNull(u64),
};

/** Codec for {@link SegmentSize}. */
export const segmentSize = struct(SIZE);
/** The fields of a sealed segment that retention uses. See `SegmentInfo`. */
export type SegmentSize = Readonly<ReturnType<typeof segmentSize.read>>;

/** Codec for {@link RangeSummary}. */
export const rangeSummary = struct({ ...SEALED, segmentCount: u32, first: segmentSize });
/** The fields of a folded range that are derived from its segments. */
export type RangeSummary = Readonly<ReturnType<typeof rangeSummary.read>>;

/** Codec for {@link UnfoldedSegment}. */
export const unfoldedSegment = struct({ ...SEALED, generation: u32, sha256: sha256Field });
/** A segment that is moved from a manifest back into metadata. */
export type UnfoldedSegment = Readonly<ReturnType<typeof unfoldedSegment.read>>;
