import assert from "node:assert/strict";
import { type ReassignmentTarget, unavailableBroker } from "../../../broker/mod.ts";
import { type AclBinding, UnavailableError } from "../../../common/mod.ts";
import { UserAcls } from "../../../auth/user_acls.ts";
import type { ReceivedResponse } from "../client/mod.ts";
import { testAccess } from "../../../../tests/helpers/protocols/mod.ts";
import { producedBatch } from "../../../../tests/helpers/records/mod.ts";
import { CREATED_MAX } from "./metadata.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { type ApiName, APIS } from "../frames.ts";
import { TestClient } from "../../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const NO_ID = "00000000-0000-0000-0000-000000000000";
const UNKNOWN_ID = "12345678-1234-1234-1234-123456789abc";
const TOPIC = 2;

function newTopic(name: string, options = {}) {
  return { name, numPartitions: -1, replicationFactor: -1, ...options };
}

function nameOf(code: number): string {
  return Object.entries(ERROR_CODES).find(([, known]) => known === code)![0];
}

Deno.test("Every advertised API responds in each of its versions", async () => {
  const broker = await NODES.start();
  for (const api of Object.keys(APIS) as ApiName[]) {
    const [first, last] = APIS[api].versions;
    for (let version = first; version <= last; version++) {
      const client = new TestClient(broker); // a failed login closes the connection
      const body = api === "Produce" ? { acks: 1 } : {}; // acks=0 has no response
      assert.ok(await client.ask(api, version, body), `${api} ${version}`);
    }
  }
});

Deno.test("Metadata auto-creates topics only if the client allows it", async () => {
  const client = new TestClient(await NODES.start());
  const ask = async (name: string, allowAutoTopicCreation: boolean) => {
    const topics = [{ name, topicId: NO_ID }];
    const response = await client.ask("Metadata", 12, { topics, allowAutoTopicCreation });
    return nameOf(response.topics[0]!.errorCode);
  };
  assert.equal(await ask("a", false), "UNKNOWN_TOPIC_OR_PARTITION");
  assert.equal(await ask("a", true), "NONE");
  assert.equal(await ask("a", false), "NONE");
  assert.equal(await ask("a/1", true), "INVALID_TOPIC_EXCEPTION");
  const { brokers, topics } = await client.ask("Metadata", 12, { topics: null });
  assert.deepEqual(brokers.map(({ host, nodeId }) => [nodeId, host]), [[1, "127.0.0.1"]]);
  const { topicId } = topics[0]!;
  // The Java client sends an empty name, and other clients send null.
  for (const name of [null, ""]) {
    const byId = await client.ask("Metadata", 12, { topics: [{ name, topicId }] });
    assert.equal(byId.topics[0]?.name, "a");
    const unknown = await client.ask("Metadata", 12, { topics: [{ name, topicId: UNKNOWN_ID }] });
    assert.equal(nameOf(unknown.topics[0]!.errorCode), "UNKNOWN_TOPIC_ID");
  }
});

Deno.test("DeleteTopics finds a topic by id only if the name is null, as Kafka does", async () => {
  const client = new TestClient(await NODES.start());
  await client.ask("CreateTopics", 7, { topics: ["a", "b", "c"].map((name) => newTopic(name)) });
  const { topics: described } = await client.ask("Metadata", 12, { topics: null });
  const ids = described.map(({ topicId }) => topicId);
  const { responses } = await client.ask("DeleteTopics", 6, {
    topics: [
      { name: null, topicId: ids[0]! },
      { name: "", topicId: ids[1]! },
      { name: "c", topicId: ids[1]! },
      { name: "c", topicId: NO_ID },
    ],
  });
  const errors = responses.map(({ errorCode, name }) => [name, nameOf(errorCode)]);
  assert.deepEqual(errors, [
    ["a", "NONE"],
    ["", "INVALID_REQUEST"],
    ["c", "INVALID_REQUEST"],
    ["c", "NONE"],
  ]);
});

