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
 * A flow's *credit* is how far it is behind the window's virtual time (`append_window.ts`), in
 * bytes. It can append that much and still be within its share. A new flow has `initial`.
 */
export const CREDIT_BYTES = {
  initial: SMALL_BYTES_MAX,
  /**
   * The most that an idle flow saves up, unless the window's limit is more. It is the size of a
   * Kafka producer's largest default request.
   */
  max: 1024 * 1024,
  /**
   * The growth of the virtual time per millisecond while no append waits. A flow below this rate
   * then counts as light, which selects the strict target.
   */
  idlePerMs: 256,
} as const;
/** The light appends of one flow may take this multiple of the space that is still free. */
export const LIGHT_FACTOR = 2;

/** The target delay while no light flow is active. It is far below the failure timeouts. */
export const RELAXED_MS = 250;
/**
 * The target delay while a light flow is active. It is the larger of `baseFactor` times the base
 * delay and `fixedFactor` times the fixed delay (`delay_limit.ts`), kept from `minMs` to `maxMs`.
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
