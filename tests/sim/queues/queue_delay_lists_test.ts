/**
 * Directed tests of delay lists. In the simulation, three delayed messages form a list, and two
 * lists are merged.
 *
 * @module
 */

import assert from "node:assert/strict";
import { writeVarint } from "../../../server/common/mod.ts";
import { DELAY_MS_MAX, WAITING_MAX } from "../../../server/features/queues/mod.ts";
import { ByteWriter } from "../../../world/mod.ts";
import { ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";
import { DiskCorruption } from "../damage/disk_corruption.ts";
import { QUEUE, setUp } from "./directed.ts";
import { readAll } from "./storage.ts";
import { SeededRandom } from "../world/mod.ts";
import { damageOf } from "../../../server/features/salvage/mod.ts";

const LATER_MS = 40_000;

type Cluster = Awaited<ReturnType<typeof setUp>>;

/**
 * Offsets 0 to 3 fill the first segment. Their delay list is in the second segment, which gets no
 * message.
 */
async function listInEmptySegment({ clock, delay, take, wait }: Cluster): Promise<number> {
  const dueMs = Math.round(clock.wallMs()) + LATER_MS;
  await delay(LATER_MS, LATER_MS + 1, LATER_MS + 2, LATER_MS + 3);
  await wait(100);
  assert.deepEqual(await take("a"), []);
  await wait(100);
  return dueMs;
}

/** Changes the leader. The new leader writes a queue state record, but no message. */
async function changeLeader(cluster: Cluster, how: "kill" | "stop"): Promise<void> {
  const { call, clock, leader, wait } = cluster;
  const old = leader();
  old[how]();
  await clock.runUntil(() => old.state === "off", { maxMs: STEP_MS_MAX });
  await wait(2500);
  old.start();
  await wait(2500);
  const other = { queue: "other", topic: "t" };
  await call(({ queues }) => queues.create(other, { isShareGroup: false }));
  // It skips the delayed messages. Otherwise it would write a delay list of its own.
  await call(({ queues }) => queues.reset({ ...other, partition: 0 }, 4));
}

Deno.test("A segment without messages is retained only while one of its delay lists is in use", async () => {
  const cluster = await setUp("quiet partition");
  const { finish, partition, report, say, take, wait } = cluster;
  await listInEmptySegment(cluster);
  for (const how of ["kill", "stop", "kill"] as const) await changeLeader(cluster, how);
  assert.equal(partition().listsFrom, 2);
  assert.deepEqual([await take("a"), (await report()).delayed], [[], 4]);
  await wait(LATER_MS);
  // A take request that has acquired some messages doesn't wait for the next chunk of the list.
  assert.deepEqual([...await take("a"), ...await take("a")], [0, 1, 2, 3]);
  assert.ok(await say("a", "accept", 0, 4));
  await changeLeader(cluster, "stop");
  assert.deepEqual([partition().listsFrom, partition().segments.length], [null, 3]);
  finish();
});

Deno.test("Compaction carries a delay list forward, and its messages are delivered once and on time", async () => {
  const cluster = await setUp(
    "lists compacted",
    "cleanup.policy=compact min.cleanable.dirty.ratio=0",
  );
  const { finish, leader, partition, put, report, say, take, wait } = cluster;
  await listInEmptySegment(cluster);
  await put(1);
  assert.deepEqual([await take("a"), await say("a", "accept", 4)], [[4], true]);
  await put(3 * ENTRIES_PER_SEGMENT - 1, "key");
  await wait(10_000);
  assert.equal(partition().compaction.cleanedBefore, 16);
  assert.deepEqual([await take("a"), await say("a", "accept", 15)], [[15], true]);
  leader().kill();
  await wait(5000);
  assert.deepEqual(await take("a"), []);
  await wait(LATER_MS);
  assert.deepEqual([...await take("a"), ...await take("a")], [0, 1, 2, 3]);
  assert.equal((await report()).lostTotal, 0);
  finish();
});

Deno.test("A delay list does not postpone max.compaction.lag.ms in an idle partition", async () => {
  const cluster = await setUp("lists quiet", "cleanup.policy=compact max.compaction.lag.ms=1000");
  const { finish, partition, put, take, wait } = cluster;
  await listInEmptySegment(cluster);
  await put(2, "key");
  await wait(5000);
  assert.deepEqual(await readAll(cluster), [0, 1, 2, 3, 5]);
  const { generation } = partition().compaction;
  await wait(LATER_MS);
  assert.equal(partition().compaction.generation, generation);
  assert.deepEqual([...await take("a"), ...await take("a")].sort(), [0, 1, 2, 3, 5]);
  finish();
});

Deno.test("A message that is trimmed while in a delay list counts as lost, with its list or alone", async () => {
  const cluster = await setUp("lists trimmed");
  const { call, finish, partition, put, report, say, take, wait } = cluster;
  await listInEmptySegment(cluster);
  await call((broker) => broker.deleteRecords("t", 2));
  await wait(LATER_MS);
  assert.deepEqual([await take("a"), (await report()).lostTotal], [[2, 3], 2]);
  await cluster.delay(LATER_MS, LATER_MS, LATER_MS);
  assert.deepEqual(await take("a"), []);
  await put(2 * ENTRIES_PER_SEGMENT);
  assert.equal((await take("a")).length, 8);
  assert.ok(await say("a", "accept", 7, 15));
  await call((broker) => broker.deleteRecords("t", 15));
  await wait(2000);
  assert.ok(partition().segments[0]!.number > 2);
  const { delayed, lostTotal } = await report();
  assert.deepEqual({ delayed, lostTotal }, { delayed: 0, lostTotal: 5 });
  finish();
});

Deno.test("An unreadable delay list blocks only delay lists, and its accepted loss costs no message", async () => {
  const cluster = await setUp("lists corrupt");
  const { clock, leader, machines, put, report, take, wait } = cluster;
  const dueMs = await listInEmptySegment(cluster);
  await changeLeader(cluster, "stop");
  await wait(5000);
  // Only the list's chunk contains the due time followed by the offset, length and attempts.
  const entry = new ByteWriter();
  for (const number of [dueMs, 0, 1, 0]) writeVarint(entry, number);
  for (const machine of machines) {
    assert.ok(new DiskCorruption(new SeededRandom("rot")).flipIn(machine, entry.view));
  }
  const away = machines.find((machine) => machine !== leader())!;
  away.kill();
  assert.deepEqual(await take("a"), []);
  await wait(dueMs - clock.wallMs() + 5000);
  await put(1);
  assert.deepEqual(await take("a"), [4]);
  assert.match((await report()).problem!, /failed to read delayed messages/);
  away.start();
  await wait(10_000);
  assert.deepEqual(await take("a"), []);
  await cluster.call(async (broker) => broker.acceptLoss(damageOf(await broker.allStatuses())[0]!));
  await wait(5000);
  const got = await take("a");
  const { delayed, lostTotal, problem } = await report();
  assert.deepEqual([got, lostTotal, delayed, problem], [[0, 1, 2, 3, 4], 0, 0, null]);
  for (const machine of machines) machine.kill();
});

Deno.test("A delay list that fails on a full disk is retried, and no other list is written until space is freed", async () => {
  const { call, delay, finish, machines: [machine], put, report, take, wait } = await setUp(
    "lists full",
    "",
    { nodes: 1 },
  );
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  // Their delay lists exceed the free space in the log store's files. Each has a message that is
  // due soon.
  const count = 4 * WAITING_MAX;
  await delay(
    ...Array.from({ length: count }, (_, at) => at % 1000 === 0 ? LATER_MS : 10 * LATER_MS + at),
  );
  await wait(100);
  machine!.drive.capacityBytes = 0;
  assert.deepEqual(await take("a"), []);
  await wait(2000);
  assert.deepEqual(await take("a"), []);
  assert.ok((await report()).isFull);
  machine!.drive.capacityBytes = Infinity;
  await wait(3000);
  await put(1);
  assert.deepEqual(await take("a"), [count]);
  await wait(3000);
  machine!.kill();
  machine!.start();
  await wait(LATER_MS);
  const got: number[] = [];
  while (true) {
    const some = await take("b");
    if (some.length === 0) break;
    got.push(...some);
    await wait(10);
  }
  const soon = Array.from({ length: count / 1000 + 1 }, (_, at) => 1000 * at);
  assert.deepEqual([got.sort((a, b) => a - b), (await report()).lostTotal], [soon, 0]);
  finish();
});

Deno.test("The status report flags due times that are invalid or beyond the retention", async () => {
  const { ask, delay, finish, report, take } = await setUp("dates", "retention.ms=30000");
  await delay(LATER_MS);
  assert.deepEqual(await take("a"), []);
  assert.match((await report()).problem!, /retention\.ms=30000 may delete them/);
  assert.equal(await ask("REGISTER t retention.ms=50000"), "OK");
  assert.equal((await report()).problem, null);
  await delay(2 * DELAY_MS_MAX);
  assert.deepEqual(await take("a"), []);
  assert.match((await report()).problem!, /more than a year in the future/);
  finish();
});
