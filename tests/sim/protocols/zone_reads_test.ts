import assert from "node:assert/strict";
import { batchesIn, decodeBatchHeader, readMessages } from "../../../server/records/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { FOLLOWER_LAG_MS_MAX } from "../../../server/controller/fetch/segment_reads.ts";
import { UNCONFIRMED_MS_MAX, WATERMARK_WAIT_MS_MAX } from "../../../server/controller/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { directedCluster, ENTRIES_PER_SEGMENT } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { framesIn, joinFrames, type MethodName } from "../rpc_tap.ts";

const ZONES = ["a", "b", "c"];
/**
 * Pads values, so that an inter-node response with a value is larger than any response without one.
 */
const PADDING = "x".repeat(3000);
/** Shorter than any timeout between nodes. */
const STALL_MS = 400;
const DECODER = new TextDecoder();

const zoneOf = (node: number) => ZONES[node % ZONES.length]!;

interface FetchOptions {
  rack?: string;
  maxWaitMs?: number;
  isolationLevel?: number;
  partitions?: number;
}

/**
 * Starts a cluster in three zones with the topic `t`. `follower` is a replica that leads neither
 * `t` nor Raft.
 */
async function setUp(seed: string, { nodes = 3, entries = 1000, diskMsMax = 0.2 } = {}) {
  // `dropped` maps an RPC method to the node whose incoming requests of that method are dropped.
  const tap = {
    crossedValues: 0,
    calls: [] as MethodName[],
    dropped: {} as Partial<Record<MethodName, number>>,
  };
  const cluster = directedCluster(`zone reads: ${seed}`, {
    nodes,
    diskLatencyMs: { min: 0.1, max: diskMsMax },
    onBytes: (machine, remote, bytes) => {
      const to = /^n(\d+):/.exec(remote);
      const frames = to && framesIn(bytes);
      if (frames === null) return bytes;
      for (const { bytes, method } of frames) {
        if (method !== null) tap.calls.push(method);
        else if (zoneOf(machine.nodeId) !== zoneOf(Number(to![1]))) {
          tap.crossedValues += DECODER.decode(bytes).split(PADDING).length - 1;
        }
      }
      return joinFrames(
        frames.filter(({ method }) => method === null || tap.dropped[method] !== Number(to![1])),
      );
    },
  });
  const { clock, machines, network } = cluster;
  Object.assign(cluster.shape, {
    maxSegmentEntries: entries,
    maxSegmentBytes: 2 ** 20,
    replicationFactor: 3,
  });
  for (const machine of machines) machine.location = { zone: zoneOf(machine.nodeId) };
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  await clock.runFor(1000);
  const inspected = () => machines[0]!.node!.inspect();
  const open = () => openSegmentOf(inspected().metadata.partitions.get("t")!);
  const { leader, replicas } = open();
  const follower = replicas.find((id) => id !== leader && id !== inspected().raft.leader)!;

  /** Sends one request to one node, without advancing the clock. */
  const begin = async (node: number, fetchOffset: number, options: FetchOptions = {}) => {
    const { rack = zoneOf(node), partitions = 1, ...rest } = options;
    const client = await SimKafkaClient.connect(cluster, "consumer", `n${node}`);
    const { responses } = await client.ask("Fetch", 12, {
      maxWaitMs: 0,
      minBytes: 1,
      rackId: rack,
      ...rest,
      topics: [{
        topic: "t",
        partitions: Array.from({ length: partitions }, (_, partition) => (
          { partition, fetchOffset, partitionMaxBytes: 100_000 }
        )),
      }],
    }).finally(() => client.close());
    const all = responses[0]!.partitions;
    const first = all[0]!;
    const values = [...batchesIn(first.records!)]
      .filter((batch) => !decodeBatchHeader(batch).isControl)
      .flatMap((batch) => [...readMessages(batch)])
      .filter(({ offset }) => offset >= fetchOffset)
      .map(({ value }) => DECODER.decode(value!).replace(PADDING, ""));
    return { ...first, all, values, atMs: clock.nowMs() };
  };
  return {
    ...cluster,
    ask,
    begin,
    follower,
    leader,
    open,
    tap,
    other: replicas.find((id) => id !== leader && id !== follower)!,
    fetch: (...args: Parameters<typeof begin>) => clock.settle(begin(...args)),
    put: async (value: string) => assert.equal(await ask(`PUT t ${value}${PADDING}`), "OK"),
    stall: (from: number, to: number) => network.stall(`n${from}`, `n${to}`, STALL_MS),
    /** The sum of a metric over all nodes. */
    total: async (key: "consumer_same" | "consumer_cross" | "forwarded_cross") => {
      await clock.runFor(1000); // status reports are cached briefly
      const all = machines.map(({ node }) =>
        metricValue(node!.broker, `walrus_${key}_zone_bytes_total`)
      );
      return (await clock.settle(Promise.all(all))).reduce((sum, bytes) => sum + bytes);
    },
  };
}

