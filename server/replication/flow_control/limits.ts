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

/** The unused share that a flow keeps, in bytes. */
export const CREDIT_BYTES = {
  initial: SMALL_BYTES_MAX,
  /** Or the window's limit, if that is more. It covers a default request of another flow. */
  max: 1024 * 1024,
  /** The growth while no append waits. It only decides who gets the strict target. */
  idlePerMs: 256,
} as const;
/** The light appends of one flow may take this multiple of the space that is still free. */
export const LIGHT_FACTOR = 2;

/** The target delay while no light flow is active. It is far below the failure timeouts. */
export const RELAXED_MS = 250;
/** The target beside a light flow: a multiple of the base or the fixed delay, within bounds. */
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
 * The longest wait. Kafka's clients resend after 30 s. An append that still waited then would
 * follow their later ones, and the backlog would grow.
 */
export const ADMISSION_WAIT_MS_MAX = 20_000;

assert(CREDIT_BYTES.initial < LIMIT_BYTES_MIN, "one new flow can't fill a window");
assert(STRICT.maxMs < RELAXED_MS, "a light flow never raises the target");
assert(RELAXED_MS < OVERDUE.minMs, "an append that meets its target is not overdue");
