/**
 * Type-only exports of the HTTP API, for the console, the CLI and tests. Importing them loads no code.
 *
 * @module
 */

export type * from "./damage.ts";
export type * from "./groups.ts";
export type * from "./imports.ts";
export type * from "./keys.ts";
export type * from "./message_json.ts";
export type * from "./messages.ts";
export type * from "./metrics.ts";
export type * from "./mirrors.ts";
export type * from "./nodes.ts";
export type * from "./offsets.ts";
export type * from "./problems.ts";
export type * from "./queue_operations.ts";
export type * from "./queues.ts";
export type * from "./replication.ts";
export type { Trend } from "./schemas.ts";
export type * from "./restore_points.ts";
export type * from "./session_routes.ts";
export type * from "./settings.ts";
export type * from "./topics.ts";
export type * from "./transactions.ts";
export type * from "./trim.ts";
export type * from "./users.ts";
export type { SchemaText } from "./registry.ts";
