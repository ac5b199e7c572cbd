/**
 * Helpers for tests with users.
 *
 * @module
 */

export * from "./memory_users.ts";
