/**
 * Directed restore tests: interrupted restores, backups with missing objects, and restores of
 * single topics.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Broker, ClusterBroker } from "../../../server/broker/mod.ts";
import { parseSettings, ProducerFencedError } from "../../../server/common/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { isLossy, TOPIC_SETTINGS } from "../../../server/metadata/mod.ts";
import {
  Backup,
  planInPlace,
  planRestore,
  readCommitted,
  restore,
  type RestorePlan,
  wantedOf,
} from "../../../server/features/backup/restore/mod.ts";
import type { ProducerEpoch } from "../../../server/features/transactions/transactional_id.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import type { Disk } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { forgedSegment } from "../../helpers/world/forged_objects.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { batchOf, commit } from "../mirror/cluster_pair.ts";
import { CLIENT_PORT } from "../machine.ts";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { Gate, ProcessDisk } from "../process_world.ts";
import { QUEUE, setUp, shareMember } from "../queues/directed.ts";
import { bloat, LONG_HOLDER } from "../queues/storage.ts";
import type { Shape } from "../shape.ts";
import { SeededRandom } from "../world/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { committedOffset } from "../clients/committed_offset.ts";
import { damageOf } from "../../../server/features/salvage/mod.ts";

const EVERY_MS = 200;
const DAY_MS = 86_400_000;

/**
 * Starts one node with the topic `t`, with four messages per segment. The key of each message is
 * its offset.
 */
async function backedUp(seed: string, settings = "", nodes = 1, more: Partial<Shape> = {}) {
  const bucketConfig = { everyMs: EVERY_MS, keepMs: DAY_MS };
  const cluster = await setUp(seed, settings, { nodes, bucket: bucketConfig, ...more });
  const { bucket, call, clock, machines, shape, wait } = cluster;
  const first = machines[0]!;
  const random = new SeededRandom(`restore ${seed}`);
  const store = bucket.store("restore");
  const plan = async (options?: Parameters<typeof planRestore>[1], clusterId?: string) =>
    await planRestore(await Backup.open({ store, clock, crc32c }, { clusterId }), options);
  const write = async (disk: Disk, options = {}) => {
    try {
      return await restore(
        await plan(options),
        { disk, clock, random },
        { nodeId: 1, limits: shape.storage },
      );
    } finally {
      await disk.close();
    }
  };
  const start = async () => {
    first.start();
    await clock.runUntil(() => first.state !== "starting", { maxMs: STEP_MS_MAX });
    return first.state === "up";
  };
  return {
    ...cluster,
    first,
    plan,
    start,
    write,
    nextRestorePoint: () => wait(3 * EVERY_MS),
    loseAll: () => machines.forEach((machine) => machine.wipe(machine === first ? null : "n1")),
    /** Restores the cluster. Returns the holes. */
    restoreCluster: async () => {
      const { holes } = await clock.settle(write(first.drive.mount()), { maxMs: 600_000 });
      assert.ok(await start(), first.refusal);
      return holes.map(({ endOffset, firstOffset }) => [firstOffset, endOffset]);
    },
    /** Whether the partition raises the data loss alert. */
    hasLoss: (name: string) =>
      first.node!.inspect().metadata.partitions.get(name)!.segments.some(isLossy),
    keysFrom: (offset: number, topic = "t") => call((broker) => keysFrom(broker, topic, offset)),
  };
}

/**
 * Returns `OFFSET` for each message whose key equals its offset, up to the end or the first error.
 */
async function keysFrom(broker: Broker, topic: string, offset: number): Promise<unknown[]> {
  const keys: unknown[] = [];
  try {
    for (const { highWatermark: next } = await broker.listOffsets(topic); offset < next;) {
      const found = await broker.fetch(topic, { offset, count: 100, maxBytes: 100_000 });
      for (const message of messagesOf({ firstOffset: offset, ...found }, { offset })) {
        const key = new TextDecoder().decode(message.key!);
        keys.push(key === `${message.offset}` ? message.offset : `${key} at ${message.offset}`);
      }
      offset = (found.firstOffset ?? offset) + found.count;
    }
  } catch (error) {
    keys.push(/missing from the restored backup/.test(`${error}`) ? "hole" : error);
  }
  return keys;
}

const upTo = (end: number, first = 0) => Array.from({ length: end - first }, (_, at) => first + at);

