import assert from "node:assert/strict";
import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import {
  batchesIn,
  decodeBatchHeader,
  DecompressionBudget,
  kafkaRecordsOf,
  messagesOf,
} from "../../../server/records/mod.ts";
import { compactionProblems } from "../../../server/reports/mod.ts";
import { MergedReader } from "../../../server/features/search/merged_reader.ts";
import { KeyIndex } from "../../../server/features/compaction/key_lookup/key_index.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { MessageWriter } from "../../../server/protocols/http/common/message_writer.ts";

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();
const COMPACT = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" };

/** Topic `t` has segments of four messages. Rows are written as `a=1`, and `a=` is a tombstone. */
async function setUp(settings: Record<string, string> = COMPACT, partitions = 1) {
  const cluster = await startedCluster("compaction", {
    shape: { monitorCheckMs: 500, keyBytes: 1e6 },
  });
  const { administer } = cluster;
  await administer((broker) => broker.register("t", { partitions, settings }));
  const append = (broker: Broker, text: string, { partition = "t", timestampMs = 0 } = {}) => {
    const rows = text.split(" ").map((row) => row.split("="))
      .map(([key, value]) => ({ key: key || null, value: value || null, timestampMs }));
    return broker.openAppends().append(partition, keyedBatch(rows));
  };
  const write = (text: string, place?: Parameters<typeof append>[2]) =>
    administer((broker) => append(broker, text, place));
  const read = (host = "n1") =>
    administer(async (broker) => {
      const rows: string[] = [];
      for (let offset = await broker.logStartOffset("t");;) {
        const found = await broker.fetch("t", { offset, count: 1e9, maxBytes: 1e6 });
        if (found.count === 0) return rows.join(" ");
        const records = { bytes: found.bytes, firstOffset: found.firstOffset! };
        for (const { key, value } of messagesOf(records, { offset })) {
          rows.push([key, value].map((bytes) => DECODER.decode(bytes ?? undefined)).join("="));
        }
        offset = records.firstOffset + found.count;
      }
    }, host);
  const problems = async () =>
    (await administer((broker) => broker.allStatuses())).flatMap(compactionProblems)
      .map(({ text }) => text).join();
  return { ...cluster, problems, read, write };
}

Deno.test("Messages without a key are retained when compaction is enabled, and check reports them", async () => {
  const { administer, ask, clock, finish, problems, read, write } = await setUp({});
  await write("=x a=1 =y a=2");
  await administer((broker) => broker.changeSettings("t", COMPACT));
  assert.match(await ask("PUT t z"), /^ERR t is compacted: send messages with a key/);
  await write("b=1");
  await clock.runFor(3000);
  assert.equal(await read(), "=x =y a=2 b=1");
  assert.match(await problems(), /^t: 2 messages without a key were written before compaction/);
  for (const value of ["x", "y", "2", "1"]) assert.equal(await ask("GET t"), `OK ${value}`);
  finish();
});

Deno.test("Compaction waits while most disks are low on space, and reports that", async () => {
  const { clock, finish, machines, problems, read, write } = await setUp();
  for (const machine of machines) machine.freeBytes = 1000;
  await write("a=1 a=2 a=3 a=4");
  await write("b=1");
  for (const withRoom of [[], machines.slice(1, 2)]) {
    for (const machine of withRoom) machine.freeBytes = Infinity;
    await clock.runFor(20_000);
    assert.equal(await read(), "a=1 a=2 a=3 a=4 b=1");
    assert.match(
      await problems(),
      /^t: compaction is blocked: .*disk of node \d has \d+ bytes free/,
    );
  }
  for (const machine of machines) machine.freeBytes = Infinity;
  await clock.runFor(20_000);
  assert.deepEqual([await read(), await problems()], ["a=4 b=1", ""]);
  for (const { node } of machines) {
    const names = node!.inspect().store.list().map(({ name }) => name);
    assert.equal(names.filter((name) => name.startsWith("segment/t/1")).length, 1, `${names}`);
  }
  finish();
});

Deno.test("segment.ms seals an idle segment, and retention deletes compacted segments", async () => {
  const settings = {
    "cleanup.policy": "compact,delete",
    "segment.ms": "2000",
    "retention.ms": "20000",
  };
  const { clock, finish, read, write } = await setUp({ ...COMPACT, ...settings });
  await write("a=1 a=2");
  await clock.runFor(4000);
  await write("b=1");
  await clock.runFor(2000);
  assert.equal(await read(), "a=2 b=1");
  await clock.runFor(35_000);
  assert.equal(await read(), "");
  finish();
});

/** A topic that compacts within two seconds, and removes tombstones soon after. */
async function setUpQuiet() {
  const settings = { "max.compaction.lag.ms": "1000", "delete.retention.ms": "2000" };
  const cluster = await setUp({ "cleanup.policy": "compact", ...settings });
  const partition = () => cluster.machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  const untilClean = (offset: number) =>
    cluster.clock.runUntil(() => partition().compaction.cleanedBefore >= offset, { maxMs: 10_000 });
  return { ...cluster, partition, untilClean };
}

