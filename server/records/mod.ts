/**
 * Messages and record batches. Only this module parses the contents of a batch. All others store
 * and serve batches as opaque bytes.
 *
 * - Formats: `record_batch.ts` (batch header), `records.ts` (records), `marker.ts` (transaction
 *   marker) and `codecs.ts` (compression). `message.ts` is the protocol-independent message type.
 * - Writing: `batch_writer.ts` extends the encoder of `wire/`, and `value_batches.ts` is the fast
 *   path for `PUT`. `filtered_batch.ts` builds a batch from the messages that compaction retains or
 *   a worker acquires.
 * - Reading: `message_reader.ts` iterates over messages. `kafka_records.ts` builds responses for
 *   Kafka consumers, `committed_batches.ts` for HTTP, and `packed_values.ts` for `GET`.
 * - Limits: `batch_validation.ts` rejects unreadable batches, `decompressed_size.ts` estimates
 *   decompressed sizes, and `decompression_budget.ts` bounds the CPU time for decompression.
 *
 * Decoders throw only typed errors, even on malformed input.
 *
 * Uses `world/`, the record format of `storage/`, `wire/`, and `server/common/`.
 *
 * @module
 */

export * from "./batch_validation.ts";
export * from "./batch_writer.ts";
export * from "./committed_batches.ts";
export * from "./kafka_records.ts";
export * from "./legacy_messages.ts";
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
