/**
 * What appends and reads share: calls to a partition's leader with retries (`routes.ts`), the messages between nodes
 * (`messages.ts`), and what this node knows of high watermarks (`watermarks.ts`). Of `partitions/` it uses only `cache/`.
 *
 * @module
 */

export type { Isolation } from "./messages.ts";
export * from "./routes.ts";
export * from "./watermarks.ts";
