/**
 * The house rules: what a core may use, which part may import which, and how files are organized.
 * `house_rules_test.ts` runs them on the repository, and on invented files that break them.
 *
 * @module
 */

export * from "./check.ts";
export * from "./source_tree.ts";
export * from "./late_replacements.ts";
export * from "./unreported_loops.ts";
