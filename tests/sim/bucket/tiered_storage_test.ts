/**
 * Tests the offloading and rehydration of segments. The topic `t` has four messages per segment.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { DecompressionBudget, messagesOf } from "../../../server/records/mod.ts";
import { isOffloaded, type SegmentInfo } from "../../../server/metadata/mod.ts";
import { jobProblems, tieredStorageProblems } from "../../../server/reports/mod.ts";
import { MergedReader } from "../../../server/features/search/merged_reader.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { keyedBatch, producedBatch } from "../../helpers/records/mod.ts";
import { forgedSegment } from "../../helpers/world/forged_objects.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { DiskCorruption } from "../damage/disk_corruption.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { setUp as setUpQueues } from "../queues/directed.ts";
import { bloat, LONG_HOLDER, readAll } from "../queues/storage.ts";
import { SeededRandom } from "../world/mod.ts";
import { MessageWriter } from "../../../server/protocols/http/common/message_writer.ts";
import { tieredStorageLines } from "../../../server/features/backup/mod.ts";

const LOCAL = "local.retention.bytes=0";
const HOSTS = ["n1", "n2", "n3"];
const DECODER = new TextDecoder();

async function setUp(seed: string, settings = LOCAL, nodes = 3) {
  const bucket = { everyMs: 500, keepMs: 3_600_000 };
  // These tests refer to individual segments. `bucket/folds_test.ts` covers folded ranges.
  const bucketBounds = { foldEntriesMin: Infinity };
  const cluster = await setUpQueues(seed, settings, { bucket, bucketBounds, nodes, keyBytes: 1e6 });
  const { administer, call, clock, machines, partition } = cluster;
  const released = () => partition().segments.filter(isOffloaded).map(({ number }) => number);
  const until = (isDone: () => boolean) => clock.runUntil(isDone, { maxMs: 5 * STEP_MS_MAX });
  let written = 0;
  return {
    ...cluster,
    released,
    until,
    /** Appends consecutive values, starting at 0. Each timestamp is 1000 times the value. */
    write: async (count: number, name = "t") => {
      for (const end = written + count; written < end; written++) {
        const batch = producedBatch({ values: [`${written}`], timestampMs: 1000 * written });
        await call((broker) => broker.openAppends().append(name, batch));
      }
    },
    read: (host = "n1") =>
      administer(async (broker) => {
        const values: string[] = [];
        for (let offset = await broker.logStartOffset("t");;) {
          const found = await broker.fetch("t", { offset, count: 1e9, maxBytes: 1e6 });
          if (found.count === 0) return values.join(" ");
          const records = { bytes: found.bytes, firstOffset: found.firstOffset! };
          for (const { value } of messagesOf(records, { offset })) {
            values.push(DECODER.decode(value ?? undefined));
          }
          offset = records.firstOffset + found.count;
        }
      }, host),
    /** Returns the number of disks that have a replica of the segment. */
    holders: (segment: number) =>
      machines.filter(({ node }) => node?.inspect().store.get(`segment/t/${segment}`)).length,
    objectOf: (segment: number) =>
      cluster.bucket.names().find((name) => name.includes(`/t~1/0/000000000${segment}-`))!,
    set: (settings: Record<string, string | null>) =>
      call((broker) => broker.changeSettings("t", settings)),
    check: async () => {
      const all = await call((broker) => broker.allStatuses());
      const problems = [...all.flatMap(tieredStorageProblems), ...all.flatMap(jobProblems)];
      return [...problems.map(({ text }) => text), ...tieredStorageLines(all[0]!.tieredStorage)]
        .join("\n");
    },
  };
}

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at).join(" ");

