/**
 * The protocol of Kafka's clients. `kafka_session.ts` serves a connection. `apis/` has a file for each API: its versions, the
 * fields of its messages, and its handler. `frames.ts` reads requests and writes responses, with `codec/`.
 *
 * Uses the broker, `messages/` for the batches, and the limits that all protocols share.
 *
 * @module
 */

export type { KafkaParts } from "./apis/api.ts";
export { type NodeShareSessions, shareSessionMetrics } from "./apis/share_sessions.ts";
export { openKafka } from "./kafka_session.ts";
