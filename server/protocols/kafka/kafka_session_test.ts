import { type Lane, Scheduler } from "../../../world/mod.ts";
import assert from "node:assert/strict";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { MemoryPool, UnavailableError } from "../../common/mod.ts";
import { DisconnectError, LARGE_REQUEST_BYTES_MIN } from "../mod.ts";
import type { HeldRequest } from "../../features/groups/mod.ts";
import { ELEMENTS_PER_STEP, ERROR_CODES } from "./codec/mod.ts";
import { decodeResponse } from "./client/mod.ts";
import { TestClient } from "../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const batchOf = (...values: string[]) => producedBatch({ values });

async function clientWithTopic(partitions = 1) {
  const broker = await NODES.start();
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

Deno.test("KafkaSession stores batches and serves them unchanged", async () => {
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

Deno.test("KafkaSession handles Produce requests concurrently and responds in order", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const first = produce(client, batchOf("a"));
  const second = produce(client, batchOf("b"));
  const behind = client.ask("ListOffsets", 7, {
    topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  });
  while ((await broker.listOffsets("t")).highWatermark < 2) {
    await new Promise((resolve) => setTimeout(resolve));
  }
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
  const results = (await first).responses[0]!.partitionResponses;
  assert.deepEqual(results.map(({ index }) => index), partitionData.map(({ index }) => index));
  assert.deepEqual([results.at(-1)!.baseOffset, (await second).baseOffset], [0, 1]);
});

Deno.test("KafkaSession completes a waiting Fetch when records arrive", async () => {
  const { broker, client } = await clientWithTopic(2);
  const other = new TestClient(broker);
  const topics = [fetchFrom(0), fetchFrom(0, 1)];
  const waiting = client.ask("Fetch", 11, { maxWaitMs: 60_000, minBytes: 1, topics });
  await produce(other, batchOf("a"), 1);
  const { responses } = await waiting;
  assert.deepEqual(responses.map(({ partitions }) => partitions[0]?.highWatermark), [0, 1]);
});

Deno.test("KafkaSession cancels a waiting Fetch when the client disconnects", async () => {
  const { broker } = await clientWithTopic();
  const client = new TestClient(broker);
  let waits = 0;
  const growth = broker.waitForData.bind(broker);
  broker.waitForData = (...wanted) => (waits++, growth(...wanted));
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [fetchFrom(0)] };
  const ask = () => client.ask("Fetch", 11, request).catch(() => "unanswered");
  const startMs = performance.now();
  const results = [ask()];
  while (waits === 0) await new Promise((resolve) => setTimeout(resolve));
  // Requests that arrive during the wait are also read.
  for (let i = 0; i < 2; i++) {
    results.push(ask());
    await new Promise((resolve) => setTimeout(resolve));
  }
  client.close();
  await client.ended;
  assert.ok(performance.now() - startMs < 30_000, "it doesn't wait until the time is up");
  await Promise.all(results);
});

Deno.test("KafkaSession responds to requests that arrive while a Fetch waits", async () => {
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

Deno.test("KafkaSession responds to a request that arrives while it yields after a Fetch", async () => {
  const { broker } = await clientWithTopic();
  const scheduler = new RealClock().scheduler;
  const rests: (() => void)[] = [];
  scheduler.rest = () => new Promise((resolve) => rests.push(resolve));
  Object.defineProperty(scheduler, "isTimeUp", { get: () => true });
  const client = new TestClient(broker, { scheduler });
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [fetchFrom(0)] };
  const waiting = client.ask("Fetch", 11, request);
  await new Promise((resolve) => setTimeout(resolve, 5));
  await broker.openAppends().append("t", batchOf("a"));
  await waiting;
  // The read-ahead that started during the Fetch receives this request.
  const next = client.ask("Metadata", 7, { topics: null });
  await new Promise((resolve) => setTimeout(resolve, 5));
  assert.equal(rests.length, 1);
  rests[0]!();
  const timer = setTimeout(() => client.close(), 5000);
  assert.equal((await next).topics.length, 1, "it doesn't wait for more bytes");
  clearTimeout(timer);
});

Deno.test("KafkaSession completes a Fetch immediately if a partition has an error", async () => {
  const { client } = await clientWithTopic();
  const topics = [fetchFrom(0), fetchFrom(0, 7), fetchFrom(5)];
  const { responses } = await client.ask("Fetch", 11, { maxWaitMs: 60_000, minBytes: 1, topics });
  assert.deepEqual(responses.map(({ partitions }) => partitions[0]?.errorCode), [
    ERROR_CODES.NONE,
    ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    ERROR_CODES.OFFSET_OUT_OF_RANGE,
  ]);
});

Deno.test("KafkaSession accepts a topic id instead of a name in a Fetch", async () => {
  const { broker, client } = await clientWithTopic();
  await produce(client, batchOf("a"));
  const topic = broker.describeTopics()[0]!.topicId;
  const topics = [{ ...fetchFrom(0), topic }];
  const { responses: [found] } = await client.ask("Fetch", 12, { minBytes: 1, topics });
  assert.equal(found?.topic, topic);
  assert.equal(found?.partitions[0]?.highWatermark, 1);
});

Deno.test("KafkaSession completes a Fetch without partitions immediately", async () => {
  const { client } = await clientWithTopic();
  const request = { maxWaitMs: 60_000, minBytes: 1, topics: [] };
  assert.deepEqual((await client.ask("Fetch", 11, request)).responses, []);
});

Deno.test("KafkaSession fetches from all partitions, and returns one batch if the size limit is small", async () => {
  const { client } = await clientWithTopic(2);
  for (const partition of [0, 1]) await produce(client, batchOf("a".repeat(1000)), partition);
  const topics = [fetchFrom(1), fetchFrom(0), fetchFrom(0, 1)];
  const { responses } = await client.ask("Fetch", 11, { maxBytes: 10, minBytes: 1, topics });
  const found = responses.map(({ partitions }) => partitions[0]!);
  assert.deepEqual(found.map(({ records }) => records!.length > 0), [false, true, false]);
  assert.deepEqual(found.map(({ highWatermark }) => highWatermark), [1, 1, 1]);
});

Deno.test("KafkaSession retries a waiting Fetch only when there are new records", async () => {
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

Deno.test("KafkaSession rereads the same records only a few times while a Fetch waits for minBytes", async () => {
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

Deno.test("KafkaSession holds large batches only while memory is available", async () => {
  const { broker } = await clientWithTopic(2);
  for (const partition of ["t", "t/1"]) {
    await broker.openAppends().append(partition, batchOf("a".repeat(2e6)));
  }
  const largeMessages = new MemoryPool(3e6, new RealClock());
  const client = new TestClient(broker, { largeMessages });
  const fetchBoth = async () => {
    const topics = [fetchFrom(0), fetchFrom(0, 1)];
    const { responses } = await client.ask("Fetch", 11, { maxBytes: 1e7, minBytes: 1, topics });
    return responses.map(({ partitions }) => partitions[0]!.records!.length > 0);
  };
  assert.deepEqual(await fetchBoth(), [true, false]);
  assert.equal(largeMessages.usedBytes, 0, "all room was given back");
  const other = largeMessages.charge(3e6, { owner: "other" });
  let expectsResponse = false;
  const waiting = fetchBoth().finally(() => expectsResponse = true);
  await new Promise((resolve) => setTimeout(resolve));
  assert.equal(expectsResponse, false);
  other.release();
  assert.deepEqual(await waiting, [true, false]);
});

Deno.test("KafkaSession yields while it handles a request with many partitions", async () => {
  const { broker } = await clientWithTopic();
  // Each clock read advances the time, so the test doesn't depend on the host's speed.
  let nowMs = 0;
  const clock = Object.assign(new RealClock(), { nowMs: () => nowMs += 0.05 });
  const client = new TestClient(broker, { scheduler: clock.scheduler });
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

Deno.test("KafkaSession rejects each corrupt batch with its own error", async () => {
  const { client } = await clientWithTopic();
  const corrupt = batchOf("a");
  corrupt[corrupt.length - 2]! ^= 1;
  assert.equal((await produce(client, corrupt)).errorCode, ERROR_CODES.CORRUPT_MESSAGE);
  const old = batchOf("a");
  old[16] = 1;
  const { errorCode, errorMessage } = await produce(client, old);
  assert.equal(errorCode, ERROR_CODES.INVALID_RECORD);
  assert.match(errorMessage ?? "", /Use a client from 2017 or later/);
  const large = batchOf("a".repeat(950_000));
  assert.equal((await produce(client, large)).errorCode, ERROR_CODES.MESSAGE_TOO_LARGE);
});

Deno.test("KafkaSession closes the connection after a malformed request", async () => {
  const client = new TestClient(await NODES.start());
  await client.send(Uint8Array.of(0, 0, 0, 4, 0, 99, 0, 0));
  await assert.rejects(client.ended, DisconnectError);
});

Deno.test("KafkaSession closes the connection after an oversized request and reports the reason", async () => {
  const client = new TestClient(await NODES.start());
  await client.send(Uint8Array.of(0x7f, 0, 0, 0));
  await assert.rejects(client.ended, /request of 2130706432 bytes exceeds the limit of 1000000/);
});

Deno.test("KafkaSession responds to an oversized Produce request and stores the batches that fit", async () => {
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
      ERROR_CODES.NOT_LEADER_OR_FOLLOWER, // retriable, because this batch fits into the next request
      ERROR_CODES.NONE,
    ]);
    assert.equal((await produce(client, batchOf("b"))).baseOffset, 1, "the connection goes on");
    assert.deepEqual(broker.postponed, ["t/3", "t/3 is answered"]);
    client.close();
    await client.ended;
  }
});

Deno.test("KafkaSession keeps reading an oversized request, and disconnects if it is malformed", async () => {
  const client = new TestClient(await NODES.start());
  // Produce version 9, with a client id that exceeds the size limit for non-batch fields.
  await client.send(Uint8Array.of(0x3f, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 1, 0, 4));
  while (client.session.progress < 2) await new Promise((resolve) => setTimeout(resolve));
  assert.ok(client.session.isMidRequest);
  await client.send(new Uint8Array(100).fill(0xff));
  await assert.rejects(client.ended, DisconnectError);
});

Deno.test("KafkaSession reports which client is too old and how to fix it", async () => {
  const client = new TestClient(await NODES.start());
  const oldProduce = [0, 0, 0, 1, 0, 0, 0, 7, 0, 3, ...new TextEncoder().encode("old")];
  await assert.rejects(client.exchange(Uint8Array.from(oldProduce)));
  await assert.rejects(
    client.ended,
    /client id "old": Version 1 of API Produce .*supported: 3 to 12.*upgrade the client/,
  );
});

Deno.test("KafkaSession blames an old version only if a newer one is supported", async () => {
  const cases = [
    [[0, 43, 0, 2], /The API with key 43 is not supported in any version\.$/], // ElectLeaders
    [[0, 0, 0, 30], /Version 30 of API Produce is not supported \(supported: 3 to 12\)\.$/],
  ] as const;
  for (const [keyAndVersion, reason] of cases) {
    const client = new TestClient(await NODES.start());
    await assert.rejects(client.exchange(Uint8Array.of(...keyAndVersion, 0, 0, 0, 7, 0, 0)));
    await assert.rejects(client.ended, reason);
  }
});

Deno.test("KafkaSession reports no part of a SASL token that arrives in place of a request", async () => {
  for (const user of ["alice", "A", ""]) {
    const reasons = [];
    for (const password of ["the-first-password", "another-long-secret"]) {
      const client = new TestClient(await NODES.start());
      await assert.rejects(client.exchange(new TextEncoder().encode(`\0${user}\0${password}`)));
      reasons.push(await client.ended.then(() => "", (error) => error.message));
    }
    assert.equal(reasons[0], reasons[1]);
    assert.match(reasons[0], /SaslAuthenticate/);
  }
});

Deno.test("KafkaSession responds to an unsupported ApiVersions version with the supported versions", async () => {
  const client = new TestClient(await NODES.start());
  const request = Uint8Array.of(0, 18, 0, 99, 0, 0, 0, 1);
  const header = { api: "ApiVersions", version: 0, clientId: null, correlationId: 1 } as const;
  const { apiKeys, errorCode } = decodeResponse(header, await client.exchange(request));
  assert.equal(errorCode, ERROR_CODES.UNSUPPORTED_VERSION);
  assert.ok(apiKeys.some(({ apiKey, minVersion }) => apiKey === 0 && minVersion === 0));
});

Deno.test("KafkaSession releases the reservation of a large ApiVersions request", async () => {
  const lengthBytes = 2 * LARGE_REQUEST_BYTES_MIN;
  const largeRequests = new MemoryPool(lengthBytes, new RealClock());
  const client = new TestClient(await NODES.start(), {
    largeRequests,
    maxFrameBytes: lengthBytes,
  });
  const request = new Uint8Array(lengthBytes);
  request.set([0, 18, 0, 99]);
  await client.exchange(request);
  assert.equal(largeRequests.usedBytes, 0);
});

Deno.test("KafkaSession returns a coordinator for each group and transactional id", async () => {
  const client = new TestClient(await NODES.start());
  const find = async (keyType: number) => {
    const request = { coordinatorKeys: ["a", "b"], keyType };
    const { coordinators } = await client.ask("FindCoordinator", 4, request);
    return coordinators.map(({ errorCode, key, nodeId }) => [key, nodeId, errorCode]);
  };
  assert.deepEqual(await find(0), [["a", 1, ERROR_CODES.NONE], ["b", 1, ERROR_CODES.NONE]]);
  assert.deepEqual(await find(1), await find(0));
  assert.equal((await find(9))[0]![2], ERROR_CODES.INVALID_REQUEST);
});

Deno.test("KafkaSession accepts a manual replica assignment only if it lists exactly the cluster's nodes", async () => {
  const client = new TestClient(await NODES.start());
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

Deno.test("KafkaSession rejects DeleteRecords with an invalid offset", async () => {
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

Deno.test("KafkaSession rejects DeleteRecords only if the cleanup policy is compact alone", async () => {
  for (const value of ["compact", "compact,delete", ""]) {
    const client = new TestClient(await NODES.start());
    const configs = [{ name: "cleanup.policy", value }];
    await client.ask("CreateTopics", 7, {
      topics: [{ name: "t", numPartitions: 1, replicationFactor: -1, configs }],
    });
    await produce(client, batchOf("a"));
    const partitions = [0, 1].map((partitionIndex) => ({ partitionIndex, offset: -1 }));
    const { topics } = await client.ask("DeleteRecords", 2, {
      topics: [{ name: "t", partitions }],
    });
    assert.deepEqual(topics[0]!.partitions.map(({ errorCode }) => errorCode), [
      value === "compact" ? ERROR_CODES.POLICY_VIOLATION : ERROR_CODES.NONE,
      ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
  }
});

Deno.test("KafkaSession releases the response memory if a Fetch fails", async () => {
  const responses = new MemoryPool(1e7, new RealClock());
  const topicName = () => Promise.reject(new UnavailableError("this node is starting"));
  const broker = Object.assign(await NODES.start(), { topicName, emptyFetchFrom: () => null });
  const client = new TestClient(broker, { responses });
  const topic = "0b5a3c1e-0000-5000-8000-000000000001";
  const topics = [fetchFrom(0), { ...fetchFrom(0), topic }];
  await assert.rejects(client.ask("Fetch", 11, { maxBytes: 1e6, minBytes: 1, topics }));
  await assert.rejects(client.ended, UnavailableError);
  assert.equal(responses.usedBytes, 0);
});

Deno.test("KafkaSession reports the throttle time to clients", async () => {
  const { broker } = await clientWithTopic();
  let passed = 0;
  const client = new TestClient(broker, {
    delayMs: (bytes) => bytes > 10 ? 1234 : 0,
    beginExemption: () => passed++,
  });
  const { throttleTimeMs, responses } = await client.ask("Fetch", 11, { topics: [fetchFrom(0)] });
  assert.deepEqual([throttleTimeMs, responses.length, passed], [1234, 1, 0]);
  // A member over quota must not be removed from its group.
  const heartbeat = { groupId: "g", generationId: 1, memberId: "m" };
  assert.equal((await client.ask("Heartbeat", 3, heartbeat)).throttleTimeMs, 0);
  assert.equal(passed, 1);
});

Deno.test("KafkaSession disconnects its client while the node isn't serving", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const produced = produce(client, batchOf("a"));
  while ((await broker.listOffsets("t")).highWatermark < 1) {
    await new Promise((resolve) => setTimeout(resolve));
  }
  broker.isNotServing = true;
  const rejected = assert.rejects(produce(client, batchOf("b")));
  await new Promise((resolve) => setTimeout(resolve, 5));
  commit();
  assert.equal((await produced).baseOffset, 0, "what was begun is answered");
  await rejected;
  await client.ended;
});

Deno.test("KafkaSession limits a Fetch response to a few seconds of the user's quota", async () => {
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

Deno.test("KafkaSession.finish() responds to the requests that were already read", async () => {
  const { broker, client } = await clientWithTopic();
  let commit = () => {};
  broker.committing = new Promise((resolve) => commit = resolve);
  const produced = produce(client, batchOf("a"));
  while ((await broker.listOffsets("t")).highWatermark < 1) {
    await new Promise((resolve) => setTimeout(resolve));
  }
  client.session.finish();
  commit();
  assert.equal((await produced).baseOffset, 0);
  await client.ended;
});

Deno.test("KafkaSession.finish() also responds to requests that it reads while waiting for appends", async () => {
  const { broker, client } = await clientWithTopic();
  const produceLater = async (value: string) => {
    const { highWatermark: next } = await broker.listOffsets("t");
    let commit = () => {};
    broker.committing = new Promise((resolve) => commit = resolve);
    const answered = produce(client, batchOf(value));
    while ((await broker.listOffsets("t")).highWatermark === next) {
      await new Promise((done) => setTimeout(done));
    }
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

Deno.test("KafkaSession releases a large JoinGroup's reservation and buffer once the coordinator accounts for it", async () => {
  const headroomBytes = 2 * LARGE_REQUEST_BYTES_MIN;
  const largeRequests = new MemoryPool(headroomBytes, new RealClock());
  const broker = await NODES.start();
  const held = Promise.withResolvers<HeldRequest>();
  const joined = Promise.withResolvers<never>();
  broker.groups.join = (_, request) => (held.resolve(request.held!), joined.promise);
  const client = new TestClient(broker, { largeRequests, maxFrameBytes: headroomBytes });
  const response = client.ask("JoinGroup", 3, {
    groupId: "g",
    sessionTimeoutMs: 10_000,
    memberId: "",
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: new Uint8Array(LARGE_REQUEST_BYTES_MIN) }],
  });
  const { bytes, onCharged } = await held.promise;
  assert.ok(bytes < 1000 && client.session.bufferedBytes > LARGE_REQUEST_BYTES_MIN);
  assert.ok(largeRequests.usedBytes > 0);
  onCharged();
  assert.equal(client.session.bufferedBytes, 4096);
  assert.equal(largeRequests.usedBytes, 0);
  joined.reject(new UnavailableError("it ends"));
  await response;
  assert.equal(largeRequests.usedBytes, 0, "it is given back once");
  client.close();
});

Deno.test("KafkaSession decodes and encodes a message with many elements over several event loop turns", async () => {
  const elements = 5 * ELEMENTS_PER_STEP;
  let taken = 0;
  class CountedTurns extends Scheduler {
    override next(lane: Lane): Promise<void> {
      taken++;
      return super.next(lane);
    }
  }
  // The time slice never expires.
  const turns = new CountedTurns(Object.assign(new RealClock(), { nowMs: () => 0 }));
  const client = new TestClient(await NODES.start(), { scheduler: turns });
  const topics = Array.from({ length: elements }, (_, i) => ({ name: `t${i}` }));
  const all = await client.ask("Metadata", 4, { topics, allowAutoTopicCreation: false });
  assert.equal(all.topics.length, elements);
  assert.equal(taken, 15, "to decode, to drop repeated names, and to encode");
  const partitions = topics.map((_, partitionIndex) => ({ partitionIndex, timestamp: -1 }));
  await client.ask("ListOffsets", 1, { replicaId: -1, topics: [{ name: "t", partitions }] });
  assert.equal(taken, 25, "also within one topic");
  client.close();
});