Deno.test("After a power loss at any step of a restore, a node either serves all data or does not start", async () => {
  const { bucket, clock, finish, first, keysFrom, loseAll, nextRestorePoint, put, start, write } =
    await backedUp("power cuts");
  await put(18);
  await nextRestorePoint();
  loseAll();
  const objects = new Map(bucket.objects);
  const reads: number[] = [];
  for (let cutAt = 1, isDone = false; !isDone; cutAt++) {
    loseAll();
    for (const name of bucket.names()) if (!objects.has(name)) bucket.objects.delete(name);
    const gate = new Gate(clock);
    let steps = 0;
    const disk = new ProcessDisk(first.drive.mount(), gate, () => ++steps === cutAt && gate.kill());
    write(disk).then(() => isDone = true);
    await clock.runUntil(() => isDone || gate.isDead, { maxMs: STEP_MS_MAX });
    first.crash();
    // Nothing was written, so the directory is still empty.
    if (!first.drive.names().some((name) => /^node\.(json|copy)$/.test(name))) continue;
    if (!await start()) {
      assert.match(first.refusal, /a restore into the data directory has not finished/);
      const before = bucket.requests["get"]!;
      await clock.settle(write(first.drive.mount()));
      reads.push(bucket.requests["get"]! - before);
      first.kill();
      assert.ok(await start(), first.refusal);
    }
    assert.deepEqual(await keysFrom(0), upTo(18), `step ${cutAt}`);
  }
  assert.ok(
    reads.length > 10 && Math.min(...reads) <= reads[0]! - 8,
    `it keeps segments: ${reads}`,
  );
  first.kill();
  await assert.rejects(clock.settle(write(first.drive.mount())), /contains the data of node 1/);
  finish();
});

Deno.test("Data that is missing from a backup becomes a hole, except at the log start, and the next backup has the same hole", async () => {
  const cluster = await backedUp("holes");
  const { restoreCluster, bucket, call, finish, keysFrom, loseAll, nextRestorePoint, put } =
    cluster;
  await put(20);
  await nextRestorePoint();
  loseAll();
  const objectOf = (segment: number) =>
    bucket.names().find((name) => name.includes(`/segments/t~1/0/000000000${segment}-`))!;
  for (const name of bucket.names()) if (name.includes("/tail/")) bucket.objects.delete(name);
  bucket.objects.delete(objectOf(1));
  const damaged = bucket.objects.get(objectOf(3))!;
  const bytes = damaged.bytes.slice();
  bytes[bytes.length >> 1]! ^= 1;
  bucket.objects.set(objectOf(3), { ...damaged, bytes });
  assert.deepEqual(await restoreCluster(), [[0, 4], [8, 12]]);
  for (const isSecond of [false, true]) {
    assert.equal((await call((broker) => broker.listOffsets("t"))).logStartOffset, 4);
    assert.deepEqual(await keysFrom(4), [4, 5, 6, 7, "hole"]);
    if (!isSecond) await put(2);
    assert.deepEqual(await keysFrom(12), upTo(22, 12));
    if (isSecond) break;
    const old = objectOf(2).split("/")[0];
    await nextRestorePoint();
    loseAll();
    const own = (await cluster.clock.settle(bucket.store().prefixes(""))).length;
    assert.equal(own, 2);
    await assert.rejects(cluster.clock.settle(cluster.plan()), /2 clusters. Choose one: --cluster/);
    for (const name of bucket.names(old)) bucket.objects.delete(name);
    assert.deepEqual(await restoreCluster(), [[8, 12]]);
  }
  finish();
});

/** Restores the cluster from a backup that lacks these segments of `t`. Returns the holes. */
async function restoreWithout(
  cluster: Awaited<ReturnType<typeof backedUp>>,
  ...segments: number[]
) {
  const { restoreCluster, bucket, loseAll, nextRestorePoint } = cluster;
  await nextRestorePoint();
  loseAll();
  const isLost = (name: string) =>
    name.includes("/tail/") ||
    segments.some((segment) => name.includes(`/segments/t~1/0/000000000${segment}-`));
  for (const name of bucket.names().filter(isLost)) bucket.objects.delete(name);
  return await restoreCluster();
}

