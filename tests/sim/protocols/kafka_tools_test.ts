import assert from "node:assert/strict";
import {
  batchesIn,
  BatchReader,
  checkProducedBatch,
  messagesOf,
} from "../../../server/records/mod.ts";
import {
  decodeSnapshot,
  encodeSnapshot,
  isCompacted,
  retentionOf,
} from "../../../server/metadata/mod.ts";
import type { SentRequest } from "../../../server/protocols/kafka/client/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import type { ApiName } from "../../../server/protocols/kafka/frames.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { startedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { LAG_REFRESH_MS } from "../../../server/features/groups/offsets/lag_probe.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/committed_offsets.ts";

const [TOPIC, NODE, GROUP] = [2, 4, 32];
const [SET, DELETE] = [0, 1];
const { INVALID_CONFIG, INVALID_REPLICA_ASSIGNMENT } = ERROR_CODES;

type Settings = Record<string, string | null>;

/** Starts a cluster with four messages per segment. Each request uses its own connection. */
async function setUp(nodes = 3) {
  const cluster = await startedCluster("tools", {
    nodes,
    shape: { monitorCheckMs: 500, balanceAfterMs: 2000, replicationFactor: 3, keyBytes: 1e6 },
  });
  const { clock } = cluster;
  const ask = async <N extends ApiName>(
    api: N,
    version: number,
    body: SentRequest<N>,
    host = "n1",
  ) => {
    const client = await clock.settle(SimKafkaClient.connect(cluster, "client", host));
    return await clock.settle(client.ask(api, version, body)).finally(() => client.close());
  };
  const configsOf = (settings: Settings) =>
    Object.entries(settings).map(([name, value]) => ({
      name,
      value,
      configOperation: value === null ? DELETE : SET,
    }));
  const create = async (name: string, settings: Settings = {}, fields = {}, host = "n1") => {
    const topic = { name, numPartitions: -1, replicationFactor: -1, configs: configsOf(settings) };
    return (await ask("CreateTopics", 7, { topics: [{ ...topic, ...fields }] }, host)).topics[0]!;
  };
  const alter = async (resourceType: number, resourceName: string, settings: Settings) => {
    const resources = [{ resourceType, resourceName, configs: configsOf(settings) }];
    return (await ask("IncrementalAlterConfigs", 1, { resources })).responses[0]!;
  };
  /** Returns each config value with its config source. */
  const describe = async (resourceType: number, resourceName: string) => {
    const resources = [{ resourceType, resourceName, configurationKeys: null }];
    const { configs } = (await ask("DescribeConfigs", 4, { resources }, "n2")).results[0]!;
    return Object.fromEntries(configs.map((each) => [each.name, [each.value, each.configSource]]));
  };
  /** With several copies, the request takes the code path for multi-partition requests. */
  const produce = async (records: Uint8Array, { copies = 1, host = "n1" } = {}) => {
    const partitionData = Array.from({ length: copies }, () => ({ index: 0, records }));
    const request = { acks: -1, timeoutMs: 5000, topicData: [{ name: "t", partitionData }] };
    const { responses } = await ask("Produce", 9, request, host);
    const { baseOffset, errorCode, logAppendTimeMs } = responses[0]!.partitionResponses.at(-1)!;
    assert.equal(errorCode, 0);
    return { offset: baseOffset, ms: logAppendTimeMs };
  };
  const state = () => cluster.machines[0]!.node!.inspect().metadata;
  return { ...cluster, alter, ask, create, describe, produce, state, text: cluster.ask };
}

Deno.test("ListGroups and ListTransactions fail while there is no coordinator", async () => {
  const cluster = await startedCluster("no coordinator");
  const { administer, ask, clock, connectKafka, finish, machines } = cluster;
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await (await connectKafka()).commit("g", { partition: "t", offset: 0 }), "NONE");
  const coordinator = await administer((broker) => broker.groups.coordinator());
  const [asked, third] = machines.filter(({ nodeId }) => nodeId !== coordinator);
  const client = await clock.settle(SimKafkaClient.connect(cluster, "tool", asked!.host));
  const codes = async () => [
    (await clock.settle(client.ask("ListGroups", 4, {}))).errorCode,
    (await clock.settle(
      client.ask("ListTransactions", 0, { stateFilters: [], producerIdFilters: [] }),
    )).errorCode,
  ];
  assert.deepEqual(await codes(), [ERROR_CODES.NONE, ERROR_CODES.NONE]);
  machines[coordinator - 1]!.kill();
  third!.kill();
  await clock.runFor(100);
  assert.deepEqual(await codes(), Array(2).fill(ERROR_CODES.COORDINATOR_NOT_AVAILABLE));
  finish();
});