Deno.test("Old segments are offloaded from all disks, are readable on every node, and can be rehydrated", async () => {
  const cluster = await setUp("there and back");
  const { ask, check, clock, finish, holders, machines, read, released, set, until } = cluster;
  await cluster.write(17);
  await until(() => holders(1) + holders(2) + holders(3) + holders(4) === 0);
  assert.deepEqual([released(), holders(5)], [[1, 2, 3, 4], 3]);
  assert.match(await check(), /^4 segments .* are only in the bucket\n/);
  assert.equal(JSON.parse(await ask("STATE t")).under_replicated_segments, 0);
  for (const host of HOSTS) assert.equal(await read(host), upTo(17));
  for (let at = 0; at < 17; at++) assert.equal(await ask("GET t"), `OK ${at}`);
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, "client", "n2"));
  for (const [timestamp, offset] of [[-2, 0], [-3, 16], [-4, 16], [-5, 15], [4500, 5], [8000, 8]]) {
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0, timestamp: timestamp! }] }];
    const found = await clock.settle(kafka.ask("ListOffsets", 9, { topics }));
    assert.equal(found.topics[0]!.partitions[0]!.offset, offset, `at ${timestamp}`);
  }

  for (const machine of machines) machine.freeBytes = 1e9;
  await set({ "local.retention.bytes": "-2" });
  await clock.runFor(5000);
  assert.match(await check(), /4 of them are being rehydrated/);
  for (const machine of machines) machine.freeBytes = Infinity;
  await until(() => cluster.partition().segments.every(({ replicas }) => replicas.length === 3));
  assert.match(await check(), /^all segments have local replicas/);
  cluster.bucket.intercept = () => "refused";
  await clock.runFor(200_000);
  assert.deepEqual([holders(1), await read("n3")], [3, upTo(17)]);
  finish();
});

Deno.test("Each local retention limit applies independently to all partitions, and so does its removal", async () => {
  const { clock, finish, machines, set, until, write } = await setUp(
    "limits",
    "partitions=2 local.retention.bytes=1000000 local.retention.ms=30000",
  );
  const released = () =>
    machines[0]!.node!.inspect().metadata.partitions.get("t/1")!.segments.filter(isOffloaded)
      .length;
  await write(13, "t/1");
  await clock.runFor(20_000);
  assert.equal(released(), 0);
  await until(() => released() === 4);
  await clock.runFor(5000);
  await set({ "remote.storage.enable": "false" });
  await until(() => released() === 0);
  finish();
});

Deno.test("local.retention.ms offloads an idle partition completely, even with producer and queue state", async () => {
  const cluster = await setUp("quiet", "local.retention.ms=3000");
  const { bucket, call, clock, finish, holders, leader, partition, say, take } = cluster;
  const once = producedBatch({ producerId: 7n, values: ["once"] });
  const send = () => call((broker) => broker.openAppends().append("t", once));
  await send();
  await cluster.write(1);
  assert.deepEqual(await take("a"), [0, 1]);
  assert.ok(await say("a", "accept", 0, 2));
  await clock.runUntil(() => holders(1) === 0, { maxMs: 30_000 });
  const { length } = partition().segments;
  await clock.runFor(30_000);
  assert.equal(partition().segments.length, length, "seals go on without new records");
  assert.equal(await cluster.read(), "once 0");
  // The next leader loads the producer and queue state without the bucket.
  bucket.intercept = () => "refused";
  leader().kill();
  await clock.runFor(5000);
  assert.equal(await send(), 0);
  assert.deepEqual(await take("a"), []);
  finish();
});

Deno.test("local.retention.bytes seals a segment, and offloads a burst that no further writes follow", async () => {
  const { call, clock, finish, holders, partition } = await setUp(
    "burst",
    "local.retention.bytes=100000 segment.bytes=100000000",
  );
  const batch = producedBatch({ values: ["x".repeat(750_000)] });
  await call((broker) => {
    const appends = broker.openAppends();
    return Promise.all([1, 2, 3].map(() => appends.append("t", batch)));
  });
  await clock.runUntil(() => holders(1) === 0, { maxMs: 30_000 });
  assert.deepEqual(partition().segments.map(({ count }) => count), [3, null]);
  finish();
});

Deno.test("A segment is not offloaded if its object is missing, archived, corrupt or different", async () => {
  const cluster = await setUp("bad objects", "");
  const { bucket, check, clock, finish, objectOf, partition, released, set, until } = cluster;
  await cluster.write(29);
  await until(() => partition().segments[6]!.stored !== null);
  const { objects } = bucket;
  const names = [1, 2, 3, 4, 5, 6].map(objectOf);
  const [missing, archived, damaged, empty, other, good] = names;
  objects.delete(missing!);
  bucket.archive(archived!);
  objects.get(damaged!)!.bytes[250]! ^= 1;
  objects.set(empty!, { ...objects.get(empty!)!, bytes: new Uint8Array(0) });
  objects.set(other!, objects.get(good!)!);
  bucket.intercept = ({ kind, name }) =>
    kind === "put" && names.includes(name) ? "refused" : undefined;
  await set({ "local.retention.bytes": "0" });
  await clock.runFor(20_000);
  assert.deepEqual(released(), [6, 7]);
  // Only an intact object with different records needs an operator, because another cluster may
  // have written it.
  bucket.intercept = () => undefined;
  await until(() => released().length === 6);
  assert.match(
    await check(),
    /^node \d: segments are not offloaded, and remain on local disks: job offload .* was replaced/m,
  );
  objects.delete(other!);
  await until(() => released().length === 7);
  assert.equal(await cluster.read(), upTo(29));
  await clock.runFor(1000);
  assert.doesNotMatch(await check(), /are not offloaded/);
  finish();
});