Deno.test("DeleteTopics resolves a name against current metadata, not the node's stale copy", async () => {
  const broker = await NODES.start();
  const ids: unknown[] = [];
  const client = new TestClient(Object.assign(broker, {
    deleteTopic: (_name: string, expecting?: { expected?: readonly string[] | undefined }) => {
      ids.push(expecting?.expected);
      return Promise.resolve();
    },
  }));
  const { topicId } = await broker.createTopic("a", { partitions: 1, settings: {} });
  await client.ask("DeleteTopics", 5, { topicNames: ["a"] });
  await client.ask("DeleteTopics", 6, { topics: [{ name: null, topicId }] });
  assert.deepEqual(ids, [undefined, [topicId]]);
  await client.ask("DeleteTopics", 6, {
    topics: [{ name: null, topicId }, { name: "a", topicId: NO_ID }],
  });
  assert.equal(ids.length, 2, "a topic that is listed twice remains");
});

Deno.test("Metadata marks the offsets topic as internal, and clients cannot create it", async () => {
  const broker = await NODES.start();
  broker.describeOffsetsTopic = () => null;
  const client = new TestClient(broker);
  const kept = await broker.createTopic("kept", { partitions: 1, settings: {} });
  const name = "__consumer_offsets";
  const topics = [{ name, topicId: NO_ID }];
  const missing = await client.ask("Metadata", 12, { topics, allowAutoTopicCreation: true });
  assert.equal(nameOf(missing.topics[0]!.errorCode), "UNKNOWN_TOPIC_OR_PARTITION");
  broker.describeOffsetsTopic = () => kept;
  for (const asked of [topics, null]) {
    const response = await client.ask("Metadata", 12, { topics: asked });
    assert.equal(response.topics.find((topic) => topic.name === name)?.isInternal, true);
  }
  const created = await client.ask("CreateTopics", 7, { topics: [newTopic(name)] });
  assert.equal(nameOf(created.topics[0]!.errorCode), "INVALID_TOPIC_EXCEPTION");
});

Deno.test("CreateTopics rejects each invalid topic with its own error", async () => {
  const client = new TestClient(await NODES.start());
  const { topics } = await client.ask("CreateTopics", 7, {
    topics: [
      newTopic("good"),
      newTopic("twice"),
      newTopic("twice"),
      newTopic(".."),
      newTopic("none", { numPartitions: 0 }),
      newTopic("copies", { replicationFactor: 0 }),
      newTopic("placed", { assignments: [{ partitionIndex: 0, brokerIds: [7] }] }),
      newTopic("set", { configs: [{ name: "no.such.setting", value: "1" }] }),
    ],
  });
  const errors = Object.fromEntries(topics.map(({ errorCode, name }) => [name, nameOf(errorCode)]));
  assert.deepEqual(errors, {
    good: "NONE",
    twice: "INVALID_REQUEST",
    "..": "INVALID_TOPIC_EXCEPTION",
    none: "INVALID_PARTITIONS",
    copies: "INVALID_REPLICATION_FACTOR",
    placed: "INVALID_REPLICA_ASSIGNMENT",
    set: "INVALID_CONFIG",
  });
});

Deno.test("DescribeConfigs reports which settings are topic-level overrides", async () => {
  const client = new TestClient(await NODES.start());
  const configs = [{ name: "retention.ms", value: "5000" }];
  await client.ask("CreateTopics", 7, { topics: [newTopic("t", { configs })] });
  const { results } = await client.ask("DescribeConfigs", 4, {
    resources: [
      {
        resourceType: TOPIC,
        resourceName: "t",
        configurationKeys: ["retention.ms", "retention.bytes"],
      },
      { resourceType: TOPIC, resourceName: "u", configurationKeys: null },
    ],
  });
  assert.deepEqual(results.map(({ errorCode }) => nameOf(errorCode)), [
    "NONE",
    "UNKNOWN_TOPIC_OR_PARTITION",
  ]);
  const [all, also] = await Promise.all([null, []].map((configurationKeys) => {
    const resource = { resourceType: TOPIC, resourceName: "t", configurationKeys };
    return client.ask("DescribeConfigs", 4, { resources: [resource] });
  }));
  assert.ok(all!.results[0]!.configs.length > 2);
  assert.deepEqual(also, all);
  const found = results[0]!.configs.map((
    { configSource, name, value },
  ) => [name, value, configSource]);
  assert.deepEqual(found.sort(), [["retention.bytes", "-1", 5], ["retention.ms", "5000", 1]]);
});

