/**
 * OffsetFetch: returns a group's committed offsets.
 *
 * @module
 */

import { UnstableOffsetCommitError } from "../../../common/mod.ts";
import {
  type CommittedGroupOffset,
  EARLIEST_COMMIT,
} from "../../../features/groups/offsets/mod.ts";
import type { MemberOfGeneration } from "../../../features/groups/mod.ts";
import { parsePartitionName } from "../../../metadata/mod.ts";
import { api, type Call, codeOf, ERROR_CODES, mapDistinct, optional } from "./api.ts";
import { offsetName } from "./offset_commit.ts";

type RequestedTopics = readonly {
  readonly name: string;
  readonly partitionIndexes: readonly number[];
}[];

const REQUESTED_TOPICS = [{ name: "string", partitionIndexes: ["int32"] }] as const;
const RESPONSE_TOPICS = [{
  name: "string",
  partitions: [{
    partitionIndex: "int32",
    committedOffset: "int64",
    committedLeaderEpoch: { type: "int32", since: 5, default: -1 },
    metadata: { type: "string", nullable: 0 },
    errorCode: "int16",
  }],
}] as const;

/**
 * Version 2: all topics, and a top-level error code. 3: throttle time. 5: leader epochs. 7:
 * `requireStable`. 8: multiple groups. 9: KIP-848 member id and epoch.
 */
export const OffsetFetch = api({
  key: 9,
  versions: [1, 9],
  flexible: 6,
  isQuotaExempt: true,
  isLookup: true,
  request: {
    groupId: { type: "string", until: 7, default: "" },
    topics: { type: REQUESTED_TOPICS, until: 7, nullable: 2, default: [] },
    groups: optional([{
      groupId: "string",
      memberId: { type: "string", since: 9, nullable: 9, default: null },
      memberEpoch: { type: "int32", since: 9, default: -1 },
      topics: { type: REQUESTED_TOPICS, nullable: 8 },
    }], { since: 8 }),
    requireStable: { type: "bool", since: 7, default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 3, default: 0 },
    topics: { type: RESPONSE_TOPICS, until: 7, default: [] },
    errorCode: { type: "int16", since: 2, until: 7, default: 0 },
    groups: optional([{
      groupId: "string",
      topics: RESPONSE_TOPICS,
      errorCode: { type: "int16", default: 0 },
    }], { since: 8 }),
  },
}, async ({ groupId, groups, requireStable, topics }, call) => {
  if (call.version < 8) return await fetchGroup({ groupId, topics, requireStable }, call);
  return {
    groups: await mapDistinct(
      groups,
      call.budgets.scheduler,
      ({ groupId }) => groupId,
      async (group) => {
        const { groupId, memberEpoch: generation, memberId, topics } = group;
        const isMember = memberId !== null && generation >= 0;
        const member = isMember ? { memberId, generation, instanceId: null } : null;
        return { groupId, ...await fetchGroup({ groupId, topics, requireStable }, call, member) };
      },
    ),
  };
});

/** Fetches the offsets of one group. `topics: null` selects all topics. */
async function fetchGroup(
  { groupId, requireStable, topics: listedTopics }: {
    groupId: string;
    topics: RequestedTopics | null;
    requireStable: boolean;
  },
  { broker }: Call,
  member: MemberOfGeneration | null = null,
) {
  const topics = listedTopics && eachPartitionOnce(listedTopics);
  const names = topics?.flatMap(({ name, partitionIndexes }) =>
    partitionIndexes.map((index) => offsetName(name, index))
  );
  const fields = (
    topics: RequestedTopics,
    resultOf: (name: string) => CommittedGroupOffset | Error | undefined,
  ) =>
    topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => (
        { partitionIndex, ...offsetFields(resultOf(offsetName(name, partitionIndex))) }
      )),
    }));
  try {
    if (member !== null) await broker.groups.mustBeMember(groupId, member);
    // Read pending offsets first. A transaction that is no longer pending has then already
    // committed its offsets.
    const pending = new Set(requireStable ? await broker.transactionAdmin.pendingOf(groupId) : []);
    const found = await broker.groups.fetchOffsets(groupId, names ?? null);
    const resultOf = (name: string) =>
      pending.has(name) ? new UnstableOffsetCommitError(groupId, name) : found.get(name);
    const requested = topics ?? topicsOf(found.keys());
    return { errorCode: ERROR_CODES.NONE, topics: fields(requested, resultOf) };
  } catch (error) {
    return {
      errorCode: codeOf(error, "positions"),
      // ⛔ Repeat the error for each partition. Version 1 has no top-level error code, and aiokafka
      // ignores that code in later versions. The client would conclude that the group has no
      // offsets, and skip to the end of the log.
      topics: fields(topics ?? [], () => error as Error),
    };
  }
}

function offsetFields(found: CommittedGroupOffset | Error | undefined) {
  const isError = found instanceof Error;
  const { commitMetadata = null, offset = -1 } = isError ? {} : found ?? {};
  return {
    committedOffset: commitMetadata?.isEarliest ? EARLIEST_COMMIT : offset,
    committedLeaderEpoch: commitMetadata?.leaderEpoch ?? -1,
    metadata: commitMetadata?.metadata ?? "",
    errorCode: isError ? codeOf(found, "positions") : ERROR_CODES.NONE,
  };
}

/**
 * Deduplicates partitions. A partition's result can be a thousand times larger than its entry in
 * the request.
 */
export function eachPartitionOnce(topics: RequestedTopics): RequestedTopics {
  const byName = Map.groupBy(topics, ({ name }) => name);
  return Array.from(byName, ([name, each]) => {
    const indexes = new Set(each.flatMap(({ partitionIndexes }) => partitionIndexes));
    return { name, partitionIndexes: [...indexes] };
  });
}

function topicsOf(partitions: Iterable<string>): RequestedTopics {
  const byTopic = Map.groupBy(Array.from(partitions, parsePartitionName), ({ topic }) => topic);
  return Array.from(byTopic, ([name, each]) => (
    { name, partitionIndexes: each.map(({ index }) => index) }
  ));
}
