/**
 * The protocol-independent operations that a node offers to clients. `broker.ts` joins the call
 * tables of the controller, the features and this folder, and `cluster_broker.ts` creates their
 * owners. The other files administer topics, nodes, users and settings.
 *
 * Uses reports, features, cluster, controller and metadata.
 *
 * @module
 */

export * from "./broker.ts";
export * from "./broker_types.ts";
export * from "./cluster_broker.ts";
export { isValidInAllProtocols, KAFKA_OFFSETS_TOPIC } from "./topic_admin.ts";
export type { ReassignmentTarget, TopicReplication } from "./reassignments.ts";
export * from "./message_appends.ts";
export * from "./tombstone_copies.ts";
export * from "./topic_settings.ts";
export * from "./unavailable_broker.ts";
export * from "./user_admin.ts";
export * from "./node_settings.ts";
export { IsolationDetector } from "./isolation_detector.ts";
export { UsableNodes } from "./usable_nodes.ts";
export type { ImportApi } from "./topic_imports.ts";
export { maybeRaiseOffsetsFactor } from "./reassignments.ts";
