/**
 * From the files of a directory to the state of a store (`recovery.ts`), and the check of a whole store
 * (`verify_store.ts`). Only `write_back.ts` writes. Uses `cold/`, `common/`, `layout/` and `writing/`.
 *
 * @module
 */

export * from "./recovery.ts";
export * from "./verify_store.ts";
export * from "./write_back.ts";