Deno.test("A queue continues after a hole, and counts the new and waiting messages in it as lost", async () => {
  const cluster = await backedUp("queue at a hole");
  const { call, finish, put, report, say, take } = cluster;
  await put(12);
  assert.deepEqual(await take("first", 6), upTo(6));
  assert.ok(await say("first", "accept", 0));
  await put(8);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  await put(1);
  assert.equal((await report()).available, 20, "the jobs in the hole count until they are lost");
  assert.deepEqual((await take("second")).sort((a, b) => a - b), [1, 2, 3, ...upTo(21, 8)]);
  assert.equal((await report()).lostTotal, 4);
  assert.equal(await call((broker) => metricValue(broker, "walrus_queue_lost_messages_total")), 4);
  finish();
});

Deno.test("A share group can start by timestamp at a hole, skip it, and be reset around it", async () => {
  const cluster = await backedUp("share group at a hole");
  const { call, clock, configure, finish, put, report, wait } = cluster;
  await put(4);
  await wait(60_000);
  const timeMs = clock.wallMs();
  await put(8);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  await configure("share.auto.offset.reset", "by_duration:PT55S");
  const fetch = await shareMember(cluster);
  assert.deepEqual([(await fetch()).offsets, (await report()).lostTotal], [upTo(12, 8), 4]);
  const seeks = [
    ["earliest", [...upTo(4), ...upTo(12, 8)]],
    [{ timeMs }, upTo(12, 8)],
    [{ offset: 6 }, upTo(12, 8)],
    [{ offset: 9 }, upTo(12, 9)],
  ] as const;
  for (const [to, offsets] of seeks) {
    await call(({ queues }) => queues.seek(QUEUE, { to, partition: null, isDryRun: false }));
    assert.deepEqual((await fetch()).offsets, offsets);
  }
  finish();
});

Deno.test("GET continues after a hole", async () => {
  const cluster = await backedUp("GET at a hole");
  await cluster.put(12);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  let count = 0;
  for (const _ of upTo(5)) {
    count += (await cluster.call((broker) => broker.consume("t", 100))).count;
  }
  assert.equal(count, 8);
  cluster.finish();
});

Deno.test("A queue skips only the transactions whose outcome was in a hole", async () => {
  const cluster = await backedUp("abort in a hole");
  const { finish, put, report, take } = cluster;
  await put(1);
  const abort = await openTransaction(cluster, "aborted", { t: [{ key: "1", value: "never" }] });
  await put(3);
  await abort({ isCommit: false });
  await put(14);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  assert.deepEqual(await take("worker"), [0, 2, 3, ...upTo(20, 8)]);
  assert.equal((await report()).lostTotal, 5);
  finish();
});

Deno.test("Key lookups continue after a hole, and flag results that may be stale", async () => {
  const cluster = await backedUp("table", "cleanup.policy=compact min.compaction.lag.ms=3600000");
  await cluster.put(20);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  await cluster.put(1, "new");
  const get = async (path: string) =>
    (await cluster.clock.settle(sendHttp(cluster, { line: `GET /v1/topics/t/${path}` }))).json;
  const losses = [{ partition: 0, first: 4, end: 8 }];
  const [before, inside, after] = [await get("keys/3"), await get("keys/5"), await get("keys/new")];
  assert.deepEqual([before.value, before.losses], ["3", losses]);
  assert.match(inside.detail, /has no value for 5. A restore lost .* offsets 4 and 7/);
  assert.deepEqual([after.value, after.losses], ["new", undefined]);
  const page = await get("keys");
  assert.deepEqual([page.messages.length, page.losses], [17, losses]);
  cluster.finish();
});

Deno.test("Compaction continues after a hole, and preserves the hole", async () => {
  const cluster = await backedUp(
    "compaction",
    "cleanup.policy=compact min.compaction.lag.ms=3600000",
  );
  const { call, finish, keysFrom, put, wait } = cluster;
  await put(16);
  assert.deepEqual(await restoreWithout(cluster, 2), [[4, 8]]);
  for (const key of ["1", "9"]) await put(1, key);
  const settings = { "min.compaction.lag.ms": "0", "max.compaction.lag.ms": "1000" };
  await call((broker) => broker.changeSettings("t", settings));
  await wait(10_000);
  assert.deepEqual(await keysFrom(0), [0, 2, 3, "hole"]);
  assert.deepEqual(await keysFrom(8), [8, ...upTo(16, 10), "1 at 16", "9 at 17"]);
  finish();
});

