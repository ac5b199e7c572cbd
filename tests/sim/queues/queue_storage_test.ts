/**
 * Tests how much state queues store, how long it is retained, and whose quota it counts toward.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { NO_QUOTA, poolBytes } from "../../../server/common/mod.ts";
import { openSegmentOf, STATE_BYTES_RETAINED } from "../../../server/metadata/mod.ts";
import {
  type Acknowledgement,
  PENDING_MESSAGE_BYTES,
} from "../../../server/features/queues/mod.ts";
import { OVERDRAFT_MS } from "../../../server/quotas/mod.ts";
import { authorizedBroker } from "../../../server/auth/authorized_broker.ts";
import { UserCaller } from "../../../server/auth/callers.ts";
import { sleep } from "../../../world/mod.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { QUEUE, setUp } from "./directed.ts";
import { bloat, LONG_HOLDER, LONG_SEGMENTS, readAll, storedBytesOf } from "./storage.ts";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const range = (end: number, first = 0) =>
  Array.from({ length: end - first }, (_, at) => first + at);

Deno.test("An acknowledgement stores a delta, and the next leader replays the changes", async () => {
  const cluster = await setUp("changes", "", LONG_SEGMENTS);
  const { delay, finish, leader, say, take, wait } = cluster;
  await delay(...Array(300).fill(0));
  await take("a", 300);
  for (const offset of range(300)) assert.ok(await say("a", "renew", offset));
  const before = storedBytesOf(cluster);
  for (const offset of range(100)) assert.ok(await say("a", "accept", 2 * offset));
  // The full state is 4 kB.
  assert.ok(storedBytesOf(cluster) - before < 100 * 150);
  leader().kill();
  await wait(5000);
  assert.deepEqual(await take("b").catch(String), []);
  assert.ok(await say("a", "accept", 199));
  assert.equal((await cluster.report()).acquired, 199);
  finish();
});

Deno.test("A new segment starts with a snapshot, not with a delta", async () => {
  const cluster = await setUp("broken chain", "", { nodes: 1 });
  const { delay, finish, machines: [machine], put, report, say, take, wait } = cluster;
  await delay(...Array(100).fill(0));
  await take("a");
  for (const offset of range(100)) assert.ok(await say("a", "renew", offset));
  await put(4);
  await wait(1000);
  for (const offset of range(10)) assert.ok(await say("a", "accept", offset));
  machine!.kill();
  machine!.start();
  await wait(3000);
  assert.deepEqual([await take("b"), (await report()).acquired], [range(104, 100), 94]);
  finish();
});

Deno.test("After a state record fails on a full disk, the next one is a snapshot", async () => {
  const cluster = await setUp("refused record", "", { nodes: 1, maxSegmentBytes: 8 * MIB });
  const { call, delay, finish, machines: [machine], report, take, wait } = cluster;
  await delay(...Array(2000).fill(0));
  await wait(1000);
  assert.equal((await take(LONG_HOLDER, 2000)).length, 2000);
  assert.ok(await cluster.say(LONG_HOLDER, "accept", 0));
  machine!.drive.capacityBytes = 0;
  const said = range(2000, 1).map((first): Acknowledgement => (
    { holder: LONG_HOLDER, action: "renew", first, end: first + 1, ms: HOUR_MS + first }
  ));
  const place = { ...QUEUE, partition: 0 };
  const options = { isAllOrNothing: true };
  await assert.rejects(call(({ queues }) => queues.acknowledge(place, said, options)));
  machine!.drive.capacityBytes = Infinity;
  await wait(3000);
  machine!.kill();
  machine!.start();
  await wait(3000);
  assert.equal((await report()).acquired, 1999);
  finish();
});

Deno.test("A consumer makes queues store at most twice its quota, and does not slow other users", async () => {
  const RATE = 100_000;
  const SECONDS = 4;
  const cluster = await setUp("quota", "", {
    ...LONG_SEGMENTS,
    diskLatencyMs: { min: 0.05, max: 0.1 },
  });
  const { call, clock, delay, finish, machines, wait } = cluster;
  await call(({ users }) => users.put("eve", { quota: { ...NO_QUOTA, producerByteRate: RATE } }));
  const add = [
    { operation: "read", resource: "topic", name: "t", isPrefix: false },
    { operation: "read", resource: "group", name: "eve", isPrefix: true },
  ] as const;
  await call(({ users }) => users.alterAcls("eve", { add }));
  await delay(...Array(1000).fill(0));
  await wait(100);
  const brokers = machines.map(({ node }) => {
    const { metadata, storageQuotas } = node!.inspect();
    const users = () => metadata.users;
    const caller = new UserCaller(users().byName.get("eve")!, { storageQuotas, users });
    return authorizedBroker(node!.broker, caller);
  });
  const startMs = clock.nowMs();
  const before = storedBytesOf(cluster);
  let calls = 0;
  // Without a quota the attack would store gigabytes.
  const isOver = () =>
    clock.nowMs() >= startMs + 1000 * SECONDS || storedBytesOf(cluster) > before + 30 * RATE;
  /**
   * HTTP workers renew leases one by one. Share group members release messages, which enter delay
   * lists.
   */
  const attack = async ({ queues }: Broker, queue: string, isPortable: boolean) => {
    const worker = { holder: "0123456789abcdef", worker: "w".repeat(100), isPortable };
    const wanted = { ...worker, count: 1000, leaseMs: HOUR_MS, bytesMax: () => 1e6, waitMs: 0 };
    const topics = [{ topic: "t", partitions: null }];
    await queues.create({ queue, topic: "t" }, { isShareGroup: false });
    while (!isOver()) {
      const acquired = await queues.take({ ...wanted, queue, topics, signals: [] });
      const offsets = isPortable
        ? range(1000)
        : acquired.flatMap(({ spans }) => spans).flatMap(({ end, first }) => range(end, first));
      const said = offsets.map((first): Acknowledgement => ({
        holder: worker.holder,
        action: isPortable ? "renew" : "release",
        ms: isPortable ? HOUR_MS + first : 1 + first % 50,
        first,
        end: first + 1,
      }));
      for (let left = isPortable ? 10 : 1; left > 0; left--, calls++) {
        const place = { queue, topic: "t", partition: 0 };
        await queues.acknowledge(place, said, { isAllOrNothing: false });
        if (isOver()) return;
      }
      await sleep(clock, 5);
    }
  };
  const attacks = Promise.all(
    brokers.flatMap((broker, at) => [
      attack(broker, `eve-http${at}`, true),
      attack(broker, `eve-share${at}`, false),
    ]).map((each) => each.catch((error) => assert.match(error.message, /quota/))),
  );
  await wait(2000);
  const otherMs = clock.nowMs();
  assert.deepEqual(await cluster.take("other", 1), [0]);
  assert.ok(await cluster.say("other", "accept", 0));
  assert.ok(clock.nowMs() - otherMs < 500);
  await clock.settle(attacks, { maxMs: STEP_MS_MAX });
  const storedBytes = storedBytesOf(cluster) - before;
  // An idle user has a burst allowance of one second, and acknowledgements may exceed it.
  const allowedBytes = RATE * (clock.nowMs() - startMs + 1000 + OVERDRAFT_MS) / 1000;
  assert.ok(calls > 6 && storedBytes > RATE, `${calls} calls stored ${storedBytes} bytes`);
  assert.ok(storedBytes < 2 * allowedBytes, `${storedBytes} bytes for a quota of ${allowedBytes}`);
  finish();
});

