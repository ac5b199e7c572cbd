import { type Lane, Scheduler } from "../../../world/mod.ts";
import assert from "node:assert/strict";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { MemoryPool, UnavailableError } from "../../common/mod.ts";
import { BufferBudget, DisconnectError, LONG_REQUEST_BYTES_MIN } from "../mod.ts";
import type { HeldRequest } from "../../features/groups/mod.ts";
import { ELEMENTS_PER_STEP, ERROR_CODES } from "./codec/mod.ts";
import { decodeResponse } from "./client/mod.ts";
import { MemoryBroker, TestClient } from "../../../tests/helpers/kafka/mod.ts";

const batchOf = (...values: string[]) => producedBatch({ values });

async function clientWithTopic(partitions = 1) {
  const broker = new MemoryBroker();
  const client = new TestClient(broker);
  const created = await client.ask("CreateTopics", 7, {
    topics: [{ name: "t", numPartitions: partitions, replicationFactor: -1 }],
  });
  assert.equal(created.topics[0]?.errorCode, ERROR_CODES.NONE);
  return { broker, client };
}

async function produce(client: TestClient, records: Uint8Array, index = 0) {
  const { responses } = await client.ask("Produce", 9, {
    acks: -1,
    topicData: [{ name: "t", partitionData: [{ index, records }] }],
  });
  return responses[0]!.partitionResponses[0]!;
}

function fetchFrom(fetchOffset: number, partition = 0) {
  return { topic: "t", partitions: [{ partition, fetchOffset, partitionMaxBytes: 1e6 }] };
}

Deno.test("KafkaSession stores batches, and serves them as they came", async () => {
  const { client } = await clientWithTopic();
  assert.equal((await produce(client, batchOf("a", "b"))).baseOffset, 0);
  assert.equal((await produce(client, batchOf("c"))).baseOffset, 2);
  const { responses } = await client.ask("Fetch", 11, { minBytes: 1, topics: [fetchFrom(1)] });
  const { highWatermark, records } = responses[0]!.partitions[0]!;
  assert.equal(highWatermark, 3);
  const sent = batchOf("a", "b");
  assert.deepEqual(records?.subarray(16, sent.length), sent.subarray(16), "all of the first batch");
  assert.deepEqual(records?.subarray(sent.length + 16), batchOf("c").subarray(16));
});

Deno.test("KafkaSession handles Produce requests at the same time, and answers in their order", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const first = produce(client, batchOf("a"));
  const second = produce(client, batchOf("b"));
  const behind = client.ask("ListOffsets", 7, {
    topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  });
  while ((await broker.offsets("t")).next < 2) await new Promise((resolve) => setTimeout(resolve));
  commit();
  assert.deepEqual([(await first).baseOffset, (await second).baseOffset], [0, 1]);
  assert.equal((await behind).topics[0]?.partitions[0]?.offset, 2);
});

Deno.test("KafkaSession keeps Produce requests in order if one has many partitions", async () => {
  const { client } = await clientWithTopic();
  const unknown = Array.from({ length: 2000 }, (_, index) => ({ index: index + 1 }));
  const partitionData = [...unknown, { index: 0 }].map(({ index }) => (
    { index, records: batchOf("a") }
  ));
  const first = client.ask("Produce", 9, { acks: -1, topicData: [{ name: "t", partitionData }] });
  const second = produce(client, batchOf("b"));
  const answers = (await first).responses[0]!.partitionResponses;
  assert.deepEqual(answers.map(({ index }) => index), partitionData.map(({ index }) => index));
  assert.deepEqual([answers.at(-1)!.baseOffset, (await second).baseOffset], [0, 1]);
});

Deno.test("KafkaSession answers a waiting Fetch when messages come", async () => {
  const { broker, client } = await clientWithTopic(2);
  const other = new TestClient(broker);
  const topics = [fetchFrom(0), fetchFrom(0, 1)];
  const waiting = client.ask("Fetch", 11, { maxWaitMs: 60_000, minBytes: 1, topics });
  await produce(other, batchOf("a"), 1);
  const { responses } = await waiting;
  assert.deepEqual(responses.map(({ partitions }) => partitions[0]?.highWatermark), [0, 1]);
});

