/**
 * OffsetCommit: commits a group's offsets.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";
import type { OffsetToCommit } from "../../../features/groups/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import { api, codeOf } from "./api.ts";
import { isKafkaTopicName } from "./names.ts";

/**
 * Maximum number of offsets per commit call. A request can have 100,000, which in one call would
 * block the node for seconds and could exceed the append size limit.
 */
const COMMIT_BATCH_SIZE = 1000;

/** A name that matches no partition. */
const INVALID_PARTITION = "";

const TOPIC = {
  name: "string",
  partitions: [{
    partitionIndex: "int32",
    committedOffset: "int64",
    committedLeaderEpoch: { type: "int32", since: 6, default: -1 },
    committedMetadata: { type: "string", nullable: 0 },
  }],
} as const;

/**
 * Version 3: throttle time. 5: no retention time. 6: leader epoch. 7: static membership. 9: KIP-848
 * members.
 */
export const OffsetCommit = api({
  key: 8,
  versions: [2, 9],
  flexible: 8,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    generationIdOrMemberEpoch: { type: "int32", default: -1 },
    memberId: "string",
    groupInstanceId: { type: "string", since: 7, nullable: 7, default: null },
    retentionTimeMs: { type: "int64", until: 4, default: -1 },
    topics: [TOPIC],
  },
  response: {
    throttleTimeMs: { type: "int32", since: 3, default: 0 },
    topics: [{
      name: "string",
      partitions: [{ partitionIndex: "int32", errorCode: "int16" }],
    }],
  },
}, async (request, { broker, budgets: { scheduler } }) => {
  const { generationIdOrMemberEpoch: generation, groupId, memberId, topics } = request;
  const member = { generation, memberId, instanceId: request.groupInstanceId };
  const commit = (batch: OffsetToCommit[]) => broker.groups.commit(groupId, member, batch);
  return { topics: withCodes(topics, await commitAll(offsetsOf(topics), scheduler, commit)) };
});

/** Returns the offsets of a request, in request order. */
export function offsetsOf(topics: readonly Decoded<typeof TOPIC>[]): OffsetToCommit[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map((partition) => ({
      partition: offsetName(name, partition.partitionIndex),
      offset: partition.committedOffset,
      leaderEpoch: partition.committedLeaderEpoch,
      metadata: partition.committedMetadata ?? "",
    }))
  );
}

/** Commits the offsets in chunks. Returns an error or `null` for each offset. */
export async function commitAll(
  offsets: readonly OffsetToCommit[],
  scheduler: Scheduler,
  commit: (batch: OffsetToCommit[]) => Promise<readonly unknown[]>,
): Promise<unknown[]> {
  const errors: unknown[] = [];
  try {
    while (errors.length < offsets.length) {
      const batch = offsets.slice(errors.length, errors.length + COMMIT_BATCH_SIZE);
      if (errors.length > 0) {
        batch[0] = { ...batch[0]!, isContinuation: true };
        await scheduler.next("request");
      }
      errors.push(...await commit(batch));
    }
  } catch (error) {
    // Fail the remaining offsets without trying to commit them. Each further attempt could take
    // seconds. Meanwhile the client may time out and commit newer offsets on another connection,
    // which this request would then overwrite.
    while (errors.length < offsets.length) errors.push(error);
  }
  return errors;
}

/** Returns a partition's internal name. Internal topics are treated as unknown topics. */
export function offsetName(topic: string, index: number): string {
  return isKafkaTopicName(topic) && index >= 0 ? partitionName(topic, index) : INVALID_PARTITION;
}

/** Groups per-partition results, which are in request order, by topic. */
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
