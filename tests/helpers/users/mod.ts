/**
 * Helpers for tests with users.
 *
 * @module
 */

export * from "./memory_users.ts";
export * from "./test_issuer.ts";