for (const nodes of [3, 6]) {
  Deno.test(`Consumers on ${nodes} nodes read old and new messages in their zones, across rollovers`, async () => {
    const options = { nodes, entries: ENTRIES_PER_SEGMENT, diskMsMax: 8 };
    const { begin, clock, finish, open, put, total } = await setUp(`${nodes} nodes`, options);
    const values = Array.from({ length: 10 * ENTRIES_PER_SEGMENT + 1 }, (_, i) => `${i}`);
    for (const value of values.slice(0, 20)) await put(value);
    const consumers = ZONES.map(async (rack) => {
      const got: string[] = [];
      for (let node = open().leader; got.length < values.length;) {
        const found = await begin(node, got.length, { rack, maxWaitMs: 500 });
        assert.equal(found.errorCode, ERROR_CODES.NONE);
        if (found.preferredReadReplica >= 0) node = found.preferredReadReplica;
        if (found.values.length > 0) assert.equal(zoneOf(node), rack);
        got.push(...found.values);
      }
      return got;
    });
    const done = Promise.allSettled(consumers);
    for (const value of values.slice(20)) await put(value);
    await clock.settle(done);
    for (const consumer of consumers) assert.deepEqual(await consumer, values);
    assert.ok(await total("consumer_same") > ZONES.length * values.length * PADDING.length);
    assert.deepEqual([await total("consumer_cross"), await total("forwarded_cross")], [0, 0]);
    finish();
  });
}

Deno.test("A consumer is redirected only to an available replica of the open segment", async () => {
  const { clock, fetch, finish, follower, leader, machines, open, put, total } = await setUp(
    "preferred",
    { nodes: 6 },
  );
  await put("first");
  for (const { nodeId } of machines) {
    for (const replica of open().replicas) {
      const { preferredReadReplica } = await fetch(nodeId, 0, { rack: zoneOf(replica) });
      assert.equal(preferredReadReplica, nodeId === replica ? -1 : replica);
    }
  }
  for (const rack of ["", "nowhere"]) {
    assert.deepEqual((await fetch(leader, 0, { rack })).values, ["first"]);
  }
  assert.equal(Math.floor(await total("consumer_cross") / PADDING.length), 1);
  machines[follower - 1]!.kill();
  await clock.runFor(50);
  const { preferredReadReplica, values } = await fetch(leader, 0, { rack: zoneOf(follower) });
  assert.deepEqual([preferredReadReplica, values], [-1, ["first"]]);
  finish();
});

Deno.test("A follower wakes a waiting consumer immediately, and fetches no records from the leader", async () => {
  const { begin, clock, finish, follower, put, tap } = await setUp("wake");
  for (let offset = 0; offset < 3; offset++) {
    const waiting = begin(follower, offset, { maxWaitMs: 5000 });
    await clock.runFor(1000);
    await put(`${offset}`);
    const acknowledgedMs = clock.nowMs();
    const { atMs, values } = await clock.settle(waiting);
    assert.deepEqual(values, [`${offset}`]);
    assert.ok(atMs - acknowledgedMs < 5, `${atMs - acknowledgedMs} ms`);
  }
  assert.equal(tap.crossedValues, 0);
  finish();
});

Deno.test("A follower doesn't serve its uncommitted tail", async () => {
  const { administer, ask, clock, fetch, finish, follower, leader, machines, open, other, stall } =
    await setUp("tail");
  // Both messages are small and recent, so both are in the journal, and one read of the log returns
  // both.
  assert.equal(await ask("PUT t committed"), "OK");
  assert.deepEqual((await fetch(follower, 0, { maxWaitMs: 500 })).values, ["committed"]);
  stall(follower, leader);
  stall(other, leader);
  const values = [new TextEncoder().encode("uncommitted")];
  const appended = machines[leader - 1]!.node!.broker.put("t", values);
  await clock.runFor(50);
  const { segments } = machines[follower - 1]!.node!.inspect();
  assert.equal(segments.localMessageCount({ partition: "t", segment: open().number }), 2);
  assert.deepEqual((await fetch(follower, 0)).values, ["committed"]);
  await administer(() => appended);
  assert.deepEqual((await fetch(follower, 1, { maxWaitMs: 500 })).values, ["uncommitted"]);
  finish();
});