Deno.test("With LogAppendTime, the leader's timestamp applies to storage, duplicates, lookups and compaction", async () => {
  const { administer, ask, clock, create, finish, produce } = await setUp();
  await create("t", {
    "message.timestamp.type": "LogAppendTime",
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": "0",
  });
  // Without the setting, this timestamp would be rejected.
  const batchOf = (i: number) =>
    keyedBatch([`k${i}`, "same"].map((key) => ({ key, value: "v", timestampMs: 2 ** 50 })), {
      codec: "lz4",
      producerId: 7n,
      sequence: 2 * i,
    });
  const answers = [];
  for (let i = 0; i < 5; i++) {
    await clock.runFor(100);
    answers.push(await produce(batchOf(i), { host: `n${1 + i % 3}` }));
  }
  const times = answers.map(({ ms }) => ms);
  assert.ok(times.every((ms) => ms > 0 && ms < 2 ** 50) && new Set(times).size === 5, `${times}`);
  // Leadership has moved since. New leaders read the timestamps from the producer table, or from
  // the batches after it.
  for (const [i, response] of answers.entries()) {
    assert.deepEqual(await produce(batchOf(i), { copies: 1 + i % 2 }), response);
  }
  await clock.runFor(3000);
  const stored: number[][] = [];
  const read: number[][] = [];
  for (let offset = 0; offset < 10;) {
    const partitions = [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 1e6 }];
    const { responses } = await ask("Fetch", 11, { topics: [{ topic: "t", partitions }] });
    for (const batch of batchesIn(responses[0]!.partitions[0]!.records!)) {
      const { baseOffset, hasAppendTime, lastOffsetDelta } = checkProducedBatch(
        batch,
        crc32cByTables,
      );
      assert.ok(hasAppendTime);
      const reader = new BatchReader(batch);
      while (reader.next()) stored.push([baseOffset + reader.offsetDelta, reader.timestampMs]);
      offset = baseOffset + lastOffsetDelta + 1;
    }
  }
  const expected = [0, 2, 4, 6, 7, 8, 9].map((offset) => [offset, times[offset >> 1]]);
  assert.deepEqual(stored, expected);
  // The timestamps as text and HTTP clients receive them.
  for (const [offset] of expected) {
    const spec = { offset: offset!, count: 1, maxBytes: 1e6 };
    const { bytes, firstOffset } = await administer((broker) => broker.fetch("t", spec));
    const [message] = messagesOf({ bytes, firstOffset: firstOffset! }, spec);
    read.push([message!.offset, message!.timestampMs]);
  }
  assert.deepEqual(read, expected);
  for (const ms of times) {
    const found = await administer((broker) => broker.offsetForTime("t", ms));
    const [offset, timestampMs] = expected.find(([, each]) => each! >= ms)!;
    assert.deepEqual(found, { offset, timestampMs });
  }
  await administer((broker) => broker.changeSettings("t", { "message.timestamp.type": null }));
  await clock.runFor(100);
  assert.deepEqual(await produce(keyedBatch([{ key: "k", value: "v" }])), { offset: 10, ms: -1 });
  finish();
});

