/**
 * Interfaces for the process's environment (clock, randomness, network, disk, object store and
 * logger), and basic utilities such as codecs and the scheduler. Each interface has a real and a
 * simulated implementation. Other modules must not bypass them, which `tests/lint_rules_test.ts`
 * checks. This module depends on no other part of Walrus.
 *
 * @module
 */

export * from "./accept.ts";
export * from "./assert.ts";
export * from "./backoff.ts";
export * from "./big_endian.ts";
export * from "./binary_search.ts";
export * from "./bytes.ts";
export * from "./fields.ts";
export * from "./fixed_width.ts";
export * from "./fold_case.ts";
export * from "./clock.ts";
export * from "./event_loop.ts";
export * from "./disk.ts";
export * from "./exact_json.ts";
export * from "./iso_time.ts";
export * from "./json_path.ts";
export * from "./lines.ts";
export * from "./linked_list.ts";
export * from "./log_limiter.ts";
export * from "./logger.ts";
export * from "./network.ts";
export * from "./object_store.ts";
export * from "./sha256.ts";
export * from "./once_per_turn.ts";
export * from "./output_buffer.ts";
export * from "./printable.ts";
export * from "./suggested_command.ts";
export * from "./random.ts";
export * from "./scheduler.ts";
export * from "./scratch.ts";
export * from "./semaphore.ts";
export * from "./shared_timers.ts";
export * from "./short_lived.ts";
export * from "./steps.ts";
export * from "./turn_tasks.ts";
export * from "./until_aborted.ts";
export * from "./until_returned.ts";
export * from "./well_formed.ts";
export * from "./world.ts";
export type * from "./http.ts";
export * from "./utf8.ts";
export { retry } from "./retry.ts";
