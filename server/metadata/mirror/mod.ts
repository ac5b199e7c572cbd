/**
 * The state of mirrors: their definitions, their topics, and the ACLs that they have copied.
 *
 * @module
 */

export * from "./mirror_info.ts";
export * from "./mirror_recopy.ts";
export * from "./mirror_selection.ts";
export * from "./mirrors.ts";
export * from "./mirror_acls.ts";
