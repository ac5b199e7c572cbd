/**
 * What commands and snapshots say of folded segments (`folds.ts`).
 *
 * @module
 */

import { type Field, orNull, sha256Field, struct, timestamp, u32, u64 } from "../../world/mod.ts";

/** Maximum number of segments in a manifest. */
export const MANIFEST_SEGMENTS_MAX = 1000;

/** The fields of a folded range that follow from its segments. */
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

/** How a {@link SegmentSize} is encoded. */
export const segmentSize: Field<SegmentSize> = struct(SIZE);

/** How a {@link RangeSummary} is encoded. */
export const rangeSummary: Field<RangeSummary> = struct({
  ...SEALED,
  segmentCount: u32,
  first: segmentSize,
});

/** A segment that returns from a manifest to metadata. */
export type UnfoldedSegment = Omit<RangeSummary, "first" | "segmentCount"> & {
  readonly generation: number;
  readonly sha256: string;
};

/** How an {@link UnfoldedSegment} is encoded. */
export const unfoldedSegment: Field<UnfoldedSegment> = struct({
  ...SEALED,
  generation: u32,
  sha256: sha256Field,
});

/** What retention needs to know of a sealed segment. See `SegmentInfo`. */
export interface SegmentSize {
  readonly count: number;
  readonly length: number;
  readonly bytes: number;
  readonly sealedMs: number;
}