Deno.test("KafkaSession ends a waiting Fetch when the client closes the connection", async () => {
  const { broker } = await clientWithTopic();
  const client = new TestClient(broker);
  let waits = 0;
  const growth = broker.growth.bind(broker);
  broker.growth = (...wanted) => (waits++, growth(...wanted));
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [fetchFrom(0)] };
  const ask = () => client.ask("Fetch", 11, request).catch(() => "unanswered");
  const startMs = performance.now();
  const answers = [ask()];
  while (waits === 0) await new Promise((resolve) => setTimeout(resolve));
  // Requests that come meanwhile are read, too.
  for (let i = 0; i < 2; i++) {
    answers.push(ask());
    await new Promise((resolve) => setTimeout(resolve));
  }
  client.close();
  await client.ended;
  assert.ok(performance.now() - startMs < 30_000, "it doesn't wait until the time is up");
  await Promise.all(answers);
});

Deno.test("KafkaSession answers requests that come while a Fetch waits", async () => {
  const { broker, client } = await clientWithTopic();
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [fetchFrom(0)] };
  const waiting = client.ask("Fetch", 11, request);
  await new Promise((resolve) => setTimeout(resolve, 5));
  const later = [produce(client, batchOf("b")), produce(client, batchOf("c"))];
  await new Promise((resolve) => setTimeout(resolve, 5));
  await produce(new TestClient(broker), batchOf("a"));
  assert.equal((await waiting).responses[0]!.partitions[0]!.highWatermark, 1);
  assert.deepEqual((await Promise.all(later)).map(({ baseOffset }) => baseOffset), [1, 2]);
});

Deno.test("KafkaSession answers a request that comes while it rests after a Fetch", async () => {
  const { broker } = await clientWithTopic();
  const turns = new RealClock().turns;
  const rests: (() => void)[] = [];
  turns.rest = () => new Promise((resolve) => rests.push(resolve));
  Object.defineProperty(turns, "isTimeUp", { get: () => true });
  const client = new TestClient(broker, { turns });
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [fetchFrom(0)] };
  const waiting = client.ask("Fetch", 11, request);
  await new Promise((resolve) => setTimeout(resolve, 5));
  await broker.openAppends().append("t", batchOf("a"));
  await waiting;
  // The read that began while the Fetch waited brings it.
  const next = client.ask("Metadata", 7, { topics: null });
  await new Promise((resolve) => setTimeout(resolve, 5));
  assert.equal(rests.length, 1);
  rests[0]!();
  const timer = setTimeout(() => client.close(), 5000);
  assert.equal((await next).topics.length, 1, "it doesn't wait for more bytes");
  clearTimeout(timer);
});

Deno.test("KafkaSession answers a Fetch at once if a partition has an error", async () => {
  const { client } = await clientWithTopic();
  const topics = [fetchFrom(0), fetchFrom(0, 7), fetchFrom(5)];
  const { responses } = await client.ask("Fetch", 11, { maxWaitMs: 60_000, minBytes: 1, topics });
  assert.deepEqual(responses.map(({ partitions }) => partitions[0]?.errorCode), [
    ERROR_CODES.NONE,
    ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    ERROR_CODES.OFFSET_OUT_OF_RANGE,
  ]);
});

Deno.test("KafkaSession takes a topic's id for its name in a Fetch", async () => {
  const { broker, client } = await clientWithTopic();
  await produce(client, batchOf("a"));
  const topic = broker.describeTopics()[0]!.topicId;
  const topics = [{ ...fetchFrom(0), topic }];
  const { responses: [found] } = await client.ask("Fetch", 12, { minBytes: 1, topics });
  assert.equal(found?.topic, topic);
  assert.equal(found?.partitions[0]?.highWatermark, 1);
});

Deno.test("KafkaSession answers a Fetch without partitions at once", async () => {
  const { client } = await clientWithTopic();
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [] };
  assert.deepEqual((await client.ask("Fetch", 11, request)).responses, []);
});

Deno.test("KafkaSession answers a Fetch for all partitions, and with one batch if the limit is small", async () => {
  const { client } = await clientWithTopic(2);
  for (const partition of [0, 1]) await produce(client, batchOf("a".repeat(1000)), partition);
  const topics = [fetchFrom(1), fetchFrom(0), fetchFrom(0, 1)];
  const { responses } = await client.ask("Fetch", 11, { maxBytes: 10, minBytes: 1, topics });
  const found = responses.map(({ partitions }) => partitions[0]!);
  assert.deepEqual(found.map(({ records }) => records!.length > 0), [false, true, false]);
  assert.deepEqual(found.map(({ highWatermark }) => highWatermark), [1, 1, 1]);
});

