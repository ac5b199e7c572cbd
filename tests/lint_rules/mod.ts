/**
 * The project's lint rules: which APIs deterministic code may use, which component may import
 * which, and how files are organized. `lint_rules_test.ts` runs them on the repository, and on
 * fixtures that violate them.
 *
 * @module
 */

export * from "./check.ts";
export * from "./source_tree.ts";
export * from "./stale_field_reads.ts";
