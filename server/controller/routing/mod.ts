/**
 * Infrastructure shared by appends and reads: leader calls with retries (`routes.ts`), RPC messages
 * (`messages.ts`) and the local view of high watermarks (`watermarks.ts`). Within `controller/`, it
 * depends only on `cache/`.
 *
 * @module
 */

export type { Isolation } from "./messages.ts";
export * from "./routes.ts";
export * from "./watermarks.ts";