Deno.test("Compaction of an idle topic removes a deleted value, and retains only the final tombstone", async () => {
  const { clock, finish, partition, read, untilClean, write } = await setUpQuiet();
  await write("a=1 a= b=1 b=");
  await untilClean(4);
  assert.equal(await read(), "a= b=");
  await clock.runFor(10_000);
  assert.equal(await read(), "b=");
  const { generation } = partition().compaction;
  await clock.runFor(10_000);
  assert.equal(partition().compaction.generation, generation, "runs go on without work");
  await write("c=1");
  await clock.runFor(10_000);
  assert.equal(await read(), "c=1");
  finish();
});

Deno.test("Compaction of an idle topic removes a deleted value that precedes a segment of control records", async () => {
  const { administer, clock, finish, machines, partition, read, untilClean } = await setUpQuiet();
  const append = (value: string | null, sequence: number) =>
    administer((broker) =>
      broker.openAppends().append(
        "t",
        keyedBatch([{ key: "a", value }], { producerId: 7n, sequence }),
      )
    );
  const led = () =>
    machines.flatMap(({ node }) => node!.inspect().segments.leaderSegment("t") ?? [])[0];
  await administer((broker) => broker.changeSettings("t", { "min.compaction.lag.ms": "1000" }));
  await append("1", 0);
  await append(null, 1);
  await clock.runUntil(() => led()?.baseOffset === 2, { maxMs: 10_000 });
  await clock.settle(led()!.batches.carryOver());
  await clock.settle(led()!.seal());
  await clock.runUntil(() => partition().segments.length === 3, { maxMs: 10_000 });
  assert.equal(partition().compaction.cleanedBefore, 0);
  await untilClean(2);
  assert.equal(await read(), "a=");
  assert.equal(await append(null, 1), 1, "the retry is a duplicate");
  finish();
});

Deno.test("Compaction of an idle topic that ends with a transaction marker removes old and aborted values", async () => {
  for (const isCommit of [true, false]) {
    const { administer, clock, finish, machines, read, untilClean, write } = await setUpQuiet();
    const calls = (machines[0]!.node!.broker as ClusterBroker).transactionAdmin;
    await write("a=1 a=2");
    const producer = await clock.settle(calls.init("w", { timeoutMs: 60_000, owner: "" }));
    const { epoch, producerId, transactionalId } = producer;
    const batch = keyedBatch([{ key: "a", value: "3" }], {
      epoch,
      producerId,
      sequence: 0,
      isTransactional: true,
    });
    await administer((broker) =>
      broker.openAppends().append("t", batch, { transactionalId, mayAdd: true })
    );
    await clock.settle(calls.end(producer, { isCommit }));
    await untilClean(4);
    assert.equal(await read(), isCommit ? "a=3" : "a=2");
    const { bytes, firstOffset } = await administer((broker) =>
      broker.fetch("t", { offset: 0, count: 9, maxBytes: 1e6, isUncommitted: true })
    );
    const { records } = kafkaRecordsOf({ bytes, firstOffset: firstOffset! }, 1);
    const sent = [...batchesIn(records[0]!)].map((batch) => decodeBatchHeader(batch));
    // A Kafka consumer reaches the end only through a batch that contains the last offset.
    assert.deepEqual(sent.map(({ baseOffset, isControl }) => [baseOffset, isControl]), [
      [isCommit ? 2 : 1, false],
      [3, true],
    ]);
    finish();
  }
});

Deno.test("An isolated node serves a compacted topic only for a limited time", async () => {
  const { clock, finish, network, write, administer } = await setUp({
    ...COMPACT,
    "delete.retention.ms": "8000",
  });
  await write("a=1 b=1 c=1 d=1");
  await clock.runFor(1000);
  for (const host of ["n1", "n2"]) {
    network.cut("n3", host);
    network.cut(host, "n3");
  }
  const fetch = () =>
    administer((broker) => broker.fetch("t", { offset: 0, count: 9, maxBytes: 999 }), "n3");
  await clock.runFor(2000);
  assert.equal((await fetch()).count, 4);
  await clock.runFor(2500);
  await assert.rejects(fetch, /t may have been compacted/);
  finish();
});

Deno.test("HTTP skips a large gap in a few reads, in both directions", async () => {
  const { administer, clock, finish, write } = await setUp();
  await write(`a=1${" b=1".repeat(5000)}`);
  await write("c=1");
  await clock.runFor(3000);
  for (const isBackward of [false, true]) {
    let reads = 0;
    const offsets = await administer(async (broker) => {
      const reader = new MergedReader({
        newWriter: () => new MessageWriter(),
        broker: {
          fetch: (...args) => (reads++, broker.fetch(...args)),
          listOffsets: (...args) => broker.listOffsets(...args),
        },
        topic: (await broker.describeTopic("t"))!,
        places: new Map([[0, isBackward ? 5002 : 0]]),
        isBackward,
        filter: null,
        scheduler: clock.scheduler,
        decompression: new DecompressionBudget(clock),
      });
      const found: number[] = [];
      while (true) {
        const read = await reader.next();
        if (read === null) break;
        found.push(read.offset);
      }
      return found;
    });
    assert.deepEqual(isBackward ? offsets.reverse() : offsets, [0, 5000, 5001]);
    assert.ok(reads < 12, `${reads} reads`);
  }
  finish();
});