Deno.test("Partitions stay on their explicitly assigned nodes, and return to them", async () => {
  const { ask, clock, create, finish, machines, produce, state } = await setUp(5);
  const assign = (...all: number[][]) => (
    { assignments: all.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })) }
  );
  for (const wrong of [[[9]], [[1, 1]], [[1, 2], [3]], [[]]]) {
    assert.equal((await create("t", {}, assign(...wrong))).errorCode, INVALID_REPLICA_ASSIGNMENT);
  }
  await create("t", {}, assign([4, 2, 5]));
  const add = async (...all: number[][]) => {
    const topics = [{ name: "t", count: 3, ...assign(...all) }];
    return (await ask("CreatePartitions", 3, { topics })).results[0]!.errorCode;
  };
  assert.equal(await add([4, 3, 2]), INVALID_REPLICA_ASSIGNMENT);
  assert.equal(await add([4, 3], [4, 1]), INVALID_REPLICA_ASSIGNMENT);
  assert.equal(await add([4, 3, 2], [4, 1, 3]), 0);
  const places = async () => {
    const { topics } = await ask("Metadata", 9, { topics: [{ name: "t" }] });
    return topics[0]!.partitions.map((each) => `${each.leaderId}: ${each.replicaNodes}`);
  };
  const assigned = ["4: 4,2,5", "4: 4,3,2", "4: 4,1,3"];
  assert.deepEqual(await places(), assigned);
  for (let i = 0; i < 13; i++) await produce(keyedBatch([{ key: "k", value: "v" }]));
  await clock.runFor(10_000); // the balancer would move two partitions off node 4
  assert.deepEqual(await places(), assigned);
  const { segments } = state().partitions.get("t")!;
  assert.deepEqual(segments.map(({ replicas }) => `${replicas}`), Array(4).fill("4,2,5"));
  machines[3]!.kill();
  await clock.runFor(5000);
  assert.deepEqual((await places()).map((text) => text.slice(0, 6)), [
    "2: 2,5",
    "3: 3,2",
    "1: 1,3",
  ]);
  machines[3]!.start();
  await clock.runFor(15_000);
  assert.deepEqual(await places(), assigned);
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state())).partitions.get("t")!.assigned, [
    4,
    2,
    5,
  ]);
  finish();
});

Deno.test("Dynamic broker settings apply without a restart, and per-node values override cluster defaults", async () => {
  const { alter, ask, clock, create, describe, finish, state, text } = await setUp();
  await create("old");
  const ofAll = {
    "num.partitions": "3",
    "default.replication.factor": "1",
    "log.retention.ms": "7000",
    "auto.create.topics.enable": "false",
    "transaction.max.timeout.ms": "5000",
    "group.initial.rebalance.delay.ms": "8000",
  };
  assert.equal((await alter(NODE, "", ofAll)).errorCode, 0);
  await alter(NODE, "2", { "num.partitions": "5" });
  const wrong: Settings[] = [
    { "num.io.threads": "9" },
    { "num.partitions": "0" },
    { "broker.id": "7" },
    { "log.cleanup.policy": "shred" },
  ];
  for (const each of wrong) assert.equal((await alter(NODE, "", each)).errorCode, INVALID_CONFIG);
  assert.match((await alter(NODE, "9", ofAll)).errorMessage!, /unknown node 9/);
  assert.deepEqual(Object.keys(await describe(NODE, "")).sort(), Object.keys(ofAll).sort());
  const own = await describe(NODE, "2");
  assert.deepEqual(
    ["num.partitions", "log.retention.ms", "log.cleanup.policy"].map((name) => own[name]),
    [["5", 2], ["7000", 3], ["delete", 5]],
  );

  const made = [await create("a"), await create("b", { "retention.ms": "-1" }, {}, "n2")];
  assert.deepEqual(made.map((it) => [it.numPartitions, it.replicationFactor]), [[3, 1], [5, 1]]);
  assert.equal(await text("REGISTER c"), "OK");
  const kept = ["a", "b", "c", "old"].map((name) =>
    state().topics.get(name)!.settings["retention.ms"]
  );
  assert.deepEqual(kept, ["7000", "-1", "7000", "7000"]);
  const used = async () => {
    const request = { topics: [{ name: "used" }], allowAutoTopicCreation: true };
    return (await ask("Metadata", 9, request)).topics[0]!.partitions.length;
  };
  assert.equal(await used(), 0);
  await alter(NODE, "", { "auto.create.topics.enable": "true", "num.partitions": "2" });
  assert.equal(await used(), 2);

  const { host } = await ask("FindCoordinator", 2, { key: "g", keyType: 0 });
  assert.equal(state().topics.get("$offsets")!.settings["retention.ms"], undefined);
  const start = { transactionalId: "x", transactionTimeoutMs: 5001 };
  const { errorCode } = await ask("InitProducerId", 2, start, host);
  assert.equal(errorCode, ERROR_CODES.INVALID_TRANSACTION_TIMEOUT);
  const startMs = clock.nowMs();
  await ask("JoinGroup", 3, {
    groupId: "g",
    sessionTimeoutMs: 30_000,
    rebalanceTimeoutMs: 30_000,
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: Uint8Array.of() }],
  }, host);
  assert.equal(Math.round((clock.nowMs() - startMs) / 1000), 8);
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state())).nodeSettings, state().nodeSettings);
  finish();
});

