/**
 * The console's API client: requests, polling, pagination and time series. It uses only the `/v1`
 * routes, whose types are defined in server/protocols/http/api.ts.
 *
 * @module
 */

export * from "./history.ts";
export * from "./paged_list.ts";
export * from "./polling.ts";
export * from "./request.ts";
export type * from "../../server/protocols/http/api.ts";
export * from "./rights.ts";