Deno.test("A restore rejects a forged segment, whether it downloads or copies it", async () => {
  const cluster = await backedUp("forged");
  const { restoreCluster, bucket, clock, finish, first, keysFrom, loseAll, partition, shape } =
    cluster;
  // This puts the records into the tail objects, too.
  for (const _ of upTo(20)) await cluster.put(1).then(cluster.nextRestorePoint);
  await cluster.wait(10 * EVERY_MS);
  loseAll();
  for (const [segment, withIndex] of [[2, false], [3, true]] as const) {
    const name = bucket.names().find((name) => name.includes(`/t~1/0/000000000${segment}-`))!;
    const object = bucket.objects.get(name)!;
    bucket.objects.set(name, { ...object, bytes: forgedSegment(object.bytes, { withIndex }) });
  }
  const objects = new Map(bucket.objects);
  const [old] = bucket.names()[0]!.split("/");
  assert.deepEqual(await restoreCluster(), [[4, 8], [8, 12]]);

  loseAll();
  bucket.objects.clear();
  for (const [name, object] of objects) bucket.objects.set(name, object);
  const plan = await clock.settle(cluster.plan().then(planInPlace));
  const disk = first.drive.mount();
  const random = new SeededRandom("restore");
  await clock.settle(restore(plan, { disk, clock, random }, { nodeId: 1, limits: shape.storage }));
  await clock.settle(disk.close());
  assert.ok(await cluster.start(), first.refusal);
  const isCopied = () => partition().segments.slice(0, 4).map(({ stored }) => stored !== old);
  await clock.runUntil(() => isCopied()[0]! && isCopied()[3]!, { maxMs: STEP_MS_MAX });
  await clock.runFor(10_000);
  assert.deepEqual(isCopied(), [true, false, false, true]);
  for (const offset of [4, 8]) assert.match(`${await keysFrom(offset)}`, /SHA-256/);
  finish();
});

Deno.test("A backup that lacks only the start of a partition also raises the alert", async () => {
  const { restoreCluster, bucket, finish, hasLoss, loseAll, nextRestorePoint, put } =
    await backedUp(
      "first",
    );
  await put(12);
  await nextRestorePoint();
  loseAll();
  const isLost = (name: string) => /\/tail\/|\/segments\/t~1\/0\/0+1-/.test(name);
  for (const name of bucket.names().filter(isLost)) bucket.objects.delete(name);
  assert.deepEqual([await restoreCluster(), hasLoss("t")], [[[0, 4]], true]);
  finish();
});

Deno.test("A missing tail object loses only its own messages", async () => {
  const { restoreCluster, bucket, finish, keysFrom, loseAll, nextRestorePoint, put } =
    await backedUp(
      "tail",
    );
  const tails = () => bucket.names().filter((name) => name.includes("/tail/"));
  const added: string[][] = [];
  for (const _ of upTo(3)) {
    const before = tails();
    await put(1);
    await nextRestorePoint();
    added.push(tails().filter((name) => !before.includes(name)));
  }
  loseAll();
  for (const name of added[1]!) bucket.archive(name);
  await assert.rejects(restoreCluster(), { kind: "archived" });
  for (const name of added[1]!) bucket.objects.delete(name);
  assert.deepEqual(await restoreCluster(), [[1, 2]]);
  await put(1);
  assert.deepEqual([await keysFrom(0), await keysFrom(2)], [[0, "hole"], [2, 3]]);
  finish();
});

Deno.test("A bucket failure or an archived object does not cause a hole", async () => {
  const cluster = await backedUp("fails");
  const { restoreCluster, bucket, finish, keysFrom, loseAll, nextRestorePoint, put } = cluster;
  await put(12);
  await nextRestorePoint();
  loseAll();
  for (const name of bucket.names()) if (name.includes("/tail/")) bucket.objects.delete(name);
  const name = bucket.names().find((name) => name.includes("/segments/t~1/"))!;
  const object = bucket.objects.get(name)!;
  bucket.archive(name);
  await assert.rejects(restoreCluster(), { kind: "archived" });
  const { inBucket } = await cluster.clock.settle(cluster.plan().then(planInPlace));
  assert.equal(inBucket!.size, 3, "without a download, it stays where it is");
  bucket.objects.set(name, object);
  bucket.intercept = (request) => request.name === name ? "refused" : undefined;
  await assert.rejects(restoreCluster(), { kind: "unavailable" });
  let requests = 0;
  bucket.intercept = ({ from }) => from === "restore" && ++requests % 2 === 0 ? "lost" : undefined;
  assert.deepEqual(await restoreCluster(), []);
  assert.deepEqual(await keysFrom(0), upTo(12));
  finish();
});

