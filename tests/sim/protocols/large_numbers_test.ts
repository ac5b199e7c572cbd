/**
 * Tests clusters with the offsets and counters that they reach after years.
 *
 * @module
 */

import assert from "node:assert/strict";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { batchesIn, decodeBatchHeader, messagesOf } from "../../../server/records/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { FIRST_OFFSETS, importTopic, LARGE_GAPS } from "../seeded/large_offsets.ts";
import { WRITABLE_SEGMENT_NUMBER_MAX } from "../../../server/metadata/mod.ts";
import { limitProblems } from "../../../server/reports/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import {
  type DirectedCluster,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";

Deno.test("A partition that has exhausted its segment numbers rejects writes, and remains readable", async () => {
  const { administer, ask, finish, machines } = await startedCluster("segment numbers");
  for (const { node } of machines) {
    node!.inspect().metadata.deleted.set("t", WRITABLE_SEGMENT_NUMBER_MAX);
  }
  const problems = async () =>
    limitProblems(await administer((broker) => broker.allStatuses()))
      .map(({ severity, text }) => `${severity}: ${text}`);
  assert.equal(await ask("REGISTER t"), "OK");
  assert.deepEqual(await problems(), [
    "warning: the cluster is at 100 % of the limit on segment numbers per partition, topic t",
  ]);
  for (let at = 0; at < ENTRIES_PER_SEGMENT; at++) assert.equal(await ask(`PUT t ${at}`), "OK");
  const refusal = /t has exhausted its 2000000000 segment numbers and is read-only/;
  assert.match(await ask("PUT t more"), refusal);
  for (const { host } of machines) {
    const batch = keyedBatch([{ key: "k", value: "more" }]);
    await assert.rejects(administer((b) => b.openAppends().append("t", batch), host), refusal);
  }
  assert.deepEqual(await problems(), [
    "error: the cluster is at 100 % of the limit on segment numbers per partition, topic t",
  ]);
  for (let at = 0; at < ENTRIES_PER_SEGMENT; at++) assert.equal(await ask("GET t"), `OK ${at}`);
  finish();
});

/** Returns the messages of topic `t` as `offset key=value`. */
function readAll({ administer }: DirectedCluster, host: string): Promise<string[]> {
  const decode = (bytes: Uint8Array | null) => new TextDecoder().decode(bytes ?? undefined);
  return administer(async (broker) => {
    const rows: string[] = [];
    for (let offset = await broker.logStartOffset("t");;) {
      const found = await broker.fetch("t", { offset, count: 2 ** 40, maxBytes: 1e6 });
      if (found.count === 0) return rows;
      const records = { bytes: found.bytes, firstOffset: found.firstOffset! };
      for (const message of messagesOf(records, { offset })) {
        rows.push(`${message.offset} ${decode(message.key)}=${decode(message.value)}`);
      }
      offset = records.firstOffset + found.count;
    }
  }, host);
}

Deno.test("An import splits a large gap into segments, and rejects offsets that do not fit", async () => {
  const cluster = await startedCluster("large import", { nodes: 1 });
  const offsets = [7, 2 ** 31 + 6, 2 ** 31 + 7, 2 ** 33 + 99];
  await importTopic(cluster, { firstOffset: 7, offsets });
  const { segments } = cluster.machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  assert.deepEqual(segments.map(({ count }) => count), [...Array(4).fill(2 ** 31), 93, null]);
  assert.deepEqual(await readAll(cluster, "n1"), offsets.map((at) => `${at} old-${at}=imported`));
  const refusals = [
    [[0, 2 ** 50], /limit of 25000 segments of up to 2147483648 offsets/],
    [[2 ** 53 - 1], /end above the limit of 4503599627370496/],
  ] as const;
  for (const [offsets, message] of refusals) {
    const refused = importTopic(cluster, { topic: "other", firstOffset: 0, offsets });
    await assert.rejects(refused, { name: "RejectedError", message });
  }
  cluster.finish();
});

Deno.test("GET and a Kafka consumer with a small fetch limit skip a gap of many segments", async () => {
  const cluster = await startedCluster("many gaps", { nodes: 1 });
  const { ask, clock, network } = cluster;
  const last = 2 ** 39;
  await importTopic(cluster, { firstOffset: 0, offsets: [0, last] });
  const client = await clock.settle(SimKafkaClient.connect({ clock, network }, "kafka", "n1"));
  for (let offset = 0; offset <= last;) {
    const partitions = [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 500 }];
    const { responses } = await clock.settle(client.ask("Fetch", 12, {
      replicaId: -1,
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 2 ** 20,
      topics: [{ topic: "t", partitions }],
    }));
    const batch = [...batchesIn(responses[0]!.partitions[0]!.records!)].at(-1);
    assert.ok(batch !== undefined, `the consumer stands still at ${offset}`);
    const { baseOffset, lastOffsetDelta } = decodeBatchHeader(batch);
    offset = baseOffset + lastOffsetDelta + 1;
  }
  assert.deepEqual([await ask("GET t"), await ask("GET t")], ["OK imported", "OK imported"]);
  cluster.finish();
});

for (const firstOffset of FIRST_OFFSETS) {
  Deno.test(`A compacted topic that starts at ${firstOffset} and has large gaps survives compaction and crashes`, async () => {
    const seed = `large table ${firstOffset}`;
    const random = new SeededRandom(seed);
    const cluster = await startedCluster(seed, { shape: { monitorCheckMs: 500, keyBytes: 1e6 } });
    const { administer, clock, machines } = cluster;
    const until = (isDone: () => boolean) => clock.runUntil(isDone, { maxMs: 5 * STEP_MS_MAX });
    const table = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!;
    // The last imported message is just below a multiple of 2^32, so the new ones cross it.
    const second = firstOffset + random.pick(LARGE_GAPS);
    const offsets = [firstOffset, second, 2 ** 32 * Math.ceil((second + 20) / 2 ** 32) - 10];
    const settings = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" };
    await importTopic(cluster, { firstOffset, offsets, settings });
    await until(() => table().segments.every(({ replicas }) => replicas.length === 3));
    const newest = new Map(offsets.map((at) => [`old-${at}`, `${at} old-${at}=imported`]));
    let end = 0;
    for (let step = 0; step < 6 * ENTRIES_PER_SEGMENT; step++) {
      const key = step === 5 ? `old-${second}` : `k${random.below(3)}`;
      const batch = keyedBatch([{ key, value: `${step}` }]);
      const offset = await administer((broker) => broker.openAppends().append("t", batch));
      newest.set(key, `${offset} ${key}=${step}`);
      end = offset + 1;
      await clock.runFor(random.between(0, 400));
      if (step % 8 !== 7) continue;
      const machine = random.pick(machines);
      machine.kill();
      machine.start();
      await until(() => machine.state === "up");
      await clock.runFor(3000);
    }
    // These messages seal the segment that contains the last one.
    const filler = Array.from({ length: ENTRIES_PER_SEGMENT }, () => ({ key: "z", value: "z" }));
    await administer((broker) => broker.openAppends().append("t", keyedBatch(filler)));
    await until(() => table().compaction.cleanedBefore >= end);
    for (const machine of machines) machine.kill();
    await cluster.start();
    const expected = [...newest.values()].sort((a, b) => parseInt(a) - parseInt(b));
    for (const { host } of machines) {
      const rows = await readAll(cluster, host);
      assert.deepEqual(rows.filter((row) => !row.endsWith("z=z")), expected, host);
    }
    assert.ok(table().segments.every(({ count }) => (count ?? 0) <= 2 ** 31));
    cluster.finish();
  });
}
