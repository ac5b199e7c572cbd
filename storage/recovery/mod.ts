/**
 * Rebuilds a store's state from its files (`recovery.ts`), and verifies an entire store (`verify_store.ts`).
 * Only `write_back.ts` writes to disk. Uses `cold/`, `common/`, `layout/` and `writing/`.
 *
 * @module
 */

export * from "./recovery.ts";
export * from "./verify_store.ts";
export * from "./write_back.ts";