for (const settings of ["", "retention.bytes=1000000", "cleanup.policy=compact"]) {
  Deno.test(`Old queue state records are removed from sealed segments, and all messages are retained: ${settings}`, async () => {
    const cluster = await setUp(`old records ${settings}`, settings, { maxSegmentBytes: 1e6 });
    const { clock, delay, finish, leader, partition, put, report, say, take } = cluster;
    await delay(20_000, 20_001, 20_002);
    await put(1);
    assert.deepEqual(await take(LONG_HOLDER), [3]);
    for (let first = 4; first < 16; first += 4) {
      await bloat(cluster, 3);
      await put(4);
      assert.deepEqual(await take("b"), range(first + 4, first));
      assert.ok(await say("b", "accept", first, first + 4));
    }
    await clock.runUntil(() => storedBytesOf(cluster) < STATE_BYTES_RETAINED, {
      maxMs: STEP_MS_MAX,
    });
    assert.deepEqual(await readAll(cluster), range(16));
    if (settings === "") assert.ok(partition().segments.length < 5, "short segments are joined");
    leader().kill();
    await clock.runFor(25_000);
    assert.deepEqual([...await take("c"), ...await take("c")], [0, 1, 2]);
    assert.deepEqual([(await report()).lostTotal, await say(LONG_HOLDER, "accept", 3)], [0, true]);
    finish();
  });
}

Deno.test("Old queue state records are removed from an idle partition, even if it has a delay list", async () => {
  const cluster = await setUp("no messages", "", { maxSegmentBytes: 2 * STATE_BYTES_RETAINED });
  const { clock, delay, finish, partition, put, take, wait } = cluster;
  await delay(20_000, 20_001, 20_002);
  await put(1);
  assert.deepEqual(await take(LONG_HOLDER), [3]);
  for (let round = 0; round < 6; round++) await bloat(cluster, 3).then(() => wait(400));
  await wait(5000);
  assert.ok(storedBytesOf(cluster) < 3 * STATE_BYTES_RETAINED, `${storedBytesOf(cluster)} bytes`);
  const { number } = openSegmentOf(partition());
  await clock.runFor(20_000);
  assert.equal(openSegmentOf(partition()).number, number, "copying the list causes no more work");
  assert.deepEqual([...await take("b"), ...await take("b")], [0, 1, 2]);
  finish();
});