Deno.test("After a restore, acquired messages are available again, and delayed messages keep their due time", async () => {
  const { restoreCluster, delay, finish, loseAll, nextRestorePoint, put, report, say, take, wait } =
    await backedUp("queues");
  await delay(20_000, 20_001, 20_002, 20_003);
  await put(3);
  assert.deepEqual(await take("a", 2), [4, 5]);
  assert.ok(await say("a", "accept", 4));
  // A new leader preserves a lease that was renewed.
  assert.ok(await say("a", "renew", 5));
  await nextRestorePoint();
  loseAll();
  await restoreCluster();
  assert.deepEqual([(await take("b")).sort(), (await report()).delayed], [[5, 6], 4]);
  await wait(20_000);
  assert.deepEqual([...await take("b"), ...await take("b")], [0, 1, 2, 3]);
  finish();
});

Deno.test("A restore includes a queue's state changes, and its delay lists after old state records were removed", async () => {
  const cluster = await backedUp("queue changes", "", 1, { maxSegmentBytes: 1e6 });
  const { restoreCluster, clock, delay, finish, keysFrom, loseAll, nextRestorePoint, partition } =
    cluster;
  const { put, report, say, take, wait } = cluster;
  await delay(30_000, 30_001, 30_002);
  await put(1);
  assert.deepEqual(await take(LONG_HOLDER), [3]);
  await bloat(cluster, 3);
  await put(7);
  await clock.runUntil(() => partition().segments[1]!.generation > 0, { maxMs: STEP_MS_MAX });
  assert.deepEqual(await take("a"), upTo(11, 4));
  for (const offset of [4, 6, 8, 10]) assert.ok(await say("a", "accept", offset));
  await nextRestorePoint();
  loseAll();
  await restoreCluster();
  assert.deepEqual(await keysFrom(0), upTo(11));
  assert.deepEqual([await take("b"), (await report()).delayed], [[3, 5, 7, 9], 3]);
  await wait(30_000);
  assert.deepEqual([...await take("b"), ...await take("b")], [0, 1, 2]);
  finish();
});

Deno.test("Data that is restored after a week has not aged", async () => {
  const { restoreCluster, clock, finish, keysFrom, loseAll, nextRestorePoint, put, wait } =
    await backedUp(
      "ages",
      "retention.ms=10000",
    );
  await put(9);
  await nextRestorePoint();
  loseAll();
  clock.jumpWall(8 * DAY_MS);
  await restoreCluster();
  await wait(5000);
  assert.deepEqual(await keysFrom(0), upTo(9));
  await wait(7000);
  assert.match(`${await keysFrom(0)}`, /offset 0 is below the log start offset 9/);
  finish();
});

/** Sends the messages of the plan's only partition. */
async function sendAll({ imports }: Broker, plan: RestorePlan, name: string): Promise<number> {
  const id = await imports.begin(name, { partitions: 1, settings: { "segment.bytes": "200" } });
  const [planned] = plan.partitions;
  const { deleteRecordsOffset } = planned!.info;
  // The command does the same to keep the import alive.
  await imports.append(id, { partition: 0, offset: planned!.endOffset, bytes: new Uint8Array(0) });
  await readCommitted(
    plan,
    { segments: wantedOf(planned!), deleteRecordsOffset },
    ({ bytes, firstOffset: offset }) => imports.append(id, { partition: 0, offset, bytes }),
  );
  return id;
}

