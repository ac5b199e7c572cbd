/**
 * Type-only exports of the HTTP API, for the console, the CLI and tests. Importing them loads no
 * code.
 *
 * @module
 */

export type * from "./routes/damage.ts";
export type * from "./routes/groups.ts";
export type * from "./routes/imports.ts";
export type * from "./routes/keys.ts";
export type * from "./common/message_json.ts";
export type * from "./routes/messages.ts";
export type * from "./routes/metrics.ts";
export type * from "./routes/mirrors.ts";
export type * from "./routes/nodes.ts";
export type * from "./routes/offsets.ts";
export type * from "./common/problems.ts";
export type * from "./routes/job_decisions.ts";
export type * from "./routes/job_listing.ts";
export type * from "./routes/queue_operations.ts";
export type * from "./routes/queues.ts";
export type * from "./routes/replication.ts";
export type { Trend } from "./common/schemas.ts";
export type * from "./routes/restore_points.ts";
export type * from "./routes/session_routes.ts";
export type * from "./common/settings.ts";
export type * from "./routes/topics.ts";
export type * from "./routes/transactions.ts";
export type * from "./routes/trim.ts";
export type * from "./routes/users.ts";
export type { SchemaText } from "./routes/registry.ts";
export type * from "./routes/clients.ts";
