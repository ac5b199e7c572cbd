/**
 * Client options for tests.
 *
 * @module
 */

/**
 * Raises the connect timeout from its default of two seconds, because a test host may stall for
 * longer.
 */
export const LONG_TIMEOUT = { connectTimeoutMs: 60_000 } as const;