Deno.test("KafkaSession looks again for a Fetch only when there are new messages", async () => {
  const { broker, client } = await clientWithTopic();
  await produce(client, batchOf("a"));
  let fetches = 0;
  const fetch = broker.fetch.bind(broker);
  broker.fetch = (...wanted) => (fetches++, fetch(...wanted));
  const request = { maxWaitMs: 500, minBytes: 1e5, topics: [fetchFrom(0)] };
  const { responses } = await client.ask("Fetch", 11, request);
  assert.ok(responses[0]!.partitions[0]!.records!.length > 0);
  assert.ok(fetches <= 4, `${fetches} fetches`);
});

Deno.test("KafkaSession reads the same messages a few times only while a Fetch waits for more", async () => {
  const { broker, client } = await clientWithTopic();
  let fetches = 0;
  const fetch = broker.fetch.bind(broker);
  broker.fetch = (...wanted) => (fetches++, fetch(...wanted));
  const appends = broker.openAppends();
  const timer = setInterval(() => appends.append("t", batchOf("a")));
  const request = { maxWaitMs: 1000, minBytes: 1e6, topics: [fetchFrom(0)] };
  const { responses } = await client.ask("Fetch", 11, request);
  clearInterval(timer);
  assert.ok(responses[0]!.partitions[0]!.records!.length > 0);
  assert.ok(fetches < 12, `${fetches} fetches`);
});

Deno.test("KafkaSession holds long batches only while there is room for them", async () => {
  const { broker } = await clientWithTopic(2);
  for (const partition of ["t", "t/1"]) {
    await broker.openAppends().append(partition, batchOf("a".repeat(2e6)));
  }
  const longMessages = new MemoryPool(3e6, new RealClock());
  const client = new TestClient(broker, { longMessages });
  const fetchBoth = async () => {
    const topics = [fetchFrom(0), fetchFrom(0, 1)];
    const { responses } = await client.ask("Fetch", 11, { maxBytes: 1e7, minBytes: 1, topics });
    return responses.map(({ partitions }) => partitions[0]!.records!.length > 0);
  };
  assert.deepEqual(await fetchBoth(), [true, false]);
  assert.equal(longMessages.usedBytes, 0, "all room was given back");
  const other = longMessages.charge(3e6, "other");
  let isAnswered = false;
  const waiting = fetchBoth().finally(() => isAnswered = true);
  await new Promise((resolve) => setTimeout(resolve));
  assert.equal(isAnswered, false);
  other.release();
  assert.deepEqual(await waiting, [true, false]);
});

Deno.test("KafkaSession lets others work while it handles a request with many partitions", async () => {
  const { broker } = await clientWithTopic();
  // Each look at the clock costs some time, however fast the machine is.
  let nowMs = 0;
  const clock = Object.assign(new RealClock(), { nowMs: () => nowMs += 0.05 });
  const client = new TestClient(broker, { turns: clock.turns });
  const many = <T>(item: T) => Array.from({ length: 20_000 }, () => item);
  const named = <T>(itemOf: (name: string) => T) =>
    Array.from({ length: 20_000 }, (_, i) => itemOf(`t${i}`));
  const { topic, partitions } = fetchFrom(0);
  const place = { partitionIndex: 0, timestamp: -1, currentLeaderEpoch: -1 };
  const settings = { resourceType: 2, configurationKeys: [] };
  const requests = {
    Fetch: () => client.ask("Fetch", 11, { topics: [{ topic, partitions: many(partitions[0]!) }] }),
    "Fetch of many topics": () => client.ask("Fetch", 11, { topics: many(fetchFrom(0)) }),
    ListOffsets: () =>
      client.ask("ListOffsets", 7, { topics: [{ name: "t", partitions: many(place) }] }),
    Metadata: () =>
      client.ask("Metadata", 8, {
        allowAutoTopicCreation: false,
        topics: named((name) => ({ name, topicId: "" })),
      }),
    DescribeConfigs: () =>
      client.ask("DescribeConfigs", 1, {
        resources: named((resourceName) => ({ ...settings, resourceName })),
      }),
  };
  for (const [api, ask] of Object.entries(requests)) {
    let turns = 0;
    let timer: ReturnType<typeof setImmediate>;
    const count = () => timer = setImmediate(() => (turns++, count()));
    count();
    await ask();
    clearImmediate(timer!);
    assert.ok(turns > 8, `${api}: ${turns} turns`);
  }
});

