import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import { SimClock } from "../../../../tests/sim/world/mod.ts";
import { MemoryBudget } from "../../../common/mod.ts";
import { type Command, MetadataState } from "../../../metadata/mod.ts";
import type { Routes } from "../../../controller/mod.ts";
import { CommittedOffsets, INTERNAL_OFFSETS_TOPIC } from "./committed_offsets.ts";
import { NO_TRANSACTIONS } from "../../../replication/mod.ts";

Deno.test("CommittedOffsets.refresh() terminates if a recovery loses records below the high watermark that it read", async () => {
  const state = new MetadataState();
  for (const topic of ["t", INTERNAL_OFFSETS_TOPIC]) {
    const command: Command = {
      kind: "createTopic",
      topic,
      replicationFactor: 1,
      durability: null,
      partitions: [{ leader: 1, replicas: [1] }],
      firstSegment: 1,
      settings: {},
      owner: "",
    };
    state.apply(command, []);
  }
  const replies = [
    { highWatermark: 3 },
    { bytes: new Uint8Array(0), count: 0, transactions: NO_TRANSACTIONS },
    { highWatermark: 0 },
  ];
  const routes = fake<Routes>({
    buffers: {},
    memory: new MemoryBudget(new SimClock()),
    partitionNow: (topic: string) => state.partitions.get(topic),
    mustFindPartition: (topic: string) => Promise.resolve(state.partitions.get(topic)!),
    clock: { nowMs: () => 0 },
    topicIds: { of: () => "" },
    mayMissTombstones: () => false,
    segments: {
      leaderSegment: () => undefined,
      replicas: { committedMessageCount: () => 0, transactionsOf: () => null },
    },
    callLeader: () => {
      assert.ok(replies.length > 0, "it fetches again and again");
      return Promise.resolve(replies.shift());
    },
  });
  const committedOffsets = new CommittedOffsets(routes);
  await committedOffsets.refresh();
  assert.equal(committedOffsets.table.end, 0);
});