Deno.test("Compaction is throttled by the broker setting", async () => {
  const { alter, clock, create, finish, machines, produce } = await setUp();
  await alter(NODE, "", { "log.cleaner.io.max.bytes.per.second": "1" });
  await create("t", { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" });
  const row = { key: "k", value: "v".repeat(10_000) };
  for (let i = 0; i < 20; i++) await produce(keyedBatch([row, row, row, row]));
  const readBytes = async () => {
    await clock.runFor(3000);
    const all = machines.map(({ node }) =>
      metricValue(node!.broker, "walrus_compaction_read_bytes_total")
    );
    // The leader rotates, so any node may compact.
    return (await clock.settle(Promise.all(all))).reduce((sum, bytes) => sum + bytes);
  };
  assert.ok(await readBytes() < 500_000);
  await alter(NODE, "", { "log.cleaner.io.max.bytes.per.second": null });
  assert.ok(await readBytes() > 1_500_000);
  finish();
});

Deno.test("A consumer group uses its configured heartbeat interval and session timeout", async () => {
  const { administer, alter, ask, clock, describe, finish } = await setUp();
  const settings = {
    "consumer.session.timeout.ms": "6000",
    "consumer.heartbeat.interval.ms": "700",
  };
  assert.equal((await alter(GROUP, "g", settings)).errorCode, 0);
  assert.equal((await alter(GROUP, "g", { "consumer.nothing": "1" })).errorCode, INVALID_CONFIG);
  assert.deepEqual((await describe(GROUP, "g"))["consumer.session.timeout.ms"], ["6000", 8]);
  const { host } = await ask("FindCoordinator", 2, { key: "g", keyType: 0 });
  const intervals = [];
  for (const groupId of ["g", "other"]) {
    const { heartbeatIntervalMs } = await ask("ConsumerGroupHeartbeat", 1, {
      groupId,
      memberId: "m",
      memberEpoch: 0,
      rebalanceTimeoutMs: 1000,
      subscribedTopicNames: ["t"],
      topicPartitions: [],
    }, host);
    intervals.push(heartbeatIntervalMs);
  }
  assert.deepEqual(intervals, [700, 5000]);
  const members = async (name: string) =>
    (await administer((broker) => broker.describeGroup(name)))?.members.length ?? 0;
  await clock.runFor(5000);
  assert.equal(await members("g"), 1);
  await clock.runFor(2000);
  assert.deepEqual([await members("g"), await members("other")], [0, 1]);
  finish();
});

Deno.test("min.insync.replicas defaults to the write quorum, and cannot exceed it", async () => {
  const name = "min.insync.replicas";
  for (const [nodes, majority] of [[1, 1], [3, 2]] as const) {
    const { alter, ask, create, finish } = await setUp(nodes);
    const more = { [name]: `${majority + 1}` };
    assert.equal((await create("t", more)).errorCode, INVALID_CONFIG);
    const { configs } = await create("t", { [name]: "1" });
    assert.equal(configs!.find((each) => each.name === name)!.value, "1");
    assert.equal((await alter(TOPIC, "t", more)).errorCode, INVALID_CONFIG);
    assert.equal((await alter(TOPIC, "t", { [name]: `${majority}` })).errorCode, 0);
    const resources = [{ resourceType: NODE, resourceName: "1", configurationKeys: [name] }];
    const { results } = await ask("DescribeConfigs", 4, { resources });
    assert.equal(results[0]!.configs[0]!.value, `${majority}`);
    finish();
  }
});

Deno.test("Topic settings read back as Kafka returns them", async () => {
  const { alter, create, describe, finish, state } = await setUp();
  await create("t", { "retention.ms": "5000" });
  for (
    const [name, written, read = written] of [
      ["cleanup.policy", "compact,delete"],
      ["cleanup.policy", "delete, compact,delete", "delete,compact"],
      ["min.insync.replicas", "1"],
      ["min.cleanable.dirty.ratio", "1", "1.0"],
      ["min.cleanable.dirty.ratio", "0.00010", "1.0E-4"],
    ] as const
  ) {
    assert.equal((await alter(TOPIC, "t", { [name]: written })).errorCode, 0);
    assert.deepEqual((await describe(TOPIC, "t"))[name], [read, 1]);
  }
  const topic = state().topics.get("t")!;
  assert.deepEqual([isCompacted(topic), retentionOf(topic).ms], [true, 5000]);
  finish();
});

Deno.test("AlterConfigs accepts the description of a topic or a group", async () => {
  const { alter, ask, create, describe, finish } = await setUp();
  await create("t");
  for (const resourceType of [TOPIC, GROUP]) {
    const configs = Object.entries(await describe(resourceType, "t")).map(([name, [value]]) => ({
      name,
      value: `${value}`,
    }));
    const resources = [{ resourceType, resourceName: "t", configs }];
    const { responses } = await ask("AlterConfigs", 2, { resources });
    assert.equal(responses[0]!.errorMessage, null);
  }
  assert.equal((await alter(TOPIC, "t", { fsync: "123ms" })).errorCode, INVALID_CONFIG);
  finish();
});

Deno.test("Unchanged commits are written only while the consumer has lag", async () => {
  const { administer, clock, connectKafka, create, finish, text } = await setUp();
  const kafka = await connectKafka();
  const end = async () =>
    (await administer((broker) => broker.listOffsets(INTERNAL_OFFSETS_TOPIC))).highWatermark;
  const commitThrice = async (partition: string) => {
    for (let i = 0; i < 3; i++) {
      assert.equal(await kafka.commit("g", { partition, offset: 0 }), "NONE");
      await clock.runFor(LAG_REFRESH_MS);
    }
    return await end();
  };
  // The coordinator has no replica of at least one topic.
  for (const node of [1, 2]) {
    const topic = `t${node}`;
    await create(topic, {}, { assignments: [{ partitionIndex: 0, brokerIds: [node] }] });
    const idle = await commitThrice(topic);
    assert.equal(await commitThrice(topic), idle);
    assert.equal(await text(`PUT ${topic} value`), "OK");
    assert.ok(await commitThrice(topic) >= idle + 2);
  }
  finish();
});

Deno.test("ListOffsets waits only once for the earliest offsets while there is no quorum", async () => {
  const { ask, clock, create, finish, network } = await setUp();
  await create("t");
  network.partition(["n1"], ["n2", "n3"]);
  await clock.runFor(5000);
  for (const timestamp of [-2, -4]) {
    const partitions = Array.from({ length: 2000 }, () => ({ partitionIndex: 0, timestamp }));
    const startMs = clock.nowMs();
    const { topics } = await ask("ListOffsets", 8, { topics: [{ name: "t", partitions }] });
    assert.ok(topics[0]!.partitions.every(({ offset }) => offset === 0));
    assert.ok(clock.nowMs() - startMs < 1000, `took ${clock.nowMs() - startMs} ms`);
  }
  finish();
});