Deno.test("KafkaSession refuses damaged batches, each with its error", async () => {
  const { client } = await clientWithTopic();
  const damaged = batchOf("a");
  damaged[damaged.length - 2]! ^= 1;
  assert.equal((await produce(client, damaged)).errorCode, ERROR_CODES.CORRUPT_MESSAGE);
  const old = batchOf("a");
  old[16] = 1;
  const { errorCode, errorMessage } = await produce(client, old);
  assert.equal(errorCode, ERROR_CODES.INVALID_RECORD);
  assert.match(errorMessage ?? "", /Use a client from 2017 or later/);
  const large = batchOf("a".repeat(950_000));
  assert.equal((await produce(client, large)).errorCode, ERROR_CODES.MESSAGE_TOO_LARGE);
});

Deno.test("KafkaSession closes the connection of a client that sends nonsense", async () => {
  const client = new TestClient(new MemoryBroker());
  await client.send(Uint8Array.of(0, 0, 0, 4, 0, 99, 0, 0));
  await assert.rejects(client.ended, DisconnectError);
});

Deno.test("KafkaSession closes the connection at a request that is too long, and says so", async () => {
  const client = new TestClient(new MemoryBroker());
  await client.send(Uint8Array.of(0x7f, 0, 0, 0));
  await assert.rejects(client.ended, /its request has 2130706432 bytes, and the limit is 1000000/);
});

Deno.test("KafkaSession answers Produce requests that are too long, and stores what there is room for", async () => {
  for (const version of [8, 9]) {
    const { broker, client } = await clientWithTopic(5);
    const sizes = [1, 1_200_000, 500_000, 600_000, 100_000];
    const partitionData = sizes.map((bytes, index) => ({
      index,
      records: batchOf("x".repeat(bytes)),
    }));
    const request = { acks: -1, topicData: [{ name: "t", partitionData }] };
    const { responses } = await client.ask("Produce", version, request);
    assert.deepEqual(responses[0]!.partitionResponses.map(({ errorCode }) => errorCode), [
      ERROR_CODES.NONE,
      ERROR_CODES.MESSAGE_TOO_LARGE,
      ERROR_CODES.NONE,
      ERROR_CODES.NOT_LEADER_OR_FOLLOWER, // it fits into the next request
      ERROR_CODES.NONE,
    ]);
    assert.equal((await produce(client, batchOf("b"))).baseOffset, 1, "the connection goes on");
    assert.deepEqual(broker.postponed, ["t/3", "t/3 is answered"]);
    client.close();
    await client.ended;
  }
});

Deno.test("KafkaSession waits for the rest of a request that is too long, and ends if it makes no sense", async () => {
  const client = new TestClient(new MemoryBroker());
  // Produce, version 9. A client id that is longer than all names together may be.
  await client.send(Uint8Array.of(0x3f, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 1, 0, 4));
  while (client.session.progress < 2) await new Promise((resolve) => setTimeout(resolve));
  assert.ok(client.session.isMidRequest);
  await client.send(new Uint8Array(100).fill(0xff));
  await assert.rejects(client.ended, DisconnectError);
});

Deno.test("KafkaSession says which client is too old, and what to do", async () => {
  const client = new TestClient(new MemoryBroker());
  const oldProduce = [0, 0, 0, 1, 0, 0, 0, 7, 0, 3, ...new TextEncoder().encode("old")];
  await assert.rejects(client.exchange(Uint8Array.from(oldProduce)));
  await assert.rejects(
    client.ended,
    /client id "old": Version 1 of API Produce .* but 3 to 12.*update the client/,
  );
});

Deno.test("KafkaSession answers a newer ApiVersions with what there is", async () => {
  const client = new TestClient(new MemoryBroker());
  const request = Uint8Array.of(0, 18, 0, 99, 0, 0, 0, 1);
  const header = { api: "ApiVersions", version: 0, clientId: null, correlationId: 1 } as const;
  const { apiKeys, errorCode } = decodeResponse(header, await client.exchange(request));
  assert.equal(errorCode, ERROR_CODES.UNSUPPORTED_VERSION);
  assert.ok(apiKeys.some(({ apiKey, minVersion }) => apiKey === 0 && minVersion === 0));
});

