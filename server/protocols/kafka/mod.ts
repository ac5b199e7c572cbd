/**
 * The Kafka protocol. `kafka_session.ts` serves a connection. `apis/` has one file per API, with
 * its versions, schemas and handler. `frames.ts` decodes requests and encodes responses, using
 * `codec/`.
 *
 * Uses `broker/`, `records/` for record batches, and the limits in `protocols/` that all protocols
 * share.
 *
 * @module
 */

export type { KafkaDeps } from "./apis/api.ts";
export { type NodeShareSessions, shareSessionMetrics } from "./apis/share_sessions.ts";
export { openKafka } from "./kafka_session.ts";
