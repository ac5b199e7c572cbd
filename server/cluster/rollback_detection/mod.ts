/**
 * Detects a data directory that was reverted to an earlier state, even one from the same run of the
 * process, which comparing the ids of runs (node epochs) would miss
 * (docs/internals/crash-recovery.md). A node that is writing increments its rollback counter
 * about once per second. It persists the counter, and then sends it to its peers. A directory whose
 * counter is lower than the value recorded by a peer has been rolled back.
 *
 * `rollback_counter_log.ts` persists the counters. `rollback_detector.ts` schedules the writes and
 * exchanges the counters. Uses `storage/` and `server/rpc`.
 *
 * @module
 */

export * from "./rollback_counter_log.ts";
export * from "./rollback_detector.ts";
