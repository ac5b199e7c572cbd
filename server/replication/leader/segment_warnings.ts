/**
 * Warnings about open segments, aggregated over a node's partitions.
 *
 * @module
 */

import type { AggregatedLog, AggregatedText } from "../segment/mod.ts";

/** Log messages for failures in the segments that this node leads. */
export const SEGMENT_WARNINGS = {
  notSealed: {
    level: "warn",
    one: "failed to seal a segment; retrying",
    many: "failed to seal segments; retrying",
  },
  abandoned: {
    level: "warn",
    one: "abandoned an open segment; a recovery will seal it",
    many: "abandoned open segments; a recovery will seal them",
  },
  leadershipLost: {
    level: "warn",
    one: "lost leadership of a segment; other nodes considered this node down",
    many: "lost leadership of segments; other nodes considered this node down",
  },
  notUnpinned: {
    level: "warn",
    one: "failed to copy producer or queue state to the open segment; offloading is delayed",
    many: "failed to copy producer or queue state to open segments; offloading is delayed",
  },
  recoveryNotRequested: {
    level: "warn",
    one: "failed to request a segment recovery",
    many: "failed to request segment recoveries",
  },
} as const satisfies Record<string, AggregatedText>;

/** The node's aggregated log of segment warnings. Owned by `Segments`. */
export type SegmentWarnings = AggregatedLog<keyof typeof SEGMENT_WARNINGS>;
