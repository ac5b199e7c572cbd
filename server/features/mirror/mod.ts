/**
 * Mirrors: copies of another cluster's topics, with the same offsets (docs/internals/mirror.md).
 *
 * @module
 */

export type * from "./mirror_api.ts";
export type * from "./source.ts";
