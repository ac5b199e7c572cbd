/**
 * Reads topics, alone or in a group. `tail.ts` is the loop, and `consumer.ts` has its requests.
 *
 * @module
 */

export {
  Consumer,
  type Fetched,
  type FetchOptions,
  type PartitionOffsets,
  requireLastStableOffset,
} from "./consumer.ts";
export {
  batches,
  type BatchOptions,
  type ConsumerLoop,
  tail,
  type TailDeps,
  type TailOptions,
} from "./tail.ts";
export { runTransaction, type Transaction, type TransactionOptions } from "./transaction.ts";
