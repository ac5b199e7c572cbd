/**
 * From an append to a synced disk. Appends are staged (`staging.ts`). A commit cycle takes all that is
 * staged (`group_commit.ts`), gives each frame a place in its log's extents or in the journal
 * (`cycle.ts`, `journal.ts`), writes and syncs. `eraser.ts` removes deleted data from the files.
 * Uses `common/` and `layout/`.
 *
 * @module
 */

export * from "./checkpoint_manager.ts";
export * from "./checkpoint_mark.ts";
export * from "./checkpoint_writer.ts";
export * from "./cold_storage.ts";
export * from "./cycle.ts";
export * from "./write_list.ts";
export * from "./eraser.ts";
export * from "./extent_placer.ts";
export * from "./frame_allocator.ts";
export * from "./group_commit.ts";
export * from "./journal.ts";
export * from "./journaled_records.ts";
export * from "./log_state.ts";
export * from "./pending_deletions.ts";
export * from "./record_mover.ts";
export * from "./reserve.ts";
export * from "./staging.ts";
export * from "./store_parts.ts";