Deno.test("A resource that a request lists many times is described once", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  await broker.createTopic("t", { partitions: 1000, settings: {} });
  const many = <T>(itemOf: (i: number) => T) => Array.from({ length: 1000 }, (_, i) => itemOf(i));
  const { topics: [topic] } = await client.ask("Metadata", 12, {
    topics: many(() => ({ name: "t", topicId: NO_ID })),
  });
  const { topics } = await client.ask("Metadata", 12, {
    topics: many((i) => ({ name: `${i}`, topicId: topic!.topicId })),
  });
  const { results } = await client.ask("DescribeConfigs", 4, {
    resources: many(() => ({ resourceType: TOPIC, resourceName: "t", configurationKeys: null })),
  });
  const described = await client.ask("DescribeGroups", 5, { groups: many(() => "g") });
  const consumers = await client.ask("ConsumerGroupDescribe", 1, { groupIds: many(() => "g") });
  const offsets = await client.ask("OffsetFetch", 9, {
    groups: many((i) => ({ groupId: "g", memberId: `${i}`, memberEpoch: -1, topics: null })),
  });
  broker.groups.fetchOffsets = () => Promise.resolve(new Map());
  const positions = await client.ask("OffsetFetch", 7, {
    groupId: "g",
    topics: many(() => ({ name: "t", partitionIndexes: [0, 1, 0] })),
  });
  const partitions = positions.topics!.flatMap((topic) => topic.partitions);
  assert.deepEqual(partitions.map(({ partitionIndex }) => partitionIndex), [0, 1]);
  const outcomes = [topics, results, described.groups, consumers.groups, offsets.groups];
  assert.deepEqual(outcomes.map(({ length }) => length), [1, 1, 1, 1, 1]);
});

Deno.test("AlterPartitionReassignments handles a duplicated topic once", async () => {
  const calls: number[][] = [];
  const broker = Object.assign(await NODES.start(), {
    reassign: (_name: string, { assignments }: ReassignmentTarget) => {
      calls.push(assignments!.map(({ index }) => index));
      return Promise.resolve();
    },
    reassignments: () => {
      calls.push([]);
      return Promise.resolve().then(() => []);
    },
  });
  const client = new TestClient(broker);
  // A cancellation scans all partitions of its topic, and requires only the describe ACL.
  for (const replicas of [null, [1]]) {
    const topics = [0, 1, 2].map((partitionIndex) => (
      { name: "t", partitions: [{ partitionIndex, replicas }] }
    ));
    const { responses } = await client.ask("AlterPartitionReassignments", 1, { topics });
    assert.equal(responses.flatMap(({ partitions }) => partitions).length, 3);
  }
  assert.deepEqual(calls, [[], [0, 1, 2]]);
});

Deno.test("DescribeLogDirs lists the requested partitions", async () => {
  const broker = await NODES.start();
  broker.storedBytes = () => new Map([["a", 7], ["b", 7]]);
  const client = new TestClient(broker);
  await client.ask("CreateTopics", 7, { topics: [newTopic("a"), newTopic("b")] });
  const ask = async (topics: { topic: string; partitions: number[] }[] | null) => {
    const { results } = await client.ask("DescribeLogDirs", 4, { topics });
    return results[0]!.topics.map(({ name, partitions }) => [name, partitions[0]?.partitionSize]);
  };
  assert.deepEqual(await ask(null), [["a", 7], ["b", 7]]);
  assert.deepEqual(await ask([{ topic: "b", partitions: [0, 1] }]), [["b", 7]]);
  broker.storedBytes = () => new Map([["$offsets", 8]]);
  assert.deepEqual(await ask(null), [["__consumer_offsets", 8]], "as Metadata names it");
});

