/**
 * Helpers for tests of Kafka sessions.
 *
 * @module
 */

export * from "./test_client.ts";