Deno.test("An imported topic has the settings of its original, and none of the cluster's defaults", async () => {
  const { call, finish, first } = await backedUp("import settings");
  const defaults = { "log.retention.ms": "3000", "log.cleanup.policy": "compact" };
  await call((broker) => broker.changeNodeSettings(0, defaults));
  const settingsOfTopic = (name: string) =>
    first.node!.inspect().metadata.topics.get(name)!.settings;
  const original = {
    "message.timestamp.after.max.ms": "5",
    "min.insync.replicas": "2",
    "retention.bytes": "7",
  };
  await call(async (broker) => {
    const settings = parseSettings(TOPIC_SETTINGS, Object.entries(original));
    await broker.imports.finish(await broker.imports.begin("copy", { partitions: 1, settings }));
    await broker.createTopic("new", { partitions: 1, settings: {} });
  });
  assert.deepEqual(settingsOfTopic("copy"), {
    ...original,
    "cleanup.policy": "delete",
    "retention.ms": "-1",
  });
  assert.deepEqual(settingsOfTopic("new"), { "cleanup.policy": "compact", "retention.ms": "3000" });
  finish();
});

Deno.test("A restore fences transactional producers, including those that started after the restore point", async () => {
  const { restoreCluster, bucket, call, finish, loseAll, nextRestorePoint, put } = await backedUp(
    "fenced",
  );
  const init = (name: string, current: ProducerEpoch | null = null) =>
    call((broker) =>
      (broker as ClusterBroker).transactionAdmin.init(name, {
        timeoutMs: 600_000,
        owner: "",
        current,
      })
    );
  await put(1);
  const early = await init("early");
  await nextRestorePoint();
  bucket.intercept = ({ kind }) => kind === "put" ? "refused" : undefined;
  const late = await init("late");
  loseAll();
  bucket.intercept = () => undefined;
  await restoreCluster();
  await assert.rejects(init("early", early), ProducerFencedError);
  await assert.rejects(init("late", late), { name: "ProducerFencedError", message: /restore/ });
  // A producer of this cluster still recovers when its id has expired (KIP-360).
  for (const name of ["early", "late"]) await init(`expired ${name}`, await init(name));
  finish();
});

Deno.test("An imported topic appears atomically and is replicated, and a failed import leaves nothing behind", async () => {
  const cluster = await backedUp("import", "", 3);
  const { call, clock, delay, finish, first, keysFrom, nextRestorePoint, plan, put, start } =
    cluster;
  await delay(0, 0, 0);
  await put(8);
  await call((broker) => broker.deleteRecords("t", 1));
  await nextRestorePoint();
  const send = (name: string) => call(async (broker) => await sendAll(broker, await plan(), name));
  const logsOf = (name: string) =>
    first.node!.inspect().store.list().filter((log) => log.name.startsWith(`segment/${name}/`));

  const id = await send("copy");
  assert.equal(await call((broker) => broker.describeTopic("copy")), null);
  await call(({ imports }) => imports.finish(id));
  assert.deepEqual(await keysFrom(1, "copy"), upTo(11, 1));
  const segments = () => first.node!.inspect().metadata.partitions.get("copy")!.segments;
  assert.ok(segments().length > 2 && segments()[0]!.baseOffset === 1);
  const isSafe = () => segments().every(({ replicas }) => replicas.length === 3);
  await clock.runUntil(isSafe, { maxMs: STEP_MS_MAX });

  const late = await send("taken");
  await call((broker) => broker.register("taken"));
  await assert.rejects(call(({ imports }) => imports.finish(late)), /was created concurrently/);
  assert.deepEqual(logsOf("taken").filter(({ name }) => name.includes("~")), []);

  await send("cut");
  assert.ok(logsOf("cut").length > 0);
  first.kill();
  await start();
  await clock.runUntil(() => logsOf("cut").length === 0, { maxMs: STEP_MS_MAX });
  assert.equal(
    logsOf("copy").filter(({ name }) => name.includes("~")).length,
    segments().filter(({ generation }) => generation > 0).length,
  );

  await nextRestorePoint();
  cluster.loseAll();
  await cluster.restoreCluster();
  assert.deepEqual(await keysFrom(1, "copy"), upTo(11, 1));
  finish();
});

