/**
 * Types and codecs for folded ranges in commands and snapshots. A folded range is one metadata entry that stands for
 * many offloaded segments, which a manifest in the bucket lists. See `folds.ts`.
 *
 * @module
 */

import { type Field, orNull, sha256Field, struct, timestamp, u32, u64 } from "../../world/mod.ts";

/** Maximum number of segments in a manifest. */
export const MANIFEST_SEGMENTS_MAX = 1000;

/** The fields of a folded range that are derived from its segments. */
export interface RangeSummary extends SegmentSize {
  readonly number: number;
  readonly leader: number;
  readonly baseOffset: number;
  readonly timestampMsMax: number;
  readonly abortedFrom: number | null;
  readonly segmentCount: number;
  readonly first: SegmentSize;
}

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
export const segmentSize: Field<SegmentSize> = struct(SIZE);

/** Codec for {@link RangeSummary}. */
export const rangeSummary: Field<RangeSummary> = struct({
  ...SEALED,
  segmentCount: u32,
  first: segmentSize,
});

/** A segment that is moved from a manifest back into metadata. */
export type UnfoldedSegment = Omit<RangeSummary, "first" | "segmentCount"> & {
  readonly generation: number;
  readonly sha256: string;
};

/** Codec for {@link UnfoldedSegment}. */
export const unfoldedSegment: Field<UnfoldedSegment> = struct({
  ...SEALED,
  generation: u32,
  sha256: sha256Field,
});

/** The fields of a sealed segment that retention uses. See `SegmentInfo`. */
export interface SegmentSize {
  readonly count: number;
  readonly length: number;
  readonly bytes: number;
  readonly sealedMs: number;
}
