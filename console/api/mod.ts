/**
 * How the console talks to a node: requests, values that are kept up to date, and what they were before. Uses only `/v1`,
 * whose types the node defines (server/protocols/http/api.ts).
 *
 * @module
 */

export * from "./history.ts";
export * from "./paged_list.ts";
export * from "./polling.ts";
export * from "./request.ts";
export type * from "../../server/protocols/http/api.ts";