for (const withIndex of [false, true]) {
  const what = withIndex ? "index" : "block";
  Deno.test(`A forged ${what} with valid CRCs is not offloaded, served or rehydrated`, async () => {
    const cluster = await setUp(`forged ${what}`, "");
    const { bucket, clock, finish, holders, objectOf, partition, released, set, until } = cluster;
    await cluster.write(13);
    await until(() => partition().segments[2]!.stored !== null);
    const name = objectOf(1);
    const genuine = bucket.objects.get(name)!;
    const forged = { ...genuine, bytes: forgedSegment(genuine.bytes, { withIndex }) };
    bucket.objects.set(name, forged);
    bucket.intercept = (request) =>
      request.kind === "put" && request.name === name ? "refused" : undefined;
    await set({ "local.retention.bytes": "0" });
    await clock.runFor(10_000);
    assert.deepEqual(released(), [2, 3]);

    bucket.objects.set(name, genuine);
    await until(() => holders(1) === 0);
    bucket.objects.set(name, forged);
    for (const host of HOSTS) await assert.rejects(cluster.read(host), /SHA-256/);
    await set({ "local.retention.bytes": "-2" });
    await until(() => released().length === 1);
    await clock.runFor(10_000);
    assert.deepEqual(released(), [1]);

    bucket.objects.set(name, genuine);
    await until(() => released().length === 0);
    assert.equal(await cluster.read(), upTo(13));
    finish();
  });
}

Deno.test("A bucket outage affects only offloaded data: appends continue after a failover, and so do other partitions", async () => {
  const cluster = await setUp("silent bucket", `partitions=2 ${LOCAL}`);
  const { bucket, call, clock, finish, leader, released, until, write } = cluster;
  const once = producedBatch({ producerId: 7n, values: ["once"] });
  const send = () => call((broker) => broker.openAppends().append("t", once));
  const response = await send();
  await write(16);
  await write(1, "t/1");
  await until(() => released().length >= 2);
  bucket.intercept = () => "slow";
  leader().kill();
  await clock.runFor(5000);
  assert.deepEqual(await send(), response);
  const { host } = cluster.machines.find(({ state }) => state === "up")!;
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, "client", host));
  const fetch = async (...offsets: number[]) => {
    const partitions = offsets.map((fetchOffset, partition) => ({
      partition,
      fetchOffset,
      partitionMaxBytes: 1e6,
    }));
    const request = { minBytes: 1, maxWaitMs: 500, topics: [{ topic: "t", partitions }] };
    const { responses } = await clock.settle(kafka.ask("Fetch", 11, request));
    return responses[0]!.partitions.map(({ errorCode, highWatermark, records }, at) =>
      errorCode ||
      (records!.length > 0 ? "messages" : highWatermark > offsets[at]! ? "later" : "end")
    );
  };
  const old = 4 * (released()[0]! - 1);
  const startMs = clock.nowMs();
  assert.deepEqual(await fetch(old, 0), ["later", "messages"]);
  assert.ok(clock.nowMs() - startMs < 100);
  await clock.runFor(5000);
  assert.deepEqual(await fetch(old, 0), [ERROR_CODES.NOT_LEADER_OR_FOLLOWER, "messages"]);
  bucket.intercept = () => undefined;
  await clock.runFor(bucket.longMs.max + 2000);
  assert.deepEqual(await fetch(old), ["messages"]);
  finish();
});