Deno.test("No request can access an internal topic, or a partition through an alias", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  await broker.createTopic("$own", { partitions: 1, settings: {} });
  await broker.createTopic("t", { partitions: 2, settings: {} });
  const place = { currentLeaderEpoch: -1, lastFetchedEpoch: -1, logStartOffset: -1 };
  const commits: string[] = [];
  broker.groups.commit = (_group, _member, offsets) => {
    commits.push(...offsets.map(({ partition }) => partition));
    return Promise.resolve(offsets.map(() => null));
  };
  for (const [name, index] of [["$own", 0], ["t/1", 0], ["t", -1]] as const) {
    const produced = await client.ask("Produce", 9, {
      acks: -1,
      transactionalId: null,
      timeoutMs: 1000,
      topicData: [{ name, partitionData: [{ index, records: producedBatch() }] }],
    });
    const partition = { ...place, partition: index, fetchOffset: 0, partitionMaxBytes: 1000 };
    const fetched = await client.ask("Fetch", 11, {
      topics: [{ topic: name, partitions: [partition] }],
    });
    const listed = await client.ask("ListOffsets", 7, {
      topics: [{ name, partitions: [{ ...place, partitionIndex: index, timestamp: -1 }] }],
    });
    const epochs = await client.ask("OffsetForLeaderEpoch", 4, {
      topics: [{ topic: name, partitions: [{ ...place, partition: index, leaderEpoch: 1 }] }],
    });
    const deleted = await client.ask("DeleteRecords", 2, {
      topics: [{ name, partitions: [{ partitionIndex: index, offset: -1 }] }],
    });
    const errors = [
      produced.responses[0]!.partitionResponses[0]!,
      fetched.responses[0]!.partitions[0]!,
      ...[listed, epochs, deleted].map(({ topics }) => topics[0]!.partitions[0]!),
    ].map(({ errorCode }) => nameOf(errorCode));
    assert.deepEqual(new Set(errors), new Set(["UNKNOWN_TOPIC_OR_PARTITION"]), `${name} ${index}`);
    const member = { groupId: "g", memberId: "", generationIdOrMemberEpoch: -1 };
    const partitions = [{ partitionIndex: index, committedOffset: 1, committedMetadata: null }];
    await client.ask("OffsetCommit", 7, { ...member, topics: [{ name, partitions }] });
  }
  assert.deepEqual(commits, ["", "", ""], "no partition has this name");
});

Deno.test("JoinGroup sends the instance ids of static members to the leader", async () => {
  const broker = await NODES.start();
  const member = { memberId: "m", metadata: Uint8Array.of(7) };
  broker.groups.join = () =>
    Promise.resolve({
      memberId: "m",
      generation: 1,
      protocolType: "consumer",
      protocol: "range",
      leader: "m",
      members: [{ ...member, instanceId: "static" }],
      skipAssignment: false,
    });
  const { members } = await new TestClient(broker).ask("JoinGroup", 9, { groupId: "g" });
  assert.deepEqual(members, [{ ...member, groupInstanceId: "static" }]);
});

Deno.test("OffsetCommit yields to the event loop between many partitions", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  let turns = 0;
  const commits: { count: number; turn: number }[] = [];
  const count = () => timer = setImmediate(() => (turns++, count()));
  let timer: ReturnType<typeof setImmediate>;
  count();
  broker.groups.commit = (_group, _member, offsets) => {
    commits.push({ count: offsets.length, turn: turns });
    const isBad = ({ offset }: { offset: number }) => offset === 1999;
    return Promise.resolve(offsets.map((each) => isBad(each) ? new UnavailableError("no") : null));
  };
  const partitions = Array.from({ length: 2500 }, (_, partitionIndex) => (
    { partitionIndex, committedOffset: partitionIndex, committedMetadata: null }
  ));
  const member = { groupId: "g", memberId: "", generationIdOrMemberEpoch: -1 };
  const { topics } = await client.ask("OffsetCommit", 7, {
    ...member,
    topics: [{ name: "t", partitions }],
  });
  clearImmediate(timer!);
  assert.deepEqual(commits.map(({ count }) => count), [1000, 1000, 500]);
  assert.equal(new Set(commits.map(({ turn }) => turn)).size, 3);
  const failed = topics[0]!.partitions.filter(({ errorCode }) => errorCode !== ERROR_CODES.NONE);
  assert.deepEqual(failed.map(({ partitionIndex }) => partitionIndex), [1999]);
});

