/**
 * The idempotent producer. `producer.ts` chooses partitions, `partition_producer.ts` orders the
 * batches of one, and `batch_sender.ts` sends them.
 *
 * @module
 */

export type { BatchSenderDeps } from "./batch_sender.ts";
export { KafkaSender } from "./kafka_sender.ts";
export { Producer } from "./producer.ts";
