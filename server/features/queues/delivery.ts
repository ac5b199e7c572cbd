/**
 * Limits the size of a delivery: the jobs that one `take` or one ShareFetch returns. Pure.
 *
 * A job that crashes its worker costs every job of its delivery an attempt. So deliveries shrink as attempts run out,
 * and ⛔ Q18: the last attempt is made alone. Kafka does the same since 4.2 (KAFKA-17541).
 *
 * @module
 */

import type { QueuePolicy, Run, Span } from "./queue_types.ts";

/** The limit of a delivery whose jobs set none. */
export const DELIVERY_UNLIMITED = 1_000_000_000;

/**
 * Number of orderly closes of share sessions that cost a job no attempt. Later ones count: a consumer also closes in
 * order when a job throws an exception, and that job must die.
 */
export const FREE_CLOSES_MAX = 6;

/** Each failed attempt divides the limit by this: 512, 64, 8, 1 with five attempts. */
const SHRINK_FACTOR = 8;
/** After this number of orderly closes a job is delivered alone. */
const ALONE_AFTER_CLOSES = 4;

/** Maximum size of a delivery with a job of this run. A first delivery has no limit, also with `share.delivery.count.limit=1`. */
export function deliveryMaxOf({ attempts, closes = 0 }: Run, { attemptsMax }: QueuePolicy): number {
  if (attempts === 0 && closes === 0) return DELIVERY_UNLIMITED;
  const steps = Math.min(
    attempts > 0 ? attemptsMax - attempts - 1 : Infinity,
    closes > 0 ? ALONE_AFTER_CLOSES - closes : Infinity,
  );
  return Math.min(SHRINK_FACTOR ** Math.max(steps, 0), DELIVERY_UNLIMITED);
}

/** A delivery that is being filled, from several reads, partitions and nodes. */
export interface Delivery {
  /** Number of jobs that may still be added. */
  count: number;
  /** Number of jobs that it has. */
  delivered: number;
  /** Only its first batch may exceed this: clients drop a connection with a longer response. */
  bytesMax: number;
}

/** Adds the result of one read to a delivery. */
export function addTo(
  delivery: Delivery,
  taken: { spans: readonly Span[]; sizeBytes: number; deliveryMax: number },
): void {
  const count = countOf(taken.spans);
  delivery.delivered += count;
  delivery.count = Math.min(delivery.count - count, taken.deliveryMax - delivery.delivered);
  delivery.bytesMax -= taken.sizeBytes;
}

/** Number of offsets in these spans. */
export function countOf(spans: readonly Span[]): number {
  let count = 0;
  for (const { end, first } of spans) count += end - first;
  return count;
}

/** Whether a delivery takes more jobs. */
export function hasCapacity({ bytesMax, count }: Delivery): boolean {
  return count > 0 && bytesMax > 0;
}