Deno.test("OffsetCommit skips the remaining partitions after a commit fails", async () => {
  const broker = await NODES.start();
  const commits: number[] = [];
  broker.groups.commit = (_group, _member, offsets) => {
    commits.push(offsets.length);
    if (commits.length === 2) return Promise.reject(new UnavailableError("no majority"));
    return Promise.resolve(offsets.map(() => null));
  };
  const partitions = Array.from({ length: 3500 }, (_, partitionIndex) => (
    { partitionIndex, committedOffset: 1, committedMetadata: null }
  ));
  const member = { groupId: "g", memberId: "", generationIdOrMemberEpoch: -1 };
  const topics = [{ name: "t", partitions }];
  const response = await new TestClient(broker).ask("OffsetCommit", 7, { ...member, topics });
  assert.deepEqual(commits, [1000, 1000]);
  const codes = response.topics[0]!.partitions.map(({ errorCode }) => nameOf(errorCode));
  assert.deepEqual([codes.length, codes.indexOf("NOT_COORDINATOR")], [3500, 1000]);
  assert.ok(codes.slice(1000).every((code) => code === "NOT_COORDINATOR"));
});

Deno.test("OffsetFetch returns a retriable error while offsets are unavailable", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  broker.groups.fetchOffsets = () => Promise.reject(new UnavailableError("no leader"));
  const topics = [{ name: "t", partitionIndexes: [0] }];
  const one = await client.ask("OffsetFetch", 7, { groupId: "g", topics });
  const { groups: [many] } = await client.ask("OffsetFetch", 9, {
    groups: [{ groupId: "g", topics }],
  });
  // After an error that only redirects to another coordinator, librdkafka never starts consuming
  // the partition.
  assert.equal(nameOf(one.errorCode), "COORDINATOR_LOAD_IN_PROGRESS");
  assert.equal(many!.errorCode, one.errorCode);
  assert.equal(many!.topics[0]?.partitions[0]?.errorCode, one.errorCode);
  // aiokafka reads only the codes of the partitions.
  for (let version = 1; version <= 7; version++) {
    const found = await client.ask("OffsetFetch", version, { groupId: "g", topics });
    assert.equal(found.topics[0]?.partitions[0]?.errorCode, one.errorCode, `version ${version}`);
  }
});

Deno.test("DescribeShareGroupOffsets reports a failed topic lookup as an error", async () => {
  const broker = Object.assign(await NODES.start(), {
    queues: {
      explicitSettings: () => Promise.resolve({}),
      list: () => Promise.resolve([{ topic: "t" }]),
      reports: () => Promise.resolve([]),
    },
    describeTopic: () => Promise.reject(new UnavailableError("no leader")),
  });
  const request = { groups: [{ groupId: "g", topics: null }] };
  const { groups } = await new TestClient(broker).ask("DescribeShareGroupOffsets", 1, request);
  assert.equal(nameOf(groups[0]!.errorCode), "NOT_COORDINATOR");
});

Deno.test("OffsetFetch handles a topic with very many partitions without blocking the event loop", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  const names = Array.from({ length: 30_000 }, (_, index) => `t/${index + 1}`);
  const position = { offset: 7, commitMetadata: null };
  broker.groups.fetchOffsets = () =>
    Promise.resolve(new Map(names.map((name) => [name, position])));
  // Copying the list for each partition would take half a minute.
  const { topics: [topic] } = await client.ask("OffsetFetch", 7, { groupId: "g", topics: null });
  assert.equal(topic!.partitions.length, names.length);
});

