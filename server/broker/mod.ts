/**
 * What a node does for clients, in any protocol: `broker.ts` is the interface, `cluster_broker.ts` implements it. Uses
 * routing, cursors, metadata and reports; knows no protocol.
 *
 * @module
 */

export * from "./broker.ts";
export * from "./broker_types.ts";
export * from "./cluster_broker.ts";
export { isNameForAll, KAFKA_OFFSETS_TOPIC } from "./topic_admin.ts";
export type { ReassignmentTarget, TopicReplication } from "./reassignments.ts";
export * from "./topic_imports.ts";
export type { PartitionChooser } from "./partition_chooser.ts";
export type { TopicSelection } from "./topic_selection.ts";
export * from "./topic_settings.ts";
export * from "./unavailable_broker.ts";
export * from "./user_admin.ts";
export * from "./node_settings.ts";
