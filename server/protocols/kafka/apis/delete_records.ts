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
}, async ({ topics }, call) => ({
  topics: await mapPartitions(topics, call, async ({ name }, { partitionIndex, offset }) => ({
    partitionIndex,
    ...ON_ERROR,
    ...await outcomeOf(async () => {
      const { broker } = call;
      const partition = partitionOf(name, partitionIndex);
      if (offset < ALL) throw new KafkaError("OFFSET_OUT_OF_RANGE", `invalid offset ${offset}`);
      await validatePolicy(call, { name, index: partitionIndex });
      const end = offset === ALL ? (await broker.listOffsets(partition)).highWatermark : offset;
      return { lowWatermark: await broker.deleteRecords(partition, end) };
    }, "produce"),
  })),
}));

/** Protects the live keys of a compact-only topic, as Kafka does. Walrus's own trim has no such limit. */
async function validatePolicy(
  { broker, may }: Call,
  { index, name }: { index: number; name: string },
): Promise<void> {
  // The broker reports a missing ACL or partition, and those errors take precedence.
  const topic = may("delete", "topic", name) ? await broker.describeTopic(name) : null;
  if (topic?.partitions[index] === undefined) return;
  if (valueOf(TOPIC_SETTINGS.cleanupPolicy, topic.settings) !== "compact") return;
  throw new KafkaError(
    "POLICY_VIOLATION",
    `topic ${name} has cleanup.policy=compact: write tombstones instead`,
  );
}
