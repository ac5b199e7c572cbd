/**
 * Recognizes an older copy of a data directory, where node epochs can't (spec/DECISIONS.md, 24). A node that writes
 * increments its rollback counter about once a second: it writes the counter to its disk, and then tells it to the
 * other nodes. If a node's directory has a lower counter than another node remembers, the directory is an older copy.
 *
 * `rollback_counter_log.ts` keeps the counters on disk. `rollback_detector.ts` decides when to write, whom to tell,
 * and what to remember. Uses storage and `rpc/`.
 *
 * @module
 */

export * from "./rollback_counter_log.ts";
export * from "./rollback_detector.ts";
