/**
 * The state of queues: their ids, settings and dead-letter topics. Their jobs are in the log.
 *
 * @module
 */

export * from "./dead_letter_topics.ts";
export * from "./dead_letter_setting_changes.ts";
export * from "./queue_state_bytes.ts";
export * from "./queues.ts";
