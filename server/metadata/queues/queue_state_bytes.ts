/**
 * Limits on the amount of queue state in a segment. No I/O.
 *
 * @module
 */

/** Maximum ratio of queue state bytes to message bytes that a sealed segment retains. */
const STATE_PER_MESSAGE_BYTE = 2;
/** Bytes of queue state that a sealed segment retains regardless of the ratio. */
export const STATE_BYTES_RETAINED: number = 64 * 1024;
/**
 * Bytes of queue state at which an open segment is sealed, if that state also exceeds the maximum
 * ratio.
 */
export const OPEN_STATE_BYTES_MAX: number = 32 * 1024 * 1024;

/**
 * The payload size of a segment: `extraBytes` for control records, and `bytes` for everything else.
 */
export interface SegmentSizes {
  readonly hasQueues: boolean;
  readonly bytes: number;
  readonly extraBytes: number;
}

/**
 * Whether the segment should be rewritten without its control records once it is sealed (see
 * `state_plan.ts`).
 */
export function isMostlyState({ bytes, extraBytes, hasQueues }: SegmentSizes): boolean {
  return hasQueues && extraBytes > Math.max(STATE_PER_MESSAGE_BYTE * bytes, STATE_BYTES_RETAINED);
}
