/**
 * When the records of queues take too much of a segment. Pure.
 *
 * @module
 */

/** A sealed segment keeps old records of queues up to this many times the bytes of its messages. */
const STATE_PER_MESSAGE_BYTE = 2;
/** It keeps this many bytes of them in any case. */
export const STATE_BYTES_RETAINED: number = 64 * 1024;
/** An open segment is sealed when it has this many bytes of them, if that is too much for its messages. */
export const OPEN_STATE_BYTES_MAX: number = 32 * 1024 * 1024;

/** A segment's payload: `extraBytes` of control records, and `bytes` besides. */
export interface SegmentSizes {
  readonly hasQueues: boolean;
  readonly bytes: number;
  readonly extraBytes: number;
}

/** Whether the segment, once it is sealed, is rewritten without its control records (`compaction/state_plan.ts`). */
export function isMostlyState({ bytes, extraBytes, hasQueues }: SegmentSizes): boolean {
  return hasQueues && extraBytes > Math.max(STATE_PER_MESSAGE_BYTE * bytes, STATE_BYTES_RETAINED);
}
