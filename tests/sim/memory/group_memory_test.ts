import assert from "node:assert/strict";
import { metricValue } from "../../helpers/metric_value.ts";
import { errorNameOf } from "../clients/fetched.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { SmallNode } from "./small_node.ts";

const MIB = 1024 * 1024;
const FULL = "GROUP_MAX_SIZE_REACHED";
const TOPICS = Array.from({ length: 1000 }, (_, i) => `${i}`.padStart(40, "t"));

async function connect(small: SmallNode): Promise<SimKafkaClient> {
  const kafka = await small.clock.settle(SimKafkaClient.connect(small, "client", "n1"));
  await small.clock.settle(kafka.ask("FindCoordinator", 2, { key: "job" }));
  return kafka;
}

/**
 * Joins and syncs the group `job`, with two protocols as librdkafka does. Returns each member's
 * outcome.
 */
async function rebalance(
  small: SmallNode,
  { members, topics }: { members: number; topics: number },
): Promise<string[]> {
  const metadata = new Uint8Array(42 * topics);
  const join = {
    groupId: "job",
    protocolType: "consumer",
    protocols: ["range", "roundrobin"].map((name) => ({ name, metadata })),
    sessionTimeoutMs: 45_000,
    rebalanceTimeoutMs: 300_000,
  };
  const clients: SimKafkaClient[] = [];
  while (clients.length < members) clients.push(await connect(small));
  return await small.clock.settle(Promise.all(
    clients.map(async (client) => {
      using kafka = client;
      const { memberId } = await kafka.ask("JoinGroup", 5, { ...join, memberId: "" });
      const joined = await kafka.ask("JoinGroup", 5, { ...join, memberId });
      if (joined.errorCode !== 0) return errorNameOf(joined.errorCode);
      const assignments = joined.members.map(({ memberId }) => ({
        memberId,
        assignment: new Uint8Array(2000),
      }));
      const sync = { groupId: "job", generationId: joined.generationId, memberId, assignments };
      return errorNameOf((await kafka.ask("SyncGroup", 3, sync)).errorCode);
    }).map((outcome) => outcome.catch(() => "no response")),
  ));
}

Deno.test("An idle group keeps its offsets and continues after new groups have filled the share", async () => {
  const small = await SmallNode.start(40);
  const { clock, node: { broker } } = small;
  using kafka = await connect(small);
  const commit = async (groupId: string, length: number) => {
    const offset = { committedOffset: 7, committedMetadata: "x".repeat(4000) };
    const partitions = Array.from(
      { length },
      (_, partitionIndex) => ({ partitionIndex, ...offset }),
    );
    const request = { groupId, memberId: "", topics: [{ name: "busy", partitions }] };
    const { topics } = await clock.settle(kafka.ask("OffsetCommit", 8, request));
    return errorNameOf(topics[0]!.partitions[0]!.errorCode);
  };
  const metric = (name: string, labels = {}) => clock.settle(metricValue(broker, name, labels));
  assert.equal(await commit("job", 1), "NONE");
  // Groups of this size are charged in full.
  let count = 0;
  while (count < 200 && await commit(`notebook-${count}`, 31) === "NONE") count++;
  assert.equal(await commit("new", 32), FULL);
  assert.equal(await metric("walrus_group_limit_rejections_total"), 2);
  const limit = { limit: "group_bytes" };
  assert.ok(
    await metric("walrus_limit_usage_ratio", limit) > 0.96,
  );

  assert.equal(await clock.settle(kafka.committed("job", "busy")), 7);
  assert.equal(await commit("job", 40), "NONE", "it may add partitions");
  assert.deepEqual(await rebalance(small, { members: 10, topics: 1000 }), Array(10).fill("NONE"));
  await clock.runFor(50_000);
  for (const group of ["job", "notebook-0"]) await clock.settle(broker.deleteGroup(group));
  assert.equal(await commit("new", 31), "NONE");
  await small.finish();
});

for (const [members, topics] of [[24, 400], [200, 1000]] as const) {
  Deno.test(`${members} members of ${topics} topics finish a rebalance with 512 MiB`, async () => {
    const small = await SmallNode.start(1, 512 * MIB);
    assert.deepEqual(await rebalance(small, { members, topics }), Array(members).fill("NONE"));
    await small.finish();
  });
}

Deno.test("A group rejects the members that don't fit into memory, and rebalances without them", async () => {
  const small = await SmallNode.start(1);
  const outcomes = await rebalance(small, { members: 110, topics: 1000 });
  assert.deepEqual(new Set(outcomes), new Set(["NONE", FULL]));
  await small.finish();
});

Deno.test("Consumer protocol groups and share groups name the limit that rejects a member", async () => {
  const small = await SmallNode.start(1, 512 * MIB);
  using kafka = await connect(small);
  for (const api of ["ConsumerGroupHeartbeat", "ShareGroupHeartbeat"] as const) {
    const join = {
      groupId: api,
      memberEpoch: 0,
      subscribedTopicNames: TOPICS,
      rebalanceTimeoutMs: 1000,
      topicPartitions: [],
    };
    let message: string | null = null;
    for (let i = 0; i < 400 && message === null; i++) {
      message =
        (await small.clock.settle(kafka.ask(api, 1, { ...join, memberId: `${i}` }))).errorMessage;
    }
    assert.match(`${message}`, /the subscriptions of group \w+ exceed \d+/);
  }
  await small.finish();
});
