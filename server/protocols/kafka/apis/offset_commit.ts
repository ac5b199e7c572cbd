/**
 * OffsetCommit: a consumer keeps its places in several partitions.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";
import type { OffsetToCommit } from "../../../features/groups/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { api, codeOf } from "./api.ts";
import { isKafkaTopicName } from "./names.ts";

/**
 * Offsets that are committed together. ⛔ One request can have 100,000: together they would keep the node busy for
 * seconds, and could be too long for an append.
 */
const COMMIT_BATCH_SIZE = 1000;

/** No partition has this name. */
const NOWHERE = "";

/** Version 3: throttle time. 5: no retention time. 6: the message's leader epoch. 7: static members. 9: members of KIP-848. */
export const offsetCommit = api({
  key: 8,
  versions: [2, 9],
  flexible: 8,
  isNeverDelayed: true,
  request: {
    groupId: "string",
    generationIdOrMemberEpoch: { type: "int32", default: -1 },
    memberId: "string",
    groupInstanceId: { type: "string", since: 7, nullable: 7, default: null },
    retentionTimeMs: { type: "int64", until: 4, default: -1 },
    topics: [{
      name: "string",
      partitions: [{
        partitionIndex: "int32",
        committedOffset: "int64",
        committedLeaderEpoch: { type: "int32", since: 6, default: -1 },
        committedMetadata: { type: "string", nullable: 0 },
      }],
    }],
  },
  response: {
    throttleTimeMs: { type: "int32", since: 3, default: 0 },
    topics: [{
      name: "string",
      partitions: [{ partitionIndex: "int32", errorCode: "int16" }],
    }],
  },
}, async (request, { broker, budgets: { turns } }) => {
  const { generationIdOrMemberEpoch: generation, groupId, memberId, topics } = request;
  const member = { generation, memberId, instanceId: request.groupInstanceId };
  const commit = (some: OffsetToCommit[]) => broker.groups.commit(groupId, member, some);
  return { topics: withCodes(topics, await commitAll(offsetsOf(topics), turns, commit)) };
});

/** The offsets of a request, in their order. */
export function offsetsOf(
  topics: readonly {
    readonly name: string;
    readonly partitions: readonly {
      readonly partitionIndex: number;
      readonly committedOffset: number;
      readonly committedLeaderEpoch: number;
      readonly committedMetadata: string | null;
    }[];
  }[],
): OffsetToCommit[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map((partition) => ({
      partition: offsetName(name, partition.partitionIndex),
      offset: partition.committedOffset,
      leaderEpoch: partition.committedLeaderEpoch,
      metadata: partition.committedMetadata ?? "",
    }))
  );
}

/** Calls `commit` for some offsets at a time. Returns an error or `null` for each. */
export async function commitAll(
  offsets: readonly OffsetToCommit[],
  turns: Scheduler,
  commit: (some: OffsetToCommit[]) => Promise<readonly unknown[]>,
): Promise<unknown[]> {
  const errors: unknown[] = [];
  try {
    while (errors.length < offsets.length) {
      const some = offsets.slice(errors.length, errors.length + COMMIT_BATCH_SIZE);
      if (errors.length > 0) {
        some[0] = { ...some[0]!, isContinuation: true };
        await turns.next("request");
      }
      errors.push(...await commit(some));
    }
  } catch (error) {
    // ⛔ The others aren't tried. Each attempt may take seconds: by then the client has given up, and committed later
    // offsets on another connection. These would count instead.
    while (errors.length < offsets.length) errors.push(error);
  }
  return errors;
}

/** The partition's name inside the server. The cluster's own topics are unknown to clients, like those that don't exist. */
export function offsetName(topic: string, index: number): string {
  return isKafkaTopicName(topic) && index >= 0 ? partitionName(topic, index) : NOWHERE;
}

/** Puts the results for all partitions, in their order, behind the topics' names. */
export function withCodes(
  topics: readonly {
    readonly name: string;
    readonly partitions: readonly { readonly partitionIndex: number }[];
  }[],
  errors: readonly unknown[],
  code = (error: unknown): number => codeOf(error, "group"),
): { name: string; partitions: { partitionIndex: number; errorCode: number }[] }[] {
  let next = 0;
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => (
      { partitionIndex, errorCode: code(errors[next++]) }
    )),
  }));
}
