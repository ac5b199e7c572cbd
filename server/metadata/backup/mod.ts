/**
 * The state of the backup and of tiered storage: uploaded segments, manifests and imports.
 *
 * @module
 */

export * from "./backup_history.ts";
export * from "./folded_fields.ts";
export * from "./folds.ts";
export * from "./stored.ts";
