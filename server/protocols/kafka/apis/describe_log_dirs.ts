/**
 * DescribeLogDirs: lists this node's replicas and their sizes.
 *
 * @module
 */

import { parsePartitionName } from "../../../metadata/mod.ts";
import { api, NO_ERROR } from "./api.ts";
import { kafkaTopicName } from "./names.ts";

/** The name of the only log directory. The real path is not disclosed. */
const LOG_DIR = "data";

/** Version 3: top-level error code. 4: total and usable bytes, which are reported as unknown. */
export const DescribeLogDirs = api({
  key: 35,
  versions: [1, 4],
  flexible: 2,
  request: {
    topics: { type: [{ topic: "string", partitions: ["int32"] }], nullable: 0 },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: { type: "int16", since: 3 },
    results: [{
      errorCode: "int16",
      logDir: "string",
      topics: [{
        name: "string",
        partitions: [{
          partitionIndex: "int32",
          partitionSize: "int64",
          offsetLag: "int64",
          isFutureKey: "bool",
        }],
      }],
      totalBytes: { type: "int64", since: 4, default: -1 },
      usableBytes: { type: "int64", since: 4, default: -1 },
    }],
  },
}, ({ topics }, { broker }) => {
  const requested = topics &&
    new Map(topics.map(({ partitions, topic }) => [topic, new Set(partitions)]));
  const sizes = Array.from(broker.storedBytes(), ([partition, partitionSize]) => {
    const { index: partitionIndex, topic } = parsePartitionName(partition);
    return {
      name: kafkaTopicName(topic),
      partitionIndex,
      partitionSize,
      offsetLag: 0,
      isFutureKey: false,
    };
  }).filter(({ name, partitionIndex }) =>
    requested === null || requested.get(name)?.has(partitionIndex)
  );
  const byTopic = Map.groupBy(sizes, ({ name }) => name);
  const { errorCode } = NO_ERROR;
  const found = Array.from(byTopic, ([name, partitions]) => ({ name, partitions }));
  return { errorCode, results: [{ errorCode, logDir: LOG_DIR, topics: found }] };
});
