/**
 * Helpers for tests of replicas.
 *
 * @module
 */

export * from "./follower.ts";
export * from "./writer.ts";
