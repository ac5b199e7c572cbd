/**
 * OffsetFetch: returns committed offsets, as they were committed.
 *
 * @module
 */

import { OffsetPendingError } from "../../../common/mod.ts";
import type { CommittedGroupOffset } from "../../../features/groups/offsets/mod.ts";
import type { MemberOfGeneration } from "../../../features/groups/mod.ts";
import { parsePartitionName } from "../../../metadata/mod.ts";
import { api, askDistinct, type Call, codeOf, ERROR_CODES, optional } from "./api.ts";
import { offsetName } from "./offset_commit.ts";

type RequestedTopics = readonly {
  readonly name: string;
  readonly partitionIndexes: readonly number[];
}[];

const ASKED = [{ name: "string", partitionIndexes: ["int32"] }] as const;
const FOUND = [{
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
 * Version 2: all topics, and an error for all. 3: throttle time. 5: leader epochs. 7: only what no transaction can change.
 * 8: several groups. 9: members of KIP-848 say who they are.
 */
export const offsetFetch = api({
  key: 9,
  versions: [1, 9],
  flexible: 6,
  isNeverDelayed: true,
  isLookup: true,
  request: {
    groupId: { type: "string", until: 7, default: "" },
    topics: { type: ASKED, until: 7, nullable: 2, default: [] },
    groups: optional([{
      groupId: "string",
      memberId: { type: "string", since: 9, nullable: 9, default: null },
      memberEpoch: { type: "int32", since: 9, default: -1 },
      topics: { type: ASKED, nullable: 8 },
    }], { since: 8 }),
    requireStable: { type: "bool", since: 7, default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 3, default: 0 },
    topics: { type: FOUND, until: 7, default: [] },
    errorCode: { type: "int16", since: 2, until: 7, default: 0 },
    groups: optional([{
      groupId: "string",
      topics: FOUND,
      errorCode: { type: "int16", default: 0 },
    }], { since: 8 }),
  },
}, async ({ groupId, groups, requireStable, topics }, call) => {
  if (call.version < 8) return await fetchGroup({ groupId, topics, requireStable }, call);
  return {
    groups: await askDistinct(
      groups,
      call.budgets.turns,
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

/** `topics` null: all. */
async function fetchGroup(
  { groupId, requireStable, topics: named }: {
    groupId: string;
    topics: RequestedTopics | null;
    requireStable: boolean;
  },
  { broker, version }: Call,
  member: MemberOfGeneration | null = null,
) {
  const topics = named && eachPartitionOnce(named);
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
        { partitionIndex, ...positionFields(resultOf(offsetName(name, partitionIndex))) }
      )),
    }));
  try {
    if (member !== null) await broker.groups.mustBeMember(groupId, member);
    // ⛔ First. A transaction that isn't open any more then has committed its offsets before they are read.
    const pending = new Set(requireStable ? await broker.transactionCalls.pendingOf(groupId) : []);
    const found = await broker.groups.positionsOf(groupId, names ?? null);
    const resultOf = (name: string) =>
      pending.has(name) ? new OffsetPendingError(groupId, name) : found.get(name);
    const asked = topics ?? topicsOf(found.keys());
    return { errorCode: ERROR_CODES.NONE, topics: fields(asked, resultOf) };
  } catch (error) {
    return {
      errorCode: codeOf(error, "positions"),
      // Version 1 has no other place for it.
      topics: version > 1 ? [] : fields(topics ?? [], () => error as Error),
    };
  }
}

function positionFields(found: CommittedGroupOffset | Error | undefined) {
  const isError = found instanceof Error;
  const { note = null, offset = -1 } = isError ? {} : found ?? {};
  return {
    committedOffset: offset,
    committedLeaderEpoch: note?.leaderEpoch ?? -1,
    metadata: note?.metadata ?? "",
    errorCode: isError ? codeOf(found, "positions") : ERROR_CODES.NONE,
  };
}

/** ⛔ The answer about a partition may be a thousand times longer than the question. */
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
