/**
 * Helpers that the tests of all components share.
 *
 * @module
 */

export * from "./connected_ends.ts";
export * from "./faulty_volume.ts";
export * from "./skippable.ts";
export * from "./test_effort.ts";
export * from "./temporary_folder.ts";
export * from "./s3_server.ts";
