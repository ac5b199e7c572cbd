/**
 * Helpers for tests of client sessions.
 *
 * @module
 */

export * from "./fake_connection.ts";
export * from "./session_options.ts";
export * from "./frozen_clock.ts";
