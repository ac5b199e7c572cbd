/**
 * The codec of Kafka's messages: bytes to typed values and back. It decides nothing, and does no work per message where a
 * batch passes through.
 *
 * - `schema.ts` explains the tables that list a message's fields with their versions. The TypeScript types follow from them.
 * - `fields.ts` is the one encoder and decoder for all tables, on top of the basic types in `wire.ts`.
 *
 * Whatever bytes arrive, the result is a message or a typed error, and the memory it takes has a bound.
 *
 * Uses `world/` and `common/`.
 *
 * @module
 */

export * from "./error_codes.ts";
export * from "./fields.ts";
export * from "./schema.ts";
export * from "./wire.ts";