Deno.test("KafkaSession gives the room of a long request back, also if it was ApiVersions", async () => {
  const lengthBytes = 2 * LONG_REQUEST_BYTES_MIN;
  const longRequests = new MemoryPool(lengthBytes, new RealClock());
  const client = new TestClient(new MemoryBroker(), { longRequests, maxFrameBytes: lengthBytes });
  const request = new Uint8Array(lengthBytes);
  request.set([0, 18, 0, 99]);
  await client.exchange(request);
  assert.equal(longRequests.usedBytes, 0);
});

Deno.test("KafkaSession names a coordinator for each group and transactional id", async () => {
  const client = new TestClient(new MemoryBroker());
  const find = async (keyType: number) => {
    const request = { coordinatorKeys: ["a", "b"], keyType };
    const { coordinators } = await client.ask("FindCoordinator", 4, request);
    return coordinators.map(({ errorCode, key, nodeId }) => [key, nodeId, errorCode]);
  };
  assert.deepEqual(await find(0), [["a", 1, ERROR_CODES.NONE], ["b", 1, ERROR_CODES.NONE]]);
  assert.deepEqual(await find(1), await find(0));
  assert.equal((await find(9))[0]![2], ERROR_CODES.INVALID_REQUEST);
});

Deno.test("KafkaSession assigns a topic's partitions to nodes only where there is no choice", async () => {
  const client = new TestClient(new MemoryBroker());
  const assign = async (name: string, brokerIds: number[]) => {
    const assignments = [0, 1].map((partitionIndex) => ({ partitionIndex, brokerIds }));
    const defaults = { numPartitions: -1, replicationFactor: -1 };
    const { topics } = await client.ask("CreateTopics", 7, {
      topics: [{ name, assignments, ...defaults }],
    });
    return topics[0]!;
  };
  assert.equal((await assign("all", [1])).numPartitions, 2);
  const { errorCode } = await assign("some", [1, 2]);
  assert.equal(errorCode, ERROR_CODES.INVALID_REPLICA_ASSIGNMENT);
});

Deno.test("KafkaSession refuses to delete records before an impossible offset", async () => {
  const { client } = await clientWithTopic();
  await produce(client, batchOf("a", "b", "c"));
  const deleteBefore = async (offset: number) => {
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0, offset }] }];
    const response = await client.ask("DeleteRecords", 2, { topics });
    const { errorCode, lowWatermark } = response.topics[0]!.partitions[0]!;
    return errorCode === ERROR_CODES.NONE ? lowWatermark : errorCode;
  };
  assert.equal(await deleteBefore(2), 2);
  assert.equal(await deleteBefore(-1001), ERROR_CODES.OFFSET_OUT_OF_RANGE);
  assert.equal(await deleteBefore(-1), 3, "all");
});

Deno.test("KafkaSession gives the memory for a response back if a Fetch fails", async () => {
  const responses = new BufferBudget(1e6);
  const topicName = () => Promise.reject(new UnavailableError("this node is starting"));
  const client = new TestClient(Object.assign(new MemoryBroker(), { topicName }), { responses });
  const topic = "0b5a3c1e-0000-5000-8000-000000000001";
  const topics = [{ ...fetchFrom(0), topic }];
  await assert.rejects(client.ask("Fetch", 11, { maxBytes: 1e6, minBytes: 1, topics }));
  await assert.rejects(client.ended, UnavailableError);
  assert.ok(responses.take(1e6));
});

Deno.test("KafkaSession tells clients how long their quota delays them", async () => {
  const { broker } = await clientWithTopic();
  let passed = 0;
  const client = new TestClient(broker, {
    delayMs: (bytes) => bytes > 10 ? 1234 : 0,
    letPass: () => passed++,
  });
  const { throttleTimeMs, responses } = await client.ask("Fetch", 11, { topics: [fetchFrom(0)] });
  assert.deepEqual([throttleTimeMs, responses.length, passed], [1234, 1, 0]);
  // A member that has read a lot mustn't be taken for dead.
  const heartbeat = { groupId: "g", generationId: 1, memberId: "m" };
  assert.equal((await client.ask("Heartbeat", 3, heartbeat)).throttleTimeMs, 0);
  assert.equal(passed, 1);
});

Deno.test("KafkaSession sends its client to another node while this one can't serve it", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const produced = produce(client, batchOf("a"));
  while ((await broker.offsets("t")).next < 1) await new Promise((resolve) => setTimeout(resolve));
  broker.isNotServing = true;
  const refused = assert.rejects(produce(client, batchOf("b")));
  await new Promise((resolve) => setTimeout(resolve, 5));
  commit();
  assert.equal((await produced).baseOffset, 0, "what was begun is answered");
  await refused;
  await client.ended;
});

