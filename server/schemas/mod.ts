/**
 * Converts between JSON and messages whose schema is in a registry with Confluent's API. It is
 * loaded at its first use.
 *
 * - `wire_format.ts` finds a message's schema id.
 * - `registry_client.ts` fetches and caches schemas.
 * - `schema_codec.ts` sends them with the payloads to the sandbox.
 * - `formats/` parses and converts. ⛔ It runs only in the sandbox, because its libraries generate
 *   code from schemas.
 *
 * Uses `common` and `world`.
 *
 * @module
 */

export type { CodecRequest } from "./formats/types.ts";
export type { RegistryAccess } from "./registry_client.ts";
export * from "./schema_codec.ts";
