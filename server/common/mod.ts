/**
 * Infrastructure that all server components share: configuration, settings, timeouts, the memory
 * budget, background jobs, error codes and passwords. Within `server/`, it depends only on
 * `metrics/`.
 *
 * @module
 */

export * from "./background_jobs.ts";
export * from "./bounded_map.ts";
export * from "./call_errors.ts";
export * from "./concurrency.ts";
export * from "./client_work.ts";
export * from "./config.ts";
export * from "./counts.ts";
export * from "./errors.ts";
export * from "./expected.ts";
export * from "./failure_timeouts.ts";
export * from "./buffer_pool.ts";
export * from "./memory_budget.ts";
export * from "./memory_pool.ts";
export * from "./linear_search.ts";
export * from "./message_count.ts";
export * from "./node_rank.ts";
export * from "./passwords.ts";
export * from "./rate_limit.ts";
export type * from "./report_types.ts";
export * from "./guarded_clock.ts";
export * from "./request_bugs.ts";
export * from "./acls.ts";
export * from "./sasl_text.ts";
export * from "./setting.ts";
export * from "./setting_parser.ts";
export * from "../../wire/scram_keys.ts";
export * from "./time_limit.ts";
export * from "./transactions.ts";
export * from "./varint.ts";
export * from "./login_throttle.ts";
export * from "./external_identity.ts";
export * from "./problem.ts";
export * from "./sampled_series.ts";
export * from "./shared_reports.ts";