Deno.test("Fetch returns a leader epoch's records only to clients with that epoch", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  // A re-created topic has an earlier epoch.
  await broker.register("t");
  await broker.deleteTopic("t");
  await broker.createTopic("t", { partitions: 1, settings: {} });
  await client.ask("Produce", 9, {
    acks: -1,
    transactionalId: null,
    timeoutMs: 1000,
    topicData: [{ name: "t", partitionData: [{ index: 0, records: producedBatch() }] }],
  });
  const { leaderEpoch } = (await broker.describeTopic("t"))!.partitions[0]!;
  const fetch = async (currentLeaderEpoch: number) => {
    const place = { lastFetchedEpoch: -1, logStartOffset: -1, partitionMaxBytes: 1000 };
    const partition = { ...place, partition: 0, fetchOffset: 0, currentLeaderEpoch };
    const { responses } = await client.ask("Fetch", 11, {
      topics: [{ topic: "t", partitions: [partition] }],
    });
    const { errorCode, records } = responses[0]!.partitions[0]!;
    return [nameOf(errorCode), records!.length > 0];
  };
  assert.deepEqual(await fetch(leaderEpoch), ["NONE", true]);
  assert.deepEqual(await fetch(-1), ["NONE", true]);
  assert.deepEqual(await fetch(leaderEpoch - 1), ["FENCED_LEADER_EPOCH", false]);
});

Deno.test("Fetch rejects an unknown session, and ignores the session id of a full fetch", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  await broker.createTopic("t", { partitions: 1, settings: {} });
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }];
  const fetch = async (sessionId: number, sessionEpoch: number) => {
    const topics = [{ topic: "t", partitions }];
    const response = await client.ask("Fetch", 11, { sessionId, sessionEpoch, topics });
    return [nameOf(response.errorCode), response.responses.length];
  };
  assert.deepEqual(await fetch(-1, -1), ["NONE", 1], "as kafka-go sends it");
  assert.deepEqual(await fetch(0, 0), ["NONE", 1]);
  assert.deepEqual(await fetch(7, 1), ["FETCH_SESSION_ID_NOT_FOUND", 0]);
});

Deno.test("Only FindCoordinator and ListGroups return COORDINATOR_NOT_AVAILABLE, so members rediscover the coordinator", async () => {
  const broker = await NODES.start();
  broker.groups = unavailableBroker("no majority").groups;
  broker.groups.coordinator = () => Promise.reject(new UnavailableError("no majority"));
  const client = new TestClient(broker);
  const found = await client.ask("FindCoordinator", 2, { key: "g", keyType: 0 });
  assert.equal(nameOf(found.errorCode), "COORDINATOR_NOT_AVAILABLE");
  const { errorCode: listed } = await client.ask("ListGroups", 4, {});
  assert.equal(nameOf(listed), "COORDINATOR_NOT_AVAILABLE", "Java's tools would end with an error");
  const group = { groupId: "g", memberId: "m" };
  const errors = [
    await client.ask("JoinGroup", 5, group),
    await client.ask("SyncGroup", 3, group),
    await client.ask("Heartbeat", 3, group),
  ].map(({ errorCode }) => nameOf(errorCode));
  assert.deepEqual(new Set(errors), new Set(["NOT_COORDINATOR"]));
});

Deno.test("Metadata auto-creates a limited number of topics per request, and the remainder on retry", async () => {
  const client = new TestClient(await NODES.start());
  const topics = Array.from({ length: CREATED_MAX + 1 }, (_, i) => ({ name: `t${i}` }));
  const missing = async () => {
    const response = await client.ask("Metadata", 4, { topics, allowAutoTopicCreation: true });
    return response.topics.filter(({ errorCode }) => errorCode !== 0).map(({ errorCode }) =>
      errorCode
    );
  };
  assert.deepEqual(await missing(), [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION]);
  assert.deepEqual(await missing(), []);
});

