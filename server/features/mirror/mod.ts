/**
 * Mirrors: copies of another cluster's topics, with the same offsets (docs/internals/mirror.md).
 *
 * - `mirror_admin.ts` serves the operator, and `plan.ts` is its dry run. `progress.ts` reports the
 *   lag.
 * - `running_mirror.ts` runs on each node. On the Raft leader, `topic_sync.ts` follows topics and
 *   settings, `group_sync.ts` committed offsets, and `mirrored_acls.ts` ACLs. `promotion.ts` makes
 *   the copies writable.
 * - `copier.ts` has a `partition_copy.ts` for each partition that the node leads, and a
 *   `fetcher.ts` for each broker.
 * - `copied_records.ts` converts the source's batches, and `log_comparison.ts` compares the last
 *   one.
 * - `divergence.ts` watches the source after a promotion.
 *
 * Uses `server/{metadata,records,controller,replication}`. The client of the source is injected
 * (`source.ts`).
 *
 * @module
 */

export { commandOf as mirrorCommandOf } from "./context.ts";
export * from "./feature.ts";
export type * from "./mirror_api.ts";
export { mostSevere, totalLag } from "./progress.ts";
export type * from "./source.ts";
export * from "./call_table.ts";
export * from "./problems.ts";
