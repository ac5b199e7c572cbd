/**
 * Planted bugs (`planted/bugs.ts`) for changes to a topic's replication factor.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const CLUSTER_TEST = "tests/sim/operations/reassignment_test.ts";

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_REASSIGNMENT_BUGS: Readonly<Record<string, PlantedBug>> = {
  offsetsFactorLowered: tested(
    "the replication factor of the offsets topic is never lowered",
    [CLUSTER_TEST, "rejects unsupported requests"],
    {
      file: "server/broker/reassignments.ts",
      from: "if (isInternal(topic.name)) validateOffsetsTopicChange(topic, target);",
      to: "",
    },
  ),
  replicaListShrinks: tested(
    "Metadata's replica list doesn't shrink while a node is replaced",
    [CLUSTER_TEST, "while a node is replaced"],
    {
      file: "server/broker/topic_description.ts",
      from: "if (replicas.length === count) return replicas;",
      to: "if (replicas.length <= count) return replicas;",
    },
  ),
};
