/**
 * What appends and reads share: calls to a partition's leader with retries (`routes.ts`), and the messages between nodes
 * (`messages.ts`). The other folders of `partitions/` use this one, and it uses none of `append/`, `read/` and `wait/`.
 *
 * @module
 */

export * from "./committed_reads.ts";
export type { Isolation } from "./messages.ts";
export * from "./read_memory.ts";
export * from "./routes.ts";
