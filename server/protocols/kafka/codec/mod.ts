/**
 * The Kafka protocol codec, which converts between bytes and typed values. It contains no policy,
 * and it passes record batches through without parsing them.
 *
 * - `schema.ts` defines the schemas, which list a message's fields and versions. TypeScript types
 *   are derived from them.
 * - `encoder.ts` and `decoder.ts` generate the code for any schema, using the primitive types in
 *   `wire/kafka_types.ts`.
 *
 * Decoding uses bounded memory and throws only typed errors, even on malformed input.
 *
 * Uses `world/`, `wire/` and `common/`.
 *
 * @module
 */

export * from "./decoder.ts";
export * from "./encoder.ts";
export * from "../../../../wire/kafka_error_codes.ts";
export { ELEMENTS_PER_STEP } from "./generated_code.ts";
export * from "./layout.ts";
export * from "./schema.ts";
export * from "../../../../wire/kafka_types.ts";
