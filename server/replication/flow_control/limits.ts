/**
 * The limits of flow control, and their relations.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";

/** The smallest limit of a window, in bytes. */
export const LIMIT_BYTES_MIN: number = 256 * 1024;
/** The size up to which an append is small, in bytes. Its delay is the path's fixed delay. */
export const SMALL_BYTES_MAX: number = 64 * 1024;

/**
 * Limits on a connection's *credit*: the unused part of its fair share, in bytes. It can append
 * that much at once and still be within its share (`append_window.ts`). A new connection starts
 * with `initial`.
 */
export const CREDIT_BYTES = {
  initial: SMALL_BYTES_MAX,
  /**
   * The most credit (unused fair share) that an idle connection accumulates, in bytes. If the limit
   * on bytes in flight is larger, that applies instead. 1 MiB is a Kafka producer's largest default
   * request.
   */
  max: 1024 * 1024,
  /**
   * The bytes that each connection's fair share grows per millisecond while no append has to wait.
   * A connection that sends less counts as *light*, and makes the node aim for the `STRICT` delay.
   */
  idlePerMs: 256,
} as const;
/** The light appends of one flow may take this multiple of the space that is still free. */
export const LIGHT_FACTOR = 2;

/** The target delay while no light flow is active. It is far below the failure timeouts. */
export const RELAXED_MS = 250;
/**
 * The target delay of appends while some connection sends less than its fair share. It is the
 * larger of these, clamped to the range from `minMs` to `maxMs`:
 *
 * - `baseFactor` times the average delay of all appends that didn't queue.
 * - `fixedFactor` times the average delay of the small ones among them.
 */
export const STRICT = { baseFactor: 2, fixedFactor: 6, minMs: 15, maxMs: 100 } as const;
/** For this long, a flow stays heavy, the target stays strict, and a node stays saturated. */
export const RECENT_MS = 2000;

/** Time for a session to read its next request after an admission. */
export const ANTICIPATION_MS = 2;
/** Interval between the checks for overdue and expired appends, while any waits. */
export const SWEEP_MS = 100;
/** An admitted append is overdue after this multiple of the last delay, and at least `minMs`. */
export const OVERDUE = { factor: 4, minMs: 500 } as const;
/**
 * The longest wait for admission, in milliseconds. The append then fails with a retriable error. It
 * is less than the 30 s after which Kafka's clients resend a request. Otherwise the original would
 * still wait beside its copy, could be stored after later batches, and would add to the backlog.
 */
export const ADMISSION_WAIT_MS_MAX = 20_000;

assert(CREDIT_BYTES.initial < LIMIT_BYTES_MIN, "one new flow can't fill a window");
assert(STRICT.maxMs < RELAXED_MS, "a light flow never raises the target");
assert(RELAXED_MS < OVERDUE.minMs, "an append that meets its target is not overdue");
