/**
 * OffsetDelete: deletes a group's offsets for topics that no member subscribes to.
 *
 * @module
 */

import { api, outcomeOf } from "./api.ts";
import { offsetName, withCodes } from "./offset_commit.ts";

/** Only version 0 exists. */
export const OffsetDelete = api({
  key: 47,
  versions: [0, 0],
  flexible: Infinity,
  request: {
    groupId: "string",
    topics: [{ name: "string", partitions: [{ partitionIndex: "int32" }] }],
  },
  response: {
    errorCode: "int16",
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      name: "string",
      partitions: [{ partitionIndex: "int32", errorCode: "int16" }],
    }],
  },
}, ({ groupId, topics }, { broker }) =>
  outcomeOf(async () => {
    const names = topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex }) => offsetName(name, partitionIndex))
    );
    return { topics: withCodes(topics, await broker.deleteGroupOffsets(groupId, names)) };
  }, "group"));