Deno.test("A partial restore point is restored only on request, and no committed offset exceeds the high watermark", async () => {
  const cluster = await backedUp("silent", "", 3, { bucketBounds: { silentMs: 2000 } });
  const {
    ask,
    call,
    clock,
    finish,
    first,
    loseAll,
    machines,
    nextRestorePoint,
    plan,
    start,
    wait,
  } = cluster;
  const holderOf = (name: string) =>
    first.node!.inspect().metadata.partitions.get(name)!.segments.at(-1)!.leader;
  assert.equal(await ask("REGISTER lone partitions=3 replication.factor=1"), "OK");
  const name = ["lone/1", "lone/2"].find((name) => holderOf(name) !== 1)!;
  const commit = (offset: number) =>
    call(async ({ groups }) => {
      await groups.coordinator();
      const commits = [{ partition: name, offset, leaderEpoch: -1, metadata: "" }];
      assert.deepEqual(await groups.commit("billing", NON_MEMBER, commits), [null]);
    });
  await ask(`PUT ${name} saved`);
  await commit(1);
  await nextRestorePoint();
  cluster.bucket.intercept = ({ from }) => from === `n${holderOf(name)}` ? "refused" : undefined;
  await ask(`PUT ${name} lost`);
  await commit(2);
  machines[holderOf(name) - 1]!.kill();
  cluster.bucket.intercept = () => undefined;
  await wait(15_000);
  loseAll();
  const refusal = await clock.settle(plan()).then(() => "", ({ message }) => message);
  const [, newest, whole] = /anyway, pass --at (\S+)\. For the last complete .* --at (\S+)/.exec(
    refusal,
  )!;
  assert.ok(newest! > whole!);
  await clock.settle(cluster.write(first.drive.mount(), { atMs: Date.parse(newest!) }));
  await start();
  assert.equal((await call((broker) => broker.listOffsets(name))).highWatermark, 1);
  assert.equal(await call((broker) => committedOffset(broker, "billing", name)), 1);
  assert.deepEqual([cluster.hasLoss(name), cluster.hasLoss("t")], [true, false]);
  finish();
});

Deno.test("An in-place restore reads only the object with the producer state, and completes the open transaction", async () => {
  const cluster = await backedUp("no download");
  const { bucket, call, clock, finish, first, keysFrom, partition, put, shape, wait } = cluster;
  await put(23);
  const transactionalId = "open";
  const start = { timeoutMs: 600_000, owner: "" };
  const producer = await call((broker) =>
    (broker as ClusterBroker).transactionAdmin.init(transactionalId, start)
  );
  const batch = producedBatch({ ...producer, isTransactional: true });
  await call((broker) =>
    broker.openAppends().append("t", batch, { transactionalId, mayAdd: true })
  );
  await wait(10 * EVERY_MS);
  assert.deepEqual([partition().producersSegment, partition().segments.length], [6, 7]);
  cluster.loseAll();
  bucket.objects.delete(
    bucket.names().find((name) => name.includes("/segments/t~1/0/0000000001-"))!,
  );
  for (const name of bucket.names()) if (name.includes("/tail/")) bucket.objects.delete(name);
  const read = new Set<string>();
  bucket.intercept = ({ kind, name }) => {
    if (kind === "get" && bucket.objects.has(name)) {
      read.add(/t~1\/0\/0+(\d+)-/.exec(name)?.[1] ?? "");
    }
    return kind === "copy" ? "refused" : undefined;
  };
  const plan = await clock.settle(cluster.plan().then(planInPlace));
  const disk = first.drive.mount();
  const random = new SeededRandom("restore");
  const { holes } = await clock.settle(
    restore(plan, { disk, clock, random }, { nodeId: 1, limits: shape.storage }),
  );
  await clock.settle(disk.close());
  assert.deepEqual([[...read].join(""), holes.map(({ endOffset }) => endOffset)], ["6", [4]]);
  first.freeBytes = 0.5e9;
  assert.ok(await cluster.start(), first.refusal);
  assert.deepEqual(await keysFrom(4), upTo(23, 4));
  assert.equal(partition().segments.filter(({ replicas }) => replicas.length === 0).length, 5);
  first.freeBytes = Infinity;
  await clock.runUntil(() => partition().segments.every(({ replicas }) => replicas.length > 0), {
    maxMs: STEP_MS_MAX,
  });
  finish();
});