Deno.test("KafkaSession returns no more messages than the user's quota allows in a few seconds", async () => {
  const { broker } = await clientWithTopic();
  const appends = broker.openAppends();
  for (let i = 0; i < 20; i++) await appends.append("t", batchOf("a".repeat(100_000)));
  const client = new TestClient(broker, { delayMs: (bytes) => bytes / 100 });
  const { responses } = await client.ask("Fetch", 11, {
    minBytes: 1,
    topics: [{
      ...fetchFrom(0),
      partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1e7 }],
    }],
  });
  const { length } = responses[0]!.partitions[0]!.records!;
  assert.ok(length > 100_000 && length <= 500_000, `${length}`);
});

Deno.test("KafkaSession.finish() answers what was read", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const produced = produce(client, batchOf("a"));
  while ((await broker.offsets("t")).next < 1) await new Promise((resolve) => setTimeout(resolve));
  client.session.finish();
  commit();
  assert.equal((await produced).baseOffset, 0);
  await client.ended;
});

Deno.test("KafkaSession.finish() answers also what it reads while it waits for appends", async () => {
  const { broker, client } = await clientWithTopic();
  const produceLater = async (value: string) => {
    const { next } = await broker.offsets("t");
    let commit = () => {};
    broker.committing = new Promise((resolve) => commit = resolve);
    const answered = produce(client, batchOf(value));
    while ((await broker.offsets("t")).next === next) await new Promise((done) => setTimeout(done));
    return { answered, commit };
  };
  const first = await produceLater("a");
  client.session.finish();
  const second = await produceLater("b");
  first.commit();
  assert.equal((await first.answered).baseOffset, 0);
  await new Promise((resolve) => setTimeout(resolve, 5));
  second.commit();
  assert.equal((await second.answered).baseOffset, 1);
  await client.ended;
});

Deno.test("KafkaSession gives the room for long requests back when groups count a JoinGroup that waits", async () => {
  const headroomBytes = 2 * LONG_REQUEST_BYTES_MIN;
  const longRequests = new MemoryPool(headroomBytes, new RealClock());
  const broker = new MemoryBroker();
  const held = Promise.withResolvers<HeldRequest>();
  const joined = Promise.withResolvers<never>();
  broker.groups.join = (_, request) => (held.resolve(request.held!), joined.promise);
  const client = new TestClient(broker, { longRequests, maxFrameBytes: headroomBytes });
  const answer = client.ask("JoinGroup", 3, {
    groupId: "g",
    sessionTimeoutMs: 10_000,
    memberId: "",
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: new Uint8Array(LONG_REQUEST_BYTES_MIN) }],
  });
  const { bytes, onCounted } = await held.promise;
  assert.ok(bytes > LONG_REQUEST_BYTES_MIN);
  assert.ok(longRequests.usedBytes > 0);
  onCounted();
  assert.equal(longRequests.usedBytes, 0);
  joined.reject(new UnavailableError("it ends"));
  await answer;
  assert.equal(longRequests.usedBytes, 0, "it is given back once");
  client.close();
});

Deno.test("KafkaSession decodes and encodes a message with many elements in several turns", async () => {
  const elements = 5 * ELEMENTS_PER_STEP;
  let taken = 0;
  class CountedTurns extends Scheduler {
    override next(lane: Lane): Promise<void> {
      taken++;
      return super.next(lane);
    }
  }
  // The time is never up.
  const turns = new CountedTurns(Object.assign(new RealClock(), { nowMs: () => 0 }));
  const client = new TestClient(new MemoryBroker(), { turns });
  const topics = Array.from({ length: elements }, (_, i) => ({ name: `t${i}` }));
  const all = await client.ask("Metadata", 4, { topics, allowAutoTopicCreation: false });
  assert.equal(all.topics.length, elements);
  assert.equal(taken, 15, "to decode, to drop repeated names, and to encode");
  const partitions = topics.map((_, partitionIndex) => ({ partitionIndex, timestamp: -1 }));
  await client.ask("ListOffsets", 1, { replicaId: -1, topics: [{ name: "t", partitions }] });
  assert.equal(taken, 25, "also within one topic");
  client.close();
});