Deno.test("A key lookup finds a value in any partition, and can wait for the next one", async () => {
  const { administer, clock, finish, machines, write } = await setUp(
    { ...COMPACT, "delete.retention.ms": "1000" },
    2,
  );
  const newest = (key: string) =>
    administer((broker) => broker.tables.newest("t", ENCODER.encode(key)), "n2");
  const valueOf = async (key: string) => {
    const { row } = await newest(key);
    return row && `${DECODER.decode(row.message.value!)} in ${row.partition}`;
  };
  await write("b=1 gone=1 ab=1");
  await write("a=2", { partition: "t/1" });
  assert.deepEqual(
    [await valueOf("a"), await valueOf("b"), await valueOf("c")],
    ["2 in 1", "1 in 0", null],
  );

  const { stamp } = await newest("c");
  const wait = { stamp, waitMs: 30_000, signal: new AbortController().signal };
  let hasChanged = false;
  machines[1]!.node!.broker.tables.changed("t", ENCODER.encode("c"), wait)
    .then(() => hasChanged = true);
  await write("d=1");
  await clock.runFor(1000);
  assert.ok(!hasChanged);
  await write("c=1");
  await clock.runFor(1000);
  assert.ok(hasChanged);

  // Compaction also removes the tombstone before the node reads it.
  await write("gone= d=");
  await write("e=1");
  await clock.runFor(6000);
  assert.equal(await valueOf("gone"), null);
  const keys = async (search: string, after: string | null) => {
    const { next, rows } = await administer((broker) =>
      broker.tables.page("t", {
        search: ENCODER.encode(search),
        count: 3,
        bytesMax: 1e6,
        after: after === null ? null : ENCODER.encode(after),
      }), "n2");
    return [
      rows.map(({ message }) => DECODER.decode(message.key!)).join(),
      next && DECODER.decode(next),
    ];
  };
  assert.deepEqual(await keys("", null), ["a,ab,b", "b"]);
  assert.deepEqual(await keys("", "b"), ["c,e", null]);
  assert.deepEqual(await keys("b", null), ["ab,b", null]);
  finish();
});

Deno.test("A key lookup is rejected if the key index exceeds memory, or if the topic is not compacted", async () => {
  const cluster = await startedCluster("tables", { shape: { keyBytes: 400 } });
  const { administer } = cluster;
  const key = ENCODER.encode("k1");
  const fill = async (topic: string, keys: number, settings: Record<string, string> = COMPACT) => {
    const rows = Array.from({ length: keys }, (_, i) => ({ key: `k${i}`, value: topic }));
    await administer((broker) => broker.register(topic, { partitions: 1, settings }));
    await administer((broker) => broker.openAppends().append(topic, keyedBatch(rows)));
    return () => administer((broker) => broker.tables.newest(topic, key));
  };
  await assert.rejects(await fill("log", 1, {}), /needs a compacted topic.* on log/);
  await assert.rejects(await fill("large", 1000), /key index of large exceeds/);
  // Only one of the key indexes fits at a time.
  const [a, b] = [await fill("a", 100), await fill("b", 100)];
  for (const [ask, value] of [[a, "a"], [b, "b"], [a, "a"]] as const) {
    assert.equal(DECODER.decode((await ask()).row!.message.value!), value);
  }
  cluster.finish();
});

Deno.test("A key index includes a key whose value is overwritten and compacted while the index loads", async () => {
  const { clock, finish, machines, read, write } = await setUp();
  await write("a=1 b=1 c=1 k=1");
  const { readStable } = KeyIndex.prototype;
  const slow = Promise.withResolvers<void>();
  KeyIndex.prototype.readStable = function () {
    KeyIndex.prototype.readStable = readStable;
    return slow.promise;
  };
  const response = machines[0]!.node!.broker.tables.newest("t", ENCODER.encode("k"));
  await clock.runFor(500);
  await write("k=2 d=1 e=1 f=1");
  await clock.runFor(3000);
  assert.equal(await read(), "a=1 b=1 c=1 k=2 d=1 e=1 f=1");
  slow.resolve();
  const { row } = await clock.settle(response, { maxMs: 1000 });
  assert.equal(DECODER.decode(row?.message.value ?? undefined), "2");
  finish();
});

Deno.test("One tombstone erases its key in a quiet topic, and one new value causes no rewrite", async () => {
  const { clock, finish, read, write } = await setUp({
    "cleanup.policy": "compact",
    "segment.ms": "1000",
  });
  const others = Array.from({ length: 50 }, (_, at) => `k${at}=v`).join(" ");
  await write(`a=1 b=1 ${others}`);
  await clock.runFor(5000);
  await write("a=2");
  await clock.runFor(20_000);
  assert.equal(await read(), `a=1 b=1 ${others} a=2`);
  await write("b=");
  await clock.runFor(20_000);
  assert.equal(await read(), `${others} a=2 b=`);
  finish();
});