Deno.test("A recreated topic can be restored only with an explicit time", async () => {
  const { ask, call, clock, finish, nextRestorePoint, plan, put } = await backedUp("created again");
  await put(3);
  await nextRestorePoint();
  await call((broker) => broker.deleteTopic("t"));
  assert.equal(await ask("REGISTER t"), "OK");
  await put(1);
  await nextRestorePoint();
  const refusal = await clock.settle(plan({ topic: "t" })).then(() => "", ({ message }) => message);
  const times = /t was deleted.* with it is --at (\S+), and the new topic is in --at (\S+)/.exec(
    refusal,
  )!;
  const endAt = async (time: string) =>
    (await clock.settle(plan({ topic: "t", atMs: Date.parse(time) }))).partitions[0]!.endOffset;
  assert.deepEqual([await endAt(times[1]!), await endAt(times[2]!)], [3, 1]);
  finish();
});

Deno.test("A restored cluster has its own secret, and can rotate it", async () => {
  const { restoreCluster, call, finish, loseAll, nextRestorePoint, put } = await backedUp("secret");
  await put(1);
  for (const _ of [1, 2]) await call((broker) => broker.rotateSecret());
  await nextRestorePoint();
  loseAll();
  await restoreCluster();
  assert.equal((await call((broker) => broker.rotateSecret())).generation, 1);
  finish();
});

Deno.test("A salvaged segment is backed up, and a transaction whose abort it has lost stays hidden in a restore", async () => {
  const cluster = await backedUp("salvaged", "backup.enable=false");
  const { call, clock, first, wait } = cluster;
  const transact = async (key: string, isCommit: boolean) =>
    (await openTransaction(cluster, "id", { t: [{ key, value: "" }] }))({ isCommit });
  await cluster.put(2);
  await transact("aborted", false);
  await transact("4", true);
  const log = first.node!.inspect().store.get("segment/t/1")!;
  await clock.settle(log.truncateTail(log.endPosition - 2)); // the abort's control record and marker
  first.kill();
  await cluster.start();
  await wait(5000);
  await call(async (broker) => broker.acceptLoss(damageOf(await broker.allStatuses())[0]!));
  await wait(5000);
  await call((broker) => broker.changeSettings("t", { "backup.enable": "true" }));
  await cluster.nextRestorePoint();
  const plan = await clock.settle(cluster.plan());
  const offsets: number[] = [];
  const segments = wantedOf(plan.partitions.find(({ info }) => info.name === "t")!);
  await clock.settle(readCommitted(plan, { segments }, (records) => {
    for (const { offset } of messagesOf(records)) offsets.push(offset);
  }));
  assert.deepEqual(offsets, [0, 1, 4]);
  cluster.loseAll();
  assert.deepEqual(await cluster.restoreCluster(), []);
  assert.deepEqual(await cluster.keysFrom(0), [0, 1, 4]);
  cluster.finish();
});

Deno.test("A restore pauses a running mirror, and keeps the offsets of a replaced copy", async () => {
  const site = await backedUp("mirror");
  const source = directedCluster("source", { nodes: 1, beside: { ...site, hostPrefix: "s" } });
  await source.start();
  const spec = {
    name: "m",
    bootstrap: `${source.machines[0]!.host}:${CLIENT_PORT}`,
    configFile: "",
    include: ".*",
    exclude: "",
    bytesPerSecond: 0,
    copiesAcls: false,
  };
  await source.administer((broker) => broker.register("copy"));
  await source.administer((broker) => broker.openAppends().append("copy", batchOf([..."012"])));
  await site.call(({ mirrors }) => mirrors.start(spec));
  await site.call((broker) => commit(broker, { partition: "copy", offset: 2 }));
  await site.nextRestorePoint();
  await site.call(({ mirrors }) => mirrors.recopy("m", ["copy"]));
  await site.nextRestorePoint();
  site.loseAll();
  const { pausedMirrors } = await site.clock.settle(site.write(site.first.drive.mount()));
  assert.deepEqual(pausedMirrors, ["m"]);
  assert.ok(await site.start());
  const [status] = await site.call(({ mirrors }) => mirrors.list());
  assert.equal(status!.state, "paused");
  const offsets = await site.call(({ groups }) => groups.fetchOffsets("g", null));
  assert.partialDeepStrictEqual(offsets.get("copy"), { offset: 2 });
  await source.administer((broker) => broker.openAppends().append("copy", batchOf(["3"])));
  await site.call(({ mirrors }) => mirrors.resume("m"));
  await site.wait(10_000);
  assert.deepEqual(await site.keysFrom(0, "copy"), [0, 1, 2, 3]);
  source.finish();
  site.finish();
});
