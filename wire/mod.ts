/**
 * The formats that clients and nodes share. Uses `world/`.
 *
 * `batch_header.ts`, `record_writer.ts` and `varint.ts` encode Kafka's record batches.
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
export { murmur2, partitionOfKey } from "./key_partition.ts";
export * from "./poll_response.ts";
export * from "./request.ts";
export * from "./request_writer.ts";
export * from "./response.ts";
export * from "./topic_name.ts";
