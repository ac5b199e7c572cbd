/**
 * A map that spills idle entries to a temporary file. The offset table keeps groups and
 * transactional ids in it. Uses `common`, `storage` and `world`.
 *
 * @module
 */

export { type SpillDeps, SPILLED_BYTES_MAX } from "./spill_file.ts";
export * from "./spill_map.ts";
export * from "./spill_health.ts";
