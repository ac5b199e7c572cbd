/**
 * Gives `walrus cli` the parts of a client that work on whole batches.
 *
 * @module
 */

/** The key of those parts in a `WalrusClient`. It is not public. */
export const INTERNALS: unique symbol = Symbol("internals");
