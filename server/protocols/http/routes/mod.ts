/**
 * The HTTP routes, one file for each resource. A file has the schemas and the handlers, which
 * translate requests to broker calls and results to JSON. `app.ts` assembles them. Uses
 * `../common/`.
 *
 * @module
 */

export { BATCH_ROUTES } from "./batches.ts";
export { consoleRoutes } from "./console.ts";
export { DAMAGE_ROUTES } from "./damage.ts";
export { GROUP_ROUTES } from "./groups.ts";
export { healthRoutes } from "./health.ts";
export { IMPORT_ROUTES } from "./imports.ts";
export { KEY_ROUTES } from "./keys.ts";
export { MESSAGE_ROUTES } from "./messages.ts";
export { metricRoutes } from "./metrics.ts";
export { MIRROR_ROUTES } from "./mirrors.ts";
export { NODE_ROUTES } from "./nodes.ts";
export { COMMIT_OFFSETS_ROUTE, LIST_OFFSETS_ROUTE } from "./offsets.ts";
export { POLL_ROUTE } from "./poll.ts";
export { JOB_DECISION_ROUTES } from "./job_decisions.ts";
export { JOB_LISTING_ROUTE } from "./job_listing.ts";
export { QUEUE_OPERATION_ROUTES } from "./queue_operations.ts";
export { QUEUE_ROUTES } from "./queues.ts";
export { REGISTRY_ROUTES } from "./registry.ts";
export { REPLICATION_ROUTES } from "./replication.ts";
export { RESTORE_POINTS_ROUTE } from "./restore_points.ts";
export { SESSION_ROUTES, sessionBodyLimit } from "./session_routes.ts";
export { signOnRoutes } from "./sign_on_routes.ts";
export { TOPIC_ROUTES } from "./topics.ts";
export { TRANSACTION_ROUTES } from "./transactions.ts";
export { TRIM_ROUTE } from "./trim.ts";
export { USER_ROUTES } from "./users.ts";
export { HEARTBEAT_ROUTE } from "./members.ts";
export { CLIENTS_ROUTE } from "./clients.ts";
