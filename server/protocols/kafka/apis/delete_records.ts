/**
 * DeleteRecords: advances the log start offset of partitions.
 *
 * @module
 */

import { valueOf } from "../../../common/mod.ts";
import { TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { api, type Call, KafkaError, mapPartitions, outcomeOf } from "./api.ts";
import { partitionOf } from "./names.ts";

/** Fields of an error response that differ from their defaults. */
const ON_ERROR = { lowWatermark: -1 };

/** The offset that selects the high watermark. */
const ALL = -1;

/** All versions have the same fields. */
export const DeleteRecords = api({
  key: 21,
  versions: [0, 2],
  flexible: 2,
  request: {
    topics: [{
      name: "string",
      partitions: [{ partitionIndex: "int32", offset: "int64" }],
    }],
    timeoutMs: "int32",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      name: "string",
      partitions: [{ partitionIndex: "int32", lowWatermark: "int64", errorCode: "int16" }],
    }],
  },
}, async ({ topics }, call) => {
  const compacted = new Map<string, Promise<number>>();
  return {
    topics: await mapPartitions(topics, call, async ({ name }, { partitionIndex, offset }) => ({
      partitionIndex,
      ...ON_ERROR,
      ...await outcomeOf(async () => {
        const { broker } = call;
        const partition = partitionOf(name, partitionIndex);

        // As in Kafka, this protects live keys. Walrus's own trim has no such limit.
        if (
          partitionIndex <
          await compacted.getOrInsertComputed(name, () => compactOnlyPartitions(call, name))
        ) {
          throw new KafkaError(
            "POLICY_VIOLATION",
            `topic ${name} has cleanup.policy=compact: write tombstones instead`,
          );
        }
        if (offset < ALL) throw new KafkaError("OFFSET_OUT_OF_RANGE", `invalid offset ${offset}`);
        const end = offset === ALL ? (await broker.listOffsets(partition)).highWatermark : offset;
        return { lowWatermark: await broker.deleteRecords(partition, end) };
      }, "produce"),
    })),
  };
});

/**
 * Returns the topic's partition count if its cleanup policy is `compact` alone, and otherwise 0.
 */
async function compactOnlyPartitions({ broker, may }: Call, name: string): Promise<number> {
  // The broker reports a missing ACL or topic, and those errors take precedence.
  const topic = may("delete", "topic", name) ? await broker.describeTopic(name) : null;
  const policy = topic && valueOf(TOPIC_SETTINGS.cleanupPolicy, topic.settings);
  return policy === "compact" ? topic!.partitions.length : 0;
}
