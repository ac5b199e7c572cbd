import assert from "node:assert/strict";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import type { SentRequest } from "../../../server/protocols/kafka/client/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import type { ApiName } from "../../../server/protocols/kafka/frames.ts";
import { startedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const { INVALID_CONFIG, INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR } = ERROR_CODES;
const [TOPIC, NODE] = [2, 4];
const OFFSETS = "__consumer_offsets";
const WAIT = { maxMs: 120_000 };

/** Starts a cluster with four messages per segment, and a default replication factor of 1. */
async function setUp(nodes: number) {
  const cluster = await startedCluster("reassignment", {
    nodes,
    shape: { monitorCheckMs: 500, balanceAfterMs: 2000, replicationFactor: 1 },
  });
  const { clock } = cluster;
  const kafka = async <N extends ApiName>(api: N, version: number, body: SentRequest<N>) => {
    const client = await clock.settle(SimKafkaClient.connect(cluster, "client", "n2"));
    return await clock.settle(client.ask(api, version, body)).finally(() => client.close());
  };
  /** Reassigns partitions. Returns the error code of the first partition. */
  const alter = async (all: (number[] | null)[], { name = "t", ...fields } = {}) => {
    const partitions = all.map((replicas, partitionIndex) => ({ partitionIndex, replicas }));
    const request = { topics: [{ name, partitions }], ...fields };
    const { responses } = await kafka("AlterPartitionReassignments", 1, request);
    return responses[0]!.partitions[0]!.errorCode;
  };
  const list = async () =>
    (await kafka("ListPartitionReassignments", 0, { topics: null })).topics
      .flatMap(({ partitions }) => partitions);
  const untilDone = async () => {
    for (let polls = 0; (await list()).length > 0; polls++) {
      assert.ok(polls < 100, "the reassignment ends");
      await clock.runFor(200);
    }
  };
  const described = async () =>
    (await kafka("Metadata", 9, { topics: [{ name: "t" }] })).topics[0]!.partitions;
  const state = () => cluster.machines[1]!.node!.inspect().metadata;
  const sizes = (name = "t") =>
    new Set(state().partitions.get(name)!.segments.map(({ replicas }) => replicas.length));
  return { ...cluster, alter, described, kafka, list, sizes, state, untilDone };
}

Deno.test("Raising the replication factor protects old and new messages, and lowering it frees replicas", async () => {
  const { administer, alter, clock, connect, described, finish, kafka, list, machines, ...rest } =
    await setUp(4);
  const { sizes, untilDone } = rest;
  const ask = await connect("n2");
  const assignments = [{ partitionIndex: 0, brokerIds: [4] }];
  await kafka("CreateTopics", 7, {
    topics: [{ name: "t", numPartitions: -1, replicationFactor: -1, assignments }],
  });
  for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t m${i}`), "OK");
  // While the only replica is down, nothing can be copied.
  machines[3]!.kill();
  assert.equal(await alter([[3, 4, 1]]), 0);
  await clock.runFor(3000);
  assert.deepEqual((await list()).map(({ addingReplicas }) => addingReplicas), [[3, 1]]);
  machines[3]!.start();
  await clock.runFor(1000);
  for (let i = 10; i < 15; i++) assert.equal(await ask(`PUT t m${i}`), "OK");
  await untilDone();
  assert.deepEqual(sizes(), new Set([3]));
  // Tools compare the list with the one that they sent.
  assert.deepEqual((await described())[0]!.replicaNodes, [3, 4, 1]);
  machines[3]!.kill();
  await clock.runFor(5000);
  for (let i = 0; i < 15; i++) assert.equal(await ask("GET t"), `OK m${i}`);

  machines[3]!.start();
  await administer((broker) => broker.reassign("t", { replicationFactor: 2, assignments: null }));
  await clock.runFor(30_000);
  assert.deepEqual(sizes(), new Set([2]));
  assert.deepEqual(await administer((broker) => broker.reassignments(["t", "none"])), [
    { topic: "t", replicationFactor: 2, assignedPartitions: 0, inProgress: [] },
  ]);
  finish();
});

Deno.test("A reassignment moves individual partitions, and rejects unsupported requests", async () => {
  const { administer, alter, ask, clock, described, finish, kafka, sizes, untilDone } = await setUp(
    4,
  );
  await ask("REGISTER t partitions=2 replication.factor=3");
  assert.equal(await alter([[4, 1, 3], [2, 4, 3]]), 0);
  await untilDone();
  assert.equal(await alter([[1, 2, 4]]), 0);
  await untilDone();
  const places = (await described()).map((each) => `${each.leaderId}: ${each.replicaNodes}`);
  assert.deepEqual(places, ["1: 1,2,4", "2: 2,4,3"]);

  for (const wrong of [[[1, 2, 9]], [[1, 1, 2]], [[1, 2]], [[1, 2, 3], [1, 2]], [[], []]]) {
    assert.equal(await alter(wrong), INVALID_REPLICA_ASSIGNMENT, JSON.stringify(wrong));
  }
  assert.equal(await alter([null]), ERROR_CODES.NO_REASSIGNMENT_IN_PROGRESS);
  assert.equal(await alter([[1]], { name: "none" }), ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION);
  const forbidding = { name: "t", allowReplicationFactorChange: false };
  assert.equal(await alter([[1], [2]], forbidding), INVALID_REPLICATION_FACTOR);
  await administer((broker) => broker.changeSettings("t", { "min.insync.replicas": "2" }));
  assert.equal(await alter([[1], [2]]), INVALID_REPLICATION_FACTOR);
  const tooMany = { replicationFactor: 5, assignments: null };
  await assert.rejects(administer((broker) => broker.reassign("t", tooMany)), /allows 1 to 4/);

  // `--throttle` is rejected, but `--verify` can clear throttles.
  for (const [configOperation, expected] of [[0, INVALID_CONFIG], [1, 0]] as const) {
    const resources = ([[TOPIC, "t", "replicas"], [NODE, "1", "rate"]] as const).map((
      [resourceType, resourceName, end],
    ) => ({
      resourceType,
      resourceName,
      configs: [{ name: `leader.replication.throttled.${end}`, configOperation, value: "1" }],
    }));
    const { responses } = await kafka("IncrementalAlterConfigs", 1, { resources });
    assert.deepEqual(responses.map(({ errorCode }) => errorCode), [expected, expected]);
  }

  await administer((broker) => broker.groups.coordinator());
  assert.equal(
    await alter([[1, 2, 3]], { name: INTERNAL_OFFSETS_TOPIC }),
    ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
  );
  assert.equal(await alter([[1, 2, 3, 4]], { name: OFFSETS }), 0);
  await clock.runUntil(() => sizes(INTERNAL_OFFSETS_TOPIC).has(4), WAIT);
  assert.equal(await alter([[1]], { name: OFFSETS }), INVALID_REPLICATION_FACTOR);
  finish();
});

Deno.test("Metadata lists the full replica set while a node is replaced", async () => {
  const { administer, ask, clock, described, finish, list, machines, removeNode, state } =
    await setUp(3);
  await ask("REGISTER t partitions=3 replication.factor=3");
  machines[2]!.kill();
  await clock.runFor(3000);
  await removeNode(3);
  await clock.runUntil(() => !state().nodes.has(3), WAIT);
  const lists = async () =>
    (await described()).map((each) => [each.replicaNodes.length, each.isrNodes.length]);
  assert.deepEqual(await lists(), Array(3).fill([3, 2]));
  assert.deepEqual(await list(), []);
  await administer((broker) => broker.expectNodes(2), "n2");
  assert.deepEqual(await lists(), Array(3).fill([2, 2]));
  finish();
});
