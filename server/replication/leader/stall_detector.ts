/**
 * Detects that a segment's writer makes no progress, and decides what the writer does about it.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../common/mod.ts";

/**
 * How long accepted records may wait without any commit before the writer ends the segment, in milliseconds. A replica
 * that became uncertain refuses records while the segment is open. If too few others are left, only the next segment takes
 * appends again.
 */
export const STALLED_MS = 3000;

/**
 * How long this node's own disk may not respond before the writer gives up, in milliseconds. It is longer than
 * {@link STALLED_MS}, since a slow disk with much to write isn't dead.
 */
export const DISK_STALL_MS = 10_000;

assert(STALLED_MS < REQUEST_TIMEOUT_MS, "a stall is noticed while its first request waits");

/** The state of a writer. Positions are those of its log. */
export interface WriterProgress {
  readonly endPosition: number;
  /** A majority has the records before it. */
  readonly committedPosition: number;
  /** The records before it are committed, and written to this node's disk. */
  readonly donePosition: number;
  /** The segment has no other replicas. */
  readonly isAlone: boolean;
  readonly isCutShort: boolean;
  readonly hasLease: boolean;
}

/** A stall that has lasted too long. */
export interface Stall {
  /** Whether this node's disk is the cause. Otherwise no majority confirms the records. */
  readonly isLocalDisk: boolean;
  /**
   * `cutShort`: seal the segment at what is committed. `abandon`: leave the seal to a recovery. `failAppends`: no other node
   * can take over, so only the waiting appends fail. The writer continues when its disk does.
   */
  readonly action: "cutShort" | "abandon" | "failAppends";
}

/** Owns the start time of a writer's stall. `SegmentWriter.expire` calls it. */
export class StallDetector {
  /** When the stall was noticed. `null`: there is none. */
  sinceMs: number | null = null;
  #position = 0;

  /** Call it regularly while records wait. `null`: there is nothing to do. */
  check(progress: WriterProgress, nowMs: number): Stall | null {
    const { committedPosition, donePosition, endPosition, hasLease, isAlone, isCutShort } =
      progress;
    if (donePosition === endPosition) return this.sinceMs = null;
    if (this.sinceMs === null || donePosition !== this.#position) {
      this.sinceMs = nowMs;
      this.#position = donePosition;
    }
    const stalledMs = nowMs - this.sinceMs;
    const isLocalDisk = isAlone || donePosition < committedPosition;
    if (stalledMs >= STALLED_MS && !isAlone && !isCutShort && hasLease) {
      return { isLocalDisk, action: "cutShort" };
    }
    const limitMs = isLocalDisk ? DISK_STALL_MS : isCutShort ? 2 * STALLED_MS : STALLED_MS;
    if (stalledMs < limitMs) return null;
    if (isAlone) this.sinceMs = null;
    return { isLocalDisk, action: isAlone ? "failAppends" : "abandon" };
  }
}