Deno.test("Responses include the authorized operations if requested", async () => {
  const broker = await NODES.start();
  await broker.createTopic("t", { partitions: 1, settings: {} });
  const numbers = (bits: number) =>
    bits < 0 ? null : Array.from({ length: 16 }, (_, i) => i).filter((i) => bits >> i & 1).join();
  const outcomes = async (acls: AclBinding[], isRequested = true) => {
    const compiled = new UserAcls(acls);
    const access = testAccess(broker, { may: (...asked) => compiled.may(...asked) });
    const client = new TestClient(broker, { access });
    const ofCluster = { includeClusterAuthorizedOperations: isRequested };
    const ofGroup = { groups: ["g"], groupIds: ["g"], includeAuthorizedOperations: isRequested };
    const metadata = await client.ask("Metadata", 9, {
      ...ofCluster,
      topics: null,
      includeTopicAuthorizedOperations: isRequested,
    });
    const { topics: [paged] } = await client.ask("DescribeTopicPartitions", 0, {});
    const { topicAuthorizedOperations: topic } = metadata.topics[0]!;
    if (isRequested) assert.equal(paged!.topicAuthorizedOperations, topic);
    const { clusterAuthorizedOperations: cluster } = await client.ask(
      "DescribeCluster",
      1,
      ofCluster,
    );
    assert.equal(metadata.clusterAuthorizedOperations, cluster);
    const groups = new Set([
      await client.ask("DescribeGroups", 5, ofGroup),
      await client.ask("ConsumerGroupDescribe", 1, ofGroup),
      await client.ask("ShareGroupDescribe", 1, ofGroup),
    ].map(({ groups }) => groups[0]!.authorizedOperations));
    return [topic, cluster, ...groups].map(numbers);
  };
  const all: AclBinding = { operation: "alter", resource: "cluster", name: "", isPrefix: false };
  assert.deepEqual(await outcomes([all]), ["3,4,5,6,7,8,10,11", "5,7,8,9,10,11,12", "3,6,8,10,11"]);
  assert.deepEqual(await outcomes([all], false), [null, null, null]);
  const some: AclBinding[] = [
    { operation: "write", resource: "topic", name: "t", isPrefix: false },
    { operation: "read", resource: "group", name: "g", isPrefix: false },
  ];
  assert.deepEqual(await outcomes(some), ["4,8,10", "", "3,8,10"]);
});

Deno.test("DescribeTopicPartitions returns each partition once, for any page size", async () => {
  const broker = await NODES.start();
  const client = new TestClient(broker);
  await broker.createTopic("c", { partitions: 2, settings: {} });
  await broker.createTopic("a", { partitions: 3, settings: {} });
  for (const responsePartitionLimit of [1, 2, 3, 4, 100]) {
    const seen: string[] = [];
    const topics = ["c", "b", "a", "c"].map((name) => ({ name }));
    let cursor: { topicName: string; partitionIndex: number } | null = null;
    do {
      const page: ReceivedResponse<"DescribeTopicPartitions"> = await client.ask(
        "DescribeTopicPartitions",
        0,
        { topics, responsePartitionLimit, cursor },
      );
      const rows = page.topics.flatMap(({ errorCode, name, partitions }) =>
        errorCode === 0 ? partitions.map((each) => `${name}${each.partitionIndex}`) : `${name}?`
      );
      assert.ok(rows.length <= responsePartitionLimit);
      seen.push(...rows);
      cursor = page.nextCursor;
    } while (cursor !== null);
    assert.equal(seen.join(" "), "a0 a1 a2 b? c0 c1");
  }
});

Deno.test("DeleteGroups deletes a group that is listed twice only once", async () => {
  const client = new TestClient(await NODES.start());
  const { results } = await client.ask("DeleteGroups", 2, { groupsNames: ["g", "h", "g"] });
  assert.deepEqual(results.map(({ groupId }) => groupId), ["g", "h"]);
});