Deno.test("Removing old queue state records exposes no aborted message", async () => {
  const cluster = await setUp("aborted", "retention.ms=100000000", { maxSegmentBytes: 1e6 });
  const { clock, finish, partition, put, take } = cluster;
  await put(1);
  const row = { key: "aborted", value: "x", timestampMs: 0 };
  const end = await openTransaction(cluster, "x", { t: [row] });
  await put(2);
  assert.deepEqual(await take(LONG_HOLDER), [0]);
  await bloat(cluster, 0);
  await end({ isCommit: false });
  await put(4);
  const isRewritten = () => partition().segments[1]!.generation > 0;
  await clock.runUntil(isRewritten, { maxMs: STEP_MS_MAX });
  assert.deepEqual(await readAll(cluster), [0, 2, 3, 5, 6, 7, 8]);
  finish();
});

Deno.test("A queue stores nothing in an empty partition, and delivers its first message", async () => {
  const cluster = await setUp("empty");
  const { call, clock, finish, leader, put, report, wait } = cluster;
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  assert.deepEqual([await cluster.take("a"), (await report()).unavailable], [[], 0]);
  await wait(1000);
  assert.equal(storedBytesOf(cluster), 0);
  const waiting = leader().node!.broker.queues.take({
    queue: "q",
    topics: [{ topic: "t", partitions: null }],
    holder: "a",
    worker: "a",
    count: 1,
    isPortable: true,
    leaseMs: null,
    bytesMax: () => 1000,
    waitMs: 30_000,
    signals: [],
  });
  await wait(100);
  const putMs = clock.nowMs();
  await put(1);
  assert.equal((await clock.settle(waiting)).length, 1);
  assert.ok(clock.nowMs() - putMs < 1000, "the message wakes the worker");
  finish();
});

Deno.test("A queue whose state refers to a compacted delay list redelivers messages, and loses none", async () => {
  const cluster = await setUp("list gone", "", { nodes: 1, maxSegmentBytes: 1e6 });
  const { clock, delay, finish, leader, partition, put, report, take, wait } = cluster;
  await delay(20_000, 20_001, 20_002);
  await put(1);
  assert.deepEqual(await take(LONG_HOLDER), [3]);
  await wait(100);
  const records = () => leader().node!.inspect().segments.leaderSegment("t")!.queues;
  const old = await clock.settle(records().read());
  await bloat(cluster, 3);
  await put(4);
  await clock.runUntil(() => partition().segments[1]!.generation > 0, { maxMs: STEP_MS_MAX });
  // A restore can truncate a partition before the record that carried the delay list forward.
  await clock.settle(records().append(old, { parts: [], listsFrom: 2 }));
  const machine = leader();
  machine.kill();
  machine.start();
  await wait(25_000);
  assert.deepEqual([await take("b"), (await report()).lostTotal], [range(8), 0]);
  finish();
});

Deno.test("A user's pending messages stay within its fair share of memory, and its queues make progress", async () => {
  const cluster = await setUp("memory", "", { ...LONG_SEGMENTS, nodes: 1, memoryBytes: 256 * MIB });
  const { call, delay, finish, say, take, wait } = cluster;
  await delay(...Array(2000).fill(0));
  await wait(100);
  const takeAs = async (owner: string, queue: string) => {
    await call(({ queues }) =>
      queues.create({ queue, topic: "t", owner }, { isShareGroup: false })
    );
    return (await take("a", 2000, queue)).length;
  };
  const counts: number[] = [];
  for (let index = 0; index < 12; index++) counts.push(await takeAs("eve", `eve${index}`));
  const bytesMax = poolBytes("queues", 256 * MIB);
  assert.ok(
    counts.reduce((sum, count) => sum + count) * PENDING_MESSAGE_BYTES < bytesMax,
    `${counts}`,
  );
  assert.deepEqual([counts[0], counts.at(-1), await takeAs("bob", "bob")], [2000, 1, 2000]);
  // At the limit, a queue delivers one message at a time, and a delayed message doesn't block it.
  assert.equal(await takeAs("eve", "q"), 1);
  assert.match((await cluster.report()).problem!, /memory limit for pending messages/);
  assert.ok(await say("a", "accept", 0));
  assert.deepEqual(await take("a"), [1]);
  await cluster.configure("share.release.backoff.ms", "60000");
  assert.ok(await say("a", "release", 1));
  assert.deepEqual(await take("a", 100, "q", 1000), [2]);
  const deleted = { queue: "eve0", topic: "t" };
  await call(({ queues }) => queues.delete(deleted, { withSettings: true }));
  assert.equal((await take("a", 100, "q", 15_000)).length, 100);
  finish();
});
