/**
 * Rebuilds a store's state from its files (`recovery.ts`), and verifies an entire store
 * (`verify_store.ts`). `store_remains.ts` reads a store that refuses to open. Only `write_back.ts`
 * and `lost_footers.ts` write to disk. Uses `cold/`, `common/`, `layout/` and `writing/`.
 *
 * @module
 */

export * from "./lost_footers.ts";
export * from "./recovery.ts";
export * from "./verify_store.ts";
export * from "./write_back.ts";
