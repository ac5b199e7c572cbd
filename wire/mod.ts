/**
 * The formats that clients and nodes share. Uses `world/`.
 *
 * `batch_header.ts`, `record_reader.ts`, `record_writer.ts` and `varint.ts` are the codec of
 * Kafka's record batches. `kafka_types.ts` and `kafka_error_codes.ts` are the basis of Kafka's
 * requests. `deliver_after.ts` parses a job's delay, and `scram_keys.ts` derives a user's keys.
 *
 * The other files are the text protocol's codec. It frames, parses and encodes the requests and
 * responses specified in `docs/reference/text-protocol.md`. Both directions use this layout:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | n, the content length in bytes (little-endian) |
 * | n | a request or a response |
 *
 * @module
 */

export { type Command, COMMAND_NAMES, COMMANDS, TOKEN_USER, usageOf } from "./commands.ts";
export * from "./frame_reader.ts";
export * from "./frame_writer.ts";
export { murmur2, partitionOfKey, TOMBSTONE_COPY_HEADER } from "./key_partition.ts";
export * from "./poll_response.ts";
export * from "./request.ts";
export * from "./request_writer.ts";
export * from "./response.ts";
export * from "./topic_name.ts";