Deno.test("A lagging follower reports neither the end of the partition nor OFFSET_OUT_OF_RANGE", async () => {
  const { clock, fetch, finish, follower, leader, put, stall, tap } = await setUp("behind");
  await put("first");
  await clock.runFor(1000);
  assert.equal((await fetch(follower, 1)).highWatermark, 1);
  tap.dropped = { partitionEndOffsets: leader, replicate: follower };
  await put("second");
  const atOldEnd = await fetch(follower, 1, { isolationLevel: 1 });
  assert.ok(atOldEnd.highWatermark > 1 && atOldEnd.lastStableOffset > 1);
  tap.dropped = {};
  stall(leader, follower);
  await put("third");
  const atNewEnd = await fetch(follower, 3);
  assert.deepEqual([atNewEnd.errorCode, atNewEnd.highWatermark], [ERROR_CODES.NONE, 3]);
  assert.equal((await fetch(follower, 4)).errorCode, ERROR_CODES.OFFSET_OUT_OF_RANGE);
  finish();
});

Deno.test("A follower whose replica keeps lagging forwards reads, and counts their bytes", async () => {
  const { clock, fetch, finish, follower, put, tap, total } = await setUp("stuck");
  await put("first");
  await clock.runFor(1000);
  tap.dropped = { replicate: follower };
  const delaysMs = [];
  for (const offset of [1, 2]) {
    await put(`${offset}`);
    const startMs = clock.nowMs();
    const { atMs, values } = await fetch(follower, offset, { maxWaitMs: 5000 });
    assert.deepEqual(values, [`${offset}`]);
    delaysMs.push(atMs - startMs);
  }
  assert.deepEqual(delaysMs.map((ms) => Math.round(ms / FOLLOWER_LAG_MS_MAX)), [1, 0]);
  assert.equal(tap.crossedValues, 2);
  assert.equal(Math.floor(await total("forwarded_cross") / PADDING.length), 2);
  finish();
});