Deno.test("One Fetch or HTTP read loads the offloaded data of many partitions concurrently", async () => {
  const cluster = await setUp("together", `partitions=20 ${LOCAL}`);
  const { bucket, clock, finish, machines, until, write } = cluster;
  const all = machines[0]!.node!.inspect().metadata.topics.get("t")!.partitions;
  for (const { name } of all) await write(9, name);
  await until(() => all.every(({ segments }) => isOffloaded(segments[0]!)));
  bucket.latencyMs = { min: 25, max: 25 };
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, "client", "n1"));
  const partitions = all.map(({ index }) => ({
    partition: index,
    fetchOffset: 0,
    partitionMaxBytes: 1e6,
  }));
  const request = { minBytes: 1, maxWaitMs: 5000, topics: [{ topic: "t", partitions }] };
  const startMs = clock.nowMs();
  const { responses } = await clock.settle(kafka.ask("Fetch", 11, request));
  assert.equal(responses[0]!.partitions.filter(({ records }) => records!.length > 0).length, 20);
  assert.ok(clock.nowMs() - startMs < 200, `${clock.nowMs() - startMs} ms`);
  await cluster.administer(async (broker) => {
    const startMs = clock.nowMs();
    const scheduler = clock.scheduler;
    const reader = new MergedReader({
      newWriter: () => new MessageWriter(),
      broker,
      scheduler,
      decompression: new DecompressionBudget(clock),
      filter: null,
      isBackward: false,
      topic: { name: "t", topicId: (await broker.listOffsets("t")).topicId },
      places: new Map(all.map(({ index }) => [index, 0])),
    });
    const first = JSON.parse(new TextDecoder().decode((await reader.next())!.found!));
    assert.equal(Date.parse(first.timestamp), 0);
    assert.ok(clock.nowMs() - startMs < 200, `${clock.nowMs() - startMs} ms`);
    let count = 1;
    while (await reader.next() !== null) count++;
    assert.equal(count, 20 * 9);
  }, "n2");
  finish();
});

Deno.test("An open transaction is not offloaded, and an offloaded aborted transaction is still filtered", async () => {
  const cluster = await setUp("aborted");
  const { call, clock, finish, read, released, until, write } = cluster;
  const calls = (broker: unknown) => (broker as ClusterBroker).transactionAdmin;
  const start = { timeoutMs: 10 * STEP_MS_MAX, owner: "" };
  const run = async (transactionalId: string, isCommit: boolean, between: () => Promise<void>) => {
    const producer = await call((broker) => calls(broker).init(transactionalId, start));
    const batch = producedBatch({ ...producer, values: [transactionalId], isTransactional: true });
    await call((broker) =>
      broker.openAppends().append("t", batch, { transactionalId, mayAdd: true })
    );
    await between();
    await call((broker) => calls(broker).end(producer, { isCommit, isAwaited: true }));
  };
  await write(4);
  await run("lost", false, async () => {
    await write(12);
    await clock.runFor(5000);
    assert.deepEqual(released(), [1]);
  });
  await run("kept", true, () => write(12));
  await write(8);
  await until(() => released().length >= 6);
  assert.equal(await read("n1"), upTo(36).replace("15", "15 kept"));
  // This node has not loaded the abort yet.
  cluster.bucket.latencyMs = { min: 25, max: 25 };
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, "client", "n2"));
  const topics = [{
    topic: "t",
    partitions: [{ partition: 0, fetchOffset: 4, partitionMaxBytes: 1e6 }],
  }];
  const request = { minBytes: 1, maxWaitMs: 5000, isolationLevel: 1, topics };
  const { records } = (await clock.settle(kafka.ask("Fetch", 11, request))).responses[0]!
    .partitions[0]!;
  assert.ok(records!.length > 0);
  assert.doesNotMatch(DECODER.decode(records as Uint8Array), /lost/);
  finish();
});

Deno.test("A queue waits for an offloaded delay list, and loses no message", async () => {
  const cluster = await setUp("lists");
  const { bucket, delay, finish, leader, partition, put, released, report, say, take } = cluster;
  await delay(60_000, 60_001, 60_002, 60_003);
  await cluster.wait(100);
  assert.deepEqual(await take("a"), []);
  for (let first = 4; first < 20; first += 4) {
    await put(4);
    assert.equal((await take("a")).length, 4);
    assert.ok(await say("a", "accept", first, first + 4));
  }
  await cluster.until(() => released().includes(partition().listsFrom!));
  const objects = new Map(bucket.objects);
  for (const segment of released()) bucket.objects.delete(cluster.objectOf(segment));
  leader().kill();
  await cluster.clock.runFor(70_000);
  assert.deepEqual([await take("a"), (await report()).lostTotal], [[], 0]);
  for (const [name, object] of objects) bucket.objects.set(name, object);
  await cluster.wait(5000);
  assert.deepEqual([...await take("a"), ...await take("a")], [0, 1, 2, 3]);
  finish();
});

