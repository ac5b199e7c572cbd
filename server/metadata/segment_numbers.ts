/**
 * The end of a partition's segment numbers. A segment's number is also Kafka's leader epoch, which has 31 bits and
 * never goes back. So numbers are not reused, not even by the next topic of the same name.
 *
 * @module
 */

import { INT32_MAX } from "../../world/mod.ts";
import { RejectedError } from "../common/mod.ts";

/** ⛔ A segment with this number is never sealed: its successor would have no leader epoch. */
export const SEGMENT_NUMBER_MAX: number = INT32_MAX;
/**
 * A segment with a higher number takes no messages. The rest is left for failovers and restores, so that consumers can
 * still read the partition.
 */
export const WRITABLE_SEGMENT_NUMBER_MAX = 2_000_000_000;

/** @throws {RejectedError} if the segment's number is too high for new messages. */
export function mustBeWritable(partition: string, segment: number): void {
  if (segment <= WRITABLE_SEGMENT_NUMBER_MAX) return;
  throw new RejectedError(
    `${partition} has used its ${WRITABLE_SEGMENT_NUMBER_MAX} segment numbers, and is read-only: ` +
      `write to a topic with another name`,
  );
}
