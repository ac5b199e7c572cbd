/**
 * Reads records from extents and from the journal, and checks the checksum of each frame (`log_reader.ts`).
 * `located_frames.ts` does so in another thread. Uses `common/`, `layout/` and the state of logs in `writing/`.
 *
 * @module
 */

export * from "./located_frames.ts";
export * from "./log_reader.ts";
export * from "./salvage_reader.ts";
