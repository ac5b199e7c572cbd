/**
 * Detects that a segment writer has stalled, and chooses the writer's reaction.
 *
 * @module
 */

import type { FailureTimeouts } from "../../common/mod.ts";

/** A snapshot of a writer's progress, in log positions. */
export interface WriterProgress {
  readonly endPosition: number;
  /** The records before this position are durable on a write quorum. */
  readonly committedPosition: number;
  /** The records before this position are committed and written to the local disk. */
  readonly readablePosition: number;
  /** Whether the segment has no followers. */
  readonly isSoleReplica: boolean;
  readonly isSealedEarly: boolean;
  readonly hasLease: boolean;
}

/** A stall that has exceeded its timeout. */
export interface Stall {
  /** Whether the local disk is the cause. Otherwise the records haven't reached a write quorum. */
  readonly isLocalDisk: boolean;
  /**
   * What the segment writer does about the stall:
   *
   * - `sealEarly`: it seals the segment at the commit position.
   * - `abandon`: it stops writing, and lets a recovery seal the segment.
   * - `failAppends`: the segment has no followers to fail over to. The pending appends fail, and
   *   the writer resumes when the disk recovers.
   */
  readonly action: "sealEarly" | "abandon" | "failAppends";
}

/** Tracks how long a writer has been stalled. Called by `SegmentWriter.expire`. */
export class StallDetector {
  /** When the stall was first detected, or `null` if there is none. */
  sinceMs: number | null = null;
  #position = 0;
  readonly #timeouts: FailureTimeouts;

  constructor(timeouts: FailureTimeouts) {
    this.#timeouts = timeouts;
  }

  /** Returns the stall to handle, or `null`. Call it periodically while appends are pending. */
  check(progress: WriterProgress, nowMs: number): Stall | null {
    const {
      committedPosition,
      readablePosition,
      endPosition,
      hasLease,
      isSoleReplica,
      isSealedEarly,
    } = progress;
    if (readablePosition === endPosition) {
      this.sinceMs = null;
      return null;
    }
    if (this.sinceMs === null || readablePosition !== this.#position) {
      this.sinceMs = nowMs;
      this.#position = readablePosition;
    }
    const { diskStallMs, quorumStallMs } = this.#timeouts;
    const stalledMs = nowMs - this.sinceMs;
    const isLocalDisk = isSoleReplica || readablePosition < committedPosition;
    if (stalledMs >= quorumStallMs && !isSoleReplica && !isSealedEarly && hasLease) {
      return { isLocalDisk, action: "sealEarly" };
    }
    const limitMs = isLocalDisk ? diskStallMs : isSealedEarly ? 2 * quorumStallMs : quorumStallMs;
    if (stalledMs < limitMs) return null;
    if (isSoleReplica) this.sinceMs = null;
    return { isLocalDisk, action: isSoleReplica ? "failAppends" : "abandon" };
  }
}
