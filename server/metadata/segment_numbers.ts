/**
 * Limits on segment numbers. Any of them may become a Kafka leader epoch, which has 31 bits and
 * never decreases. Numbers are therefore not reused, even by a re-created topic.
 *
 * @module
 */

import { INT32_MAX } from "../../world/mod.ts";
import { RejectedError } from "../common/mod.ts";

/** A segment with this number is never sealed, because the next leader epoch would overflow. */
export const SEGMENT_NUMBER_MAX: number = INT32_MAX;
/**
 * Segments with a higher number reject writes. The remaining numbers are reserved for failovers and
 * restores, so that the partition stays readable.
 */
export const WRITABLE_SEGMENT_NUMBER_MAX = 2_000_000_000;

/** @throws {RejectedError} if the segment's number is too high for new messages. */
export function requireWritable(partition: string, segment: number): void {
  if (segment <= WRITABLE_SEGMENT_NUMBER_MAX) return;
  throw new RejectedError(
    `${partition} has exhausted its ${WRITABLE_SEGMENT_NUMBER_MAX} segment numbers and is read-only: ` +
      `write to a topic with a different name`,
  );
}
