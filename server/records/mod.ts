/**
 * Messages and the batches that hold them. This is the only part that looks inside a record batch; everywhere else it
 * is bytes that are stored and served as they came.
 *
 * - `message.ts` is what a message is, in all protocols.
 * - `record_batch.ts` has the header of a batch: read, checked, and given its offset.
 * - `records.ts` reads the messages in it, which `codecs.ts` unpacks. `batch_writer.ts` makes a batch of messages.
 * - `message_reader.ts` reads messages from stored records of all kinds, for HTTP, queues and tools.
 * - `packed_values.ts` packs their values for `GET`.
 * - `batch_validation.ts` refuses what no reader could read, `decompressed_size.ts` tells how much a batch unpacks to.
 * - `decompression_budget.ts` shares that work between all that the node does.
 * - `filtered_batch.ts` makes a batch of the messages that compaction keeps, or that a worker takes.
 * - `kafka_records.ts` makes batches of them for Kafka's consumers, `committed_batches.ts` for HTTP. `marker.ts` is the batch that ends a transaction.
 *
 * Whatever bytes arrive, the result is messages or a typed error.
 *
 * Uses `world/`, the record format of `storage/`, `client/wire/`, and `common/`.
 *
 * @module
 */

export * from "./batch_validation.ts";
export * from "./batch_writer.ts";
export * from "./committed_batches.ts";
export * from "./kafka_records.ts";
export * from "./marker.ts";
export * from "./message.ts";
export * from "./message_reader.ts";
export * from "./packed_values.ts";
export * from "./record_batch.ts";
export * from "./records.ts";
export * from "./filtered_batch.ts";
export * from "./decompressed_size.ts";
export * from "./decompression_budget.ts";
export * from "./value_batches.ts";
