/**
 * The read path. `log_reader.ts` reads records from extents and the journal, and verifies frame
 * checksums. `located_frames.ts` reads extents from another thread. Uses `common/`, `layout/` and
 * the log state in `writing/`.
 *
 * @module
 */

export * from "./located_frames.ts";
export * from "./log_reader.ts";
export * from "./salvage_reader.ts";
