import assert from "node:assert/strict";
import type { StoredOffset } from "../groups/offsets/mod.ts";
import type { MembersReport } from "../groups/mod.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { groupsReport, reportedPartitions } from "./groups_report.ts";

/** Topic `t` with two partitions. The first 5 messages of the second one were trimmed. */
function view({ ends = {} as Record<string, number> } = {}) {
  const nodes = [{ leader: 1, replicas: [1] }, { leader: 1, replicas: [1] }];
  const state = stateAfter([
    creation([1], { partitions: nodes }),
    sealing(1, 5, { partition: "t/1" }),
    { kind: "trimPartition", partition: "t/1", firstSegment: 2, firstOffset: 0 },
  ]);
  return {
    ends: new Map(Object.entries(ends).map(([name, next]) => [name, { next }])),
    partitionNow: (name: string) => state.partitions.get(name),
    maybeYield: () => Promise.resolve(),
  };
}

function position(groupId: string, name: string, offset: number): StoredOffset {
  const { topicEpoch } = view().partitionNow(name) ?? { topicEpoch: 1 };
  return {
    groupId,
    partition: { name, topicEpoch },
    offset,
    commitMetadata: null,
    storedAt: 0,
    writtenMs: 0,
  };
}

const MEMBER = { id: "m", clientId: "app", host: "::1" };

Deno.test("groupsReport() counts retained, unconsumed messages as lag", async () => {
  const positions = [position("g", "t", 4), position("g", "t/1", 2)];
  const report = (ends: Record<string, number>) =>
    groupsReport({ ...view({ ends }), positions, members: [] });
  const [group] = await report({ t: 10, "t/1": 8 });
  // The group committed offset 2 in the second partition, and resumes at 5.
  assert.deepEqual(group!.positions.map(({ lag }) => lag), [6, 3]);
  assert.equal(group!.lag, 9);
  // The leader of the other partition doesn't respond.
  assert.equal((await report({ t: 10 }))[0]!.lag, null);
});

Deno.test("groupsReport() includes assigned partitions without a committed offset", async () => {
  const members: MembersReport[] = [
    {
      group: "g",
      type: "classic",
      state: "stable",
      members: [{ ...MEMBER, partitions: [["t", [0, 1]], ["gone", [0]]] }],
    },
    { group: "idle", type: "classic", state: "empty", members: [] },
  ];
  const positions = [position("g", "t", 4), position("cursor", "t", 1), position("g", "gone", 1)];
  assert.deepEqual(
    [...reportedPartitions({ ...view(), members, positions })],
    ["t", "gone", "t/1"],
  );
  const groups = await groupsReport({ ...view({ ends: { t: 4, "t/1": 8 } }), positions, members });
  assert.deepEqual(groups.map(({ group, type }) => [group, type]), [
    ["cursor", null],
    ["g", "classic"],
    ["idle", "classic"],
  ]);
  const [, own] = groups;
  assert.deepEqual(
    own!.positions.map(({ committedOffset, lag, member }) => [committedOffset, lag, member]),
    [
      [4, 0, "m"],
      [null, 3, "m"],
    ],
  );
  assert.equal(own!.lag, 3);
});

Deno.test("groupsReport() counts partitions with neither a commit nor a member", async () => {
  const input = {
    ...view({ ends: { t: 10, "t/1": 8 } }),
    positions: [position("g", "t", 4)],
    members: [],
  };
  assert.deepEqual([...reportedPartitions(input)], ["t", "t/1"]);
  for (const hasAllPartitions of [false, true]) {
    const [group] = await groupsReport({ ...input, hasAllPartitions });
    assert.deepEqual(group!.topics, [{ topic: "t", lag: 9, lagWithoutCommit: 3 }]);
    assert.deepEqual(group!.positions.map(({ lag }) => lag), hasAllPartitions ? [6, 3] : [6]);
  }
});

Deno.test("groupsReport() yields periodically, for any number of committed offsets", async () => {
  let pauses = 0;
  const maybeYield = () => {
    pauses++;
    return Promise.resolve();
  };
  const positions = Array.from({ length: 2000 }, (_, i) => position(`g${i}`, "t", 1));
  const groups = await groupsReport({
    ...view({ ends: { t: 4 } }),
    positions,
    members: [],
    maybeYield,
  });
  // It computes the lag of each offset, and then sorts the offsets of each group.
  assert.deepEqual([groups.length, pauses], [2000, 4]);
});
