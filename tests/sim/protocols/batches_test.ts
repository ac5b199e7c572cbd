import assert from "node:assert/strict";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { readTopic } from "../checks/replicas_checker.ts";
import {
  batchesIn,
  decodeBatchHeader,
  type Message,
  readMessages,
} from "../../../server/records/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { SeededRandom } from "../world/mod.ts";

/** Produces a batch, and returns the offset of its first message. */
async function produce(
  client: SimKafkaClient,
  values: readonly string[],
  timestampMs: number,
): Promise<number> {
  const records = producedBatch({ values, timestampMs });
  const { responses } = await client.ask("Produce", 9, {
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name: "t", partitionData: [{ index: 0, records }] }],
  });
  const { baseOffset, errorCode } = responses[0]!.partitionResponses[0]!;
  assert.equal(errorCode, 0);
  return baseOffset;
}

Deno.test("A batch is never split across segments or replicas, and every message can be fetched", async () => {
  const cluster = await startedCluster("batches");
  const { ask, clock, finish, machines } = cluster;
  assert.equal(await ask("REGISTER t"), "OK");
  const clients: SimKafkaClient[] = [];
  for (const { host } of machines) {
    clients.push(await clock.settle(SimKafkaClient.connect(cluster, "client", host)));
  }
  const expected: string[] = [];
  /** The base offset of each batch or text message, and the time before it was sent. */
  const begins: { offset: number; messages: number; sentMs: number }[] = [];
  for (let round = 0; round < 40; round++) {
    await clock.runFor(20);
    const messages = round % 3 === 2 ? 1 : 1 + round % 7;
    const values = Array.from({ length: messages }, (_, i) => `${round} ${i}`);
    const sentMs = Math.round(clock.wallMs());
    begins.push({ offset: expected.length, messages, sentMs });
    if (round % 3 === 2) {
      assert.equal(await ask(`PUT t ${values[0]}`), "OK");
      assert.equal(await ask("GET t"), `OK ${expected[Math.floor(round / 3)]}`);
    } else {
      const client = clients[round % clients.length]!;
      const offset = await clock.settle(produce(client, values, sentMs));
      assert.equal(offset, expected.length);
    }
    expected.push(...values);
  }

  // A node that was down also catches up in complete batches.
  const partition = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  const follower = machines.find(({ nodeId }) =>
    nodeId !== 1 && nodeId !== openSegmentOf(partition()).leader
  )!;
  follower.kill();
  for (let i = 0; i < 6; i++) {
    const values = [`late ${i}`, "and", "more"];
    begins.push({ offset: expected.length, messages: 3, sentMs: Math.round(clock.wallMs()) });
    await clock.settle(produce(clients[0]!, values, Math.round(clock.wallMs())));
    expected.push(...values);
    await clock.runFor(20);
  }
  follower.start();
  await clock.runUntil(() => follower.node !== null, { maxMs: STEP_MS_MAX });
  await clock.runFor(5000);
  const { entries, problems } = await clock.settle(readTopic(machines, partition()));
  assert.deepEqual(problems, []);
  assert.deepEqual(entries, expected);
  const starts = new Set(begins.map(({ offset }) => offset));
  for (const { baseOffset } of partition().segments) {
    assert.ok(starts.has(baseOffset) || baseOffset === expected.length, `a cut at ${baseOffset}`);
  }

  for (const { host } of machines) {
    const client = await clock.settle(SimKafkaClient.connect(cluster, "client", host));
    const placeOf = async (timestamp: number) => {
      const topics = [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }];
      const found = await clock.settle(client.ask("ListOffsets", 7, { topics }));
      const { errorCode, offset } = found.topics[0]!.partitions[0]!;
      return [offset, errorCode];
    };
    for (const [index, { messages, offset, sentMs }] of begins.entries()) {
      const inside = offset + Math.floor(messages / 2);
      const { highWatermark, records, values } = await clock.settle(client.fetch("t", inside));
      assert.equal(values[0], expected[inside]);
      assert.equal(decodeBatchHeader(records!).baseOffset, offset);
      assert.ok(highWatermark > inside && highWatermark <= expected.length);
      assert.deepEqual(await placeOf(sentMs), [offset, 0], `round ${index} by time`);
    }
    assert.deepEqual(await placeOf(-3), [begins.at(-1)!.offset, 0], "the largest timestamp");
    const { topics } = await clock.settle(client.ask("OffsetForLeaderEpoch", 4, {
      topics: [{ topic: "t", partitions: [{ partition: 0, leaderEpoch: 1 }] }],
    }));
    const { endOffset, leaderEpoch } = topics[0]!.partitions[0]!;
    assert.deepEqual([endOffset, leaderEpoch], [expected.length, 1]);
  }
  finish();
});

/** Returns all messages that a Kafka consumer reads, starting at an offset. */
async function consume(client: SimKafkaClient, from: number, end: number): Promise<Message[]> {
  const found: Message[] = [];
  for (let offset = from; offset < end; offset = found.at(-1)!.offset + 1) {
    const { responses } = await client.ask("Fetch", 11, {
      minBytes: 1,
      maxWaitMs: 100,
      maxBytes: 1e6,
      topics: [{
        topic: "t",
        partitions: [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 1e6 }],
      }],
    });
    const records = responses[0]!.partitions[0]!.records!;
    const messages = [...batchesIn(records)].flatMap((batch) => [...readMessages(batch)]);
    found.push(...messages.filter((message) => message.offset >= offset));
  }
  return found;
}

Deno.test("A timestamp lookup finds the first message at or after the timestamp, even with skewed producer clocks", async () => {
  const cluster = await startedCluster("times", { shape: { maxSegmentEntries: 30 } });
  const { ask, clock, finish } = cluster;
  assert.equal(await ask("REGISTER t"), "OK");
  const client = await clock.settle(SimKafkaClient.connect(cluster, "client", "n1"));
  const random = new SeededRandom("producers' clocks");
  let end = 0;
  for (let round = 0; round < 60; round++) {
    await clock.runFor(10);
    if (round % 4 === 0) {
      assert.equal(await ask("PUT t text"), "OK");
      end++;
      continue;
    }
    const values = Array.from({ length: 1 + random.below(5) }, () => "value");
    const wrongMs = random.below(400) - 200;
    await clock.settle(produce(client, values, Math.round(clock.wallMs()) + wrongMs));
    end += values.length;
  }
  for (const first of [0, 41]) {
    const hidden = await clock.settle(client.ask("DeleteRecords", 2, {
      topics: [{ name: "t", partitions: [{ partitionIndex: 0, offset: first }] }],
    }));
    assert.equal(hidden.topics[0]!.partitions[0]!.errorCode, 0);
    const messages = await clock.settle(consume(client, first, end));
    assert.equal(messages.length, end - first);
    const times = messages.map(({ timestampMs }) => timestampMs).sort((a, b) => a - b);
    for (let timestamp = times[0]! - 20; timestamp < times.at(-1)! + 20; timestamp += 17) {
      const { topics } = await clock.settle(client.ask("ListOffsets", 7, {
        topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }],
      }));
      const expected = messages.find(({ timestampMs }) => timestampMs >= timestamp);
      const found = topics[0]!.partitions[0]!;
      assert.equal(found.offset, expected?.offset ?? -1, `${timestamp}, from ${first} on`);
    }
  }
  finish();
});
