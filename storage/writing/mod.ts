/**
 * The write path. Appends are buffered (`staging.ts`). A commit cycle (`group_commit.ts`) allocates
 * their frames in log extents or in the journal (`cycle.ts`, `journal.ts`), and then writes and
 * syncs them. `checkpoint_manager.ts` bounds the journal, and `eraser.ts` erases deleted data from
 * the files. Uses `common/` and `layout/`.
 *
 * @module
 */

export * from "./checkpoint_manager.ts";
export * from "./checkpoint_mark.ts";
export * from "./checkpoint_writer.ts";
export * from "./cold_storage.ts";
export * from "./commit_recorder.ts";
export * from "./cycle.ts";
export * from "./write_list.ts";
export * from "./eraser.ts";
export * from "./extent_placer.ts";
export * from "./fail_stop.ts";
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
export * from "./tail_cache.ts";
