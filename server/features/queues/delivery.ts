/**
 * Limits the size of a delivery, which is the set of messages in one take or ShareFetch response.
 * This module is pure.
 *
 * A poison message that crashes its worker uses up an attempt of every message in the delivery. So
 * deliveries shrink as attempts run out. The last attempt is delivered alone (rule Q18 in
 * docs/internals/queues.md). Kafka does the same since 4.2 (KAFKA-17541).
 *
 * @module
 */

import type { QueuePolicy, Run, Span } from "./queue_types.ts";

/** The size limit of a delivery in which no message requires a lower limit. */
export const DELIVERY_UNLIMITED = 1_000_000_000;

/**
 * When a share consumer closes gracefully, its unacknowledged messages return to the queue. This
 * many closes per message don't count as delivery attempts, because the cause is usually a
 * deployment. Later closes count, because a consumer also closes gracefully when processing throws.
 * Otherwise the message that causes the exception would never be dead-lettered.
 */
export const FREE_CLOSES_MAX = 6;

/**
 * Each failed attempt divides the limit by this factor. The last four retries allow 512, 64, 8 and
 * 1 messages.
 */
const SHRINK_FACTOR = 8;
/** After this many graceful closes, a message is delivered alone. */
const ISOLATE_AFTER_CLOSES = 4;

/**
 * Returns the maximum size of a delivery that contains these messages. A first attempt is never
 * limited.
 */
export function deliveryMaxOf({ attempts, closes = 0 }: Run, { maxAttempts }: QueuePolicy): number {
  if (attempts === 0 && closes === 0) return DELIVERY_UNLIMITED;
  const steps = Math.min(
    attempts > 0 ? maxAttempts - attempts - 1 : Infinity,
    closes > 0 ? ISOLATE_AFTER_CLOSES - closes : Infinity,
  );
  return Math.min(SHRINK_FACTOR ** Math.max(steps, 0), DELIVERY_UNLIMITED);
}

/** A delivery under construction. It may be filled from several reads, partitions and nodes. */
export interface Delivery {
  /** Number of messages that may still be added. */
  count: number;
  /** Number of messages added so far. */
  delivered: number;
  /**
   * Remaining size in bytes. Only the first batch may exceed it, because clients disconnect on
   * oversized responses.
   */
  bytesMax: number;
}

/** Adds the result of one read to a delivery. */
export function addTo(
  delivery: Delivery,
  acquired: { spans: readonly Span[]; sizeBytes: number; deliveryMax: number },
): void {
  const count = countOf(acquired.spans);
  delivery.delivered += count;
  delivery.count = Math.min(delivery.count - count, acquired.deliveryMax - delivery.delivered);
  delivery.bytesMax -= acquired.sizeBytes;
}

/** Returns the total number of offsets in the spans. */
export function countOf(spans: readonly Span[]): number {
  let count = 0;
  for (const { end, first } of spans) count += end - first;
  return count;
}

/** Whether more messages can be added to the delivery. */
export function hasCapacity({ bytesMax, count }: Delivery): boolean {
  return count > 0 && bytesMax > 0;
}