Deno.test("Old queue state records are removed from offloaded segments, and a delay list is copied from them", async () => {
  const cluster = await setUp("old records");
  const { clock, delay, finish, leader, partition, put, released, report, take, until } = cluster;
  await delay(40_000, 40_001, 40_002);
  await put(1);
  assert.deepEqual(await take(LONG_HOLDER), [3]);
  await cluster.wait(100);
  for (let round = 0; round < 2; round++) {
    await put(4);
    assert.ok(await cluster.say(LONG_HOLDER, "renew", 3));
  }
  await until(() => released().includes(partition().listsFrom!));
  await bloat(cluster, 3);
  await put(4);
  const isDone = (segment: SegmentInfo) => segment.generation > 0 && isOffloaded(segment);
  await until(() => partition().segments.some(isDone));
  assert.deepEqual(partition().segments.filter(({ stateBytes }) => stateBytes), []);
  assert.equal((await readAll(cluster)).length, 16);
  leader().kill();
  await clock.runFor(45_000);
  const got = [...await take("b"), ...await take("b")];
  assert.deepEqual([got.length, (await report()).lostTotal], [15, 0]);
  finish();
});

Deno.test("A compacted topic is cleaned from the bucket, and its compacted segments are offloaded", async () => {
  const cluster = await setUp(
    "compacted",
    `${LOCAL} cleanup.policy=compact min.cleanable.dirty.ratio=0`,
  );
  const { call, finish, partition, read, until } = cluster;
  const write = async (...texts: string[]) => {
    for (const text of texts) {
      const rows = text.split(" ").map((row) => ({
        key: row[0]!,
        value: row[1] ? row : null,
        timestampMs: 0,
      }));
      await call((broker) => broker.openAppends().append("t", keyedBatch(rows)));
    }
  };
  const isDone = (offset: number) =>
    partition().compaction.cleanedBefore >= offset && isOffloaded(partition().segments[0]!);
  await write("a1 b1 c1 d1", "e1 f1 g1 h1", "i1 j1 k1 l1");
  await until(() => isDone(8));
  await write("a2 b e2 f2", "w1 x1 y1 z1");
  await until(() => isDone(16));
  assert.ok(partition().segments[0]!.generation > 0);
  for (const host of HOSTS) {
    assert.equal(await read(host), "c1 d1 g1 h1 i1 j1 k1 l1 a2  e2 f2 w1 x1 y1 z1");
  }
  finish();
});

Deno.test("A segment is restored from the bucket if the node of its only replica is removed", async () => {
  const cluster = await setUp("only replica", "replication.factor=1", 4);
  const { clock, machines, partition, until } = cluster;
  await cluster.write(17);
  await until(() => partition().segments[3]!.stored !== null);
  const holderOf = (index: number) => machines[partition().segments[index]!.replicas[0]! - 1]!;
  const lost = [0, 1, 2, 3].map(holderOf).find((machine) =>
    machine.nodeId > 1 && machine !== cluster.leader()
  )!;
  lost.kill();
  await clock.runFor(3000);
  assert.equal(await cluster.read(), upTo(17));
  await cluster.removeNode(lost.nodeId);
  await until(() => !machines[0]!.node!.inspect().metadata.nodes.has(lost.nodeId));
  cluster.bucket.intercept = () => "refused";
  await cluster.write(1);
  assert.equal(await cluster.read("n1"), upTo(18));
  cluster.finish();
});

Deno.test("A segment is restored from the bucket if its only replica is corrupt", async () => {
  const cluster = await setUp("corrupt replica", "", 1);
  const { ask, clock, machines: [machine], partition, read, until } = cluster;
  assert.equal(await ask("PUT t a-value-to-be-found"), "OK");
  await cluster.write(4);
  await until(() => partition().segments[0]!.stored !== null);
  await clock.runFor(5000);
  const found = new TextEncoder().encode("a-value-to-be-found");
  assert.ok(new DiskCorruption(new SeededRandom("rot")).flipIn(machine!, found));
  assert.equal(await read(), `a-value-to-be-found ${upTo(4)}`);
  assert.equal(machine!.node!.inspect().store.get("segment/t/1")!.damage.length, 1);
  await clock.runFor(5000);
  cluster.bucket.intercept = () => "refused";
  assert.deepEqual(machine!.node!.inspect().store.get("segment/t/1")!.damage, []);
  assert.equal(await read(), `a-value-to-be-found ${upTo(4)}`);
  machine!.kill();
});