Deno.test("An isolated follower redirects its consumers", async () => {
  const { clock, fetch, finish, follower, leader, network, other } = await setUp("cut off");
  network.partition([`n${follower}`], [`n${leader}`, `n${other}`]);
  let found;
  const endMs = clock.nowMs() + 3 * UNCONFIRMED_MS_MAX;
  do {
    found = await fetch(follower, 0, { maxWaitMs: 500 });
    assert.notEqual(found.highWatermark, 0);
  } while (found.errorCode === ERROR_CODES.NONE && clock.nowMs() < endMs);
  assert.equal(found.errorCode, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
  network.healAll();
  await clock.runFor(5000);
  await fetch(follower, 0, { maxWaitMs: 500 });
  await clock.runFor(100);
  assert.equal((await fetch(follower, 0)).highWatermark, 0);
  finish();
});

Deno.test("Fetches that a follower rejects share one RPC to a stalled leader", async () => {
  const { clock, fetch, finish, follower, leader, tap } = await setUp("stalled leader");
  tap.dropped.partitionEndOffsets = leader;
  for (let i = 0; i < 2; i++) {
    await fetch(follower, 0);
    await clock.runFor(UNCONFIRMED_MS_MAX + 100);
  }
  tap.calls.length = 0;
  for (let i = 0; i < 20; i++) {
    assert.equal((await fetch(follower, 0)).errorCode, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
  }
  assert.equal(tap.calls.filter((method) => method === "partitionEndOffsets").length, 1);
  finish();
});

Deno.test("A follower filters unstable and aborted messages for read_committed consumers", async () => {
  const cluster = await setUp("transactions");
  const { begin, clock, fetch, finish, follower, put } = cluster;
  const committed = { isolationLevel: 1 };
  const early = begin(follower, 0, { maxWaitMs: 5000 });
  const abort = await openTransaction(cluster, "lost", { t: [{ key: "key", value: "aborted" }] });
  assert.deepEqual((await clock.settle(early)).values, ["aborted"]);
  // The replication stream has not delivered this commit to the follower yet. Only the leader's
  // response has.
  assert.deepEqual((await fetch(follower, 0, committed)).values, []);
  await put("plain");
  assert.deepEqual((await fetch(follower, 1, { maxWaitMs: 500 })).values, ["plain"]);
  const held = await fetch(follower, 0, committed);
  assert.deepEqual([held.values, held.lastStableOffset, held.highWatermark], [[], 0, 2]);
  const waiting = begin(follower, 0, { ...committed, maxWaitMs: 5000 });
  await clock.runFor(1000);
  await abort({ isCommit: false });
  const found = await clock.settle(waiting);
  const kept = found.abortedTransactions!.length > 0 ? found.values.slice(1) : found.values;
  assert.deepEqual([kept, found.lastStableOffset], [["plain"], 3]);
  finish();
});

Deno.test("A follower reports the confirmed high watermark behind an open transaction", async () => {
  const cluster = await setUp("high watermark");
  const { fetch, finish, follower, put } = cluster;
  await openTransaction(cluster, "open", { t: [{ key: "key", value: "unstable" }] });
  for (let end = 2; end <= 6; end++) {
    await put("plain");
    const found = await fetch(follower, 0, { isolationLevel: 1 });
    assert.deepEqual([found.lastStableOffset, found.highWatermark], [0, end]);
  }
  finish();
});

Deno.test("A fetch of many idle partitions costs one RPC per leader", async () => {
  const { administer, clock, fetch, finish, follower, tap } = await setUp("idle");
  const partitions = 30;
  await administer((broker) => broker.addPartitions("t", partitions));
  await clock.runFor(1000);
  tap.calls.length = 0;
  const { all } = await fetch(follower, 0, { partitions });
  assert.deepEqual(all.map(({ highWatermark }) => highWatermark), Array(partitions).fill(0));
  const reads = tap.calls.filter((method) =>
    method === "partitionEndOffsets" || method === "readOpen"
  );
  assert.deepEqual(reads, ["partitionEndOffsets", "partitionEndOffsets"]);
  finish();
});

/**
 * Starts six nodes. `t` has one sealed segment, and two messages in the open one, which `outsider`
 * lacks.
 */
async function withSealedSegment(seed: string) {
  const cluster = await setUp(seed, { nodes: 6, entries: ENTRIES_PER_SEGMENT });
  const end = ENTRIES_PER_SEGMENT + 2;
  for (let i = 0; i < end; i++) await cluster.put(`${i}`);
  await cluster.clock.runFor(1000);
  const { leader, replicas } = cluster.open();
  const outsider = [1, 2, 3, 4].find((id) => !replicas.includes(id))!;
  return { ...cluster, end, leader, outsider, follower: replicas.find((id) => id !== leader)! };
}

Deno.test("A restarted follower and a node without a replica report the leader's watermarks", async () => {
  const { clock, end, fetch, finish, follower, machines, outsider } = await withSealedSegment(
    "bounds",
  );
  machines[follower - 1]!.kill();
  machines[follower - 1]!.start();
  await clock.runFor(3000);
  for (const [node, rack] of [[outsider, ""], [follower, zoneOf(follower)]] as const) {
    const { highWatermark, lastStableOffset, values } = await fetch(node, 0, {
      rack,
      isolationLevel: 1,
    });
    assert.deepEqual([values[0], highWatermark, lastStableOffset], ["0", end, end]);
  }
  finish();
});

Deno.test("A replay doesn't query the leader for each fetch", async () => {
  const { end, fetch, finish, outsider, tap } = await withSealedSegment("replay");
  tap.calls.length = 0;
  for (let i = 0; i < 5; i++) {
    assert.equal((await fetch(outsider, 0, { rack: "" })).highWatermark, end);
  }
  assert.equal(tap.calls.filter((method) => method === "partitionEndOffsets").length, 1);
  finish();
});

Deno.test("A sealed segment is served with lag while the leader doesn't respond", async () => {
  const { clock, fetch, finish, leader, outsider, tap } = await withSealedSegment("silent");
  tap.dropped.partitionEndOffsets = leader;
  const startMs = clock.nowMs();
  const last = ENTRIES_PER_SEGMENT - 1;
  for (let i = 0; i < 3; i++) {
    const { highWatermark, lastStableOffset, values } = await fetch(outsider, last, {
      rack: "",
      isolationLevel: 1,
    });
    assert.deepEqual(values, [`${last}`]);
    assert.ok(Math.min(highWatermark, lastStableOffset) > ENTRIES_PER_SEGMENT);
  }
  assert.ok(clock.nowMs() - startMs < 2 * WATERMARK_WAIT_MS_MAX, "only the first fetch waits");
  finish();
});

Deno.test("A replaced leader and the nodes that are cut off with it never report a lag of 0", async () => {
  const cluster = await withSealedSegment("replaced");
  const { clock, connect, end, fetch, finish, leader, machines, network, outsider } = cluster;
  const minority = [`n${leader}`, `n${outsider}`];
  const majority = machines.map(({ nodeId }) => `n${nodeId}`).filter((n) => !minority.includes(n));
  network.partition(minority, majority);
  await clock.runFor(20_000);
  assert.equal(await (await connect(majority[0]!))("PUT t new"), "OK");
  const lags = [];
  for (const node of [leader, outsider]) {
    const found = await fetch(node, end - 1, { rack: "", isolationLevel: 1 });
    assert.deepEqual(found.values, [`${end - 1}`]);
    lags.push(Math.min(found.highWatermark, found.lastStableOffset) - end);
  }
  assert.deepEqual(lags, [1, 1]);
  finish();
});
