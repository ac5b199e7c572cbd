/**
 * Directed tests of folded ranges (docs/internals/backup.md). A test with a rule id in its
 * name detects its planted bugs (`planted/fold_bugs.ts`). The scenario `bucket` combines folds with
 * random faults.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import {
  parseRestorePointName,
  parseSegmentObjectName,
} from "../../../server/features/backup/mod.ts";
import type { BucketBounds } from "../../../server/common/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { isFolded, lastNumberOf } from "../../../server/metadata/mod.ts";
import {
  Backup,
  findMissing,
  planInPlace,
  planRestore,
  readCommitted,
  restore,
  wantedOf,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { setUp } from "../queues/directed.ts";
import { SeededRandom } from "../world/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { damageOf } from "../../../server/features/salvage/mod.ts";

const EVERY_MS = 200;
const SWEEPS = { cycleMsMax: 400, sweepEveryMs: 500 };
const upTo = (end: number, first = 0) => Array.from({ length: end - first }, (_, at) => first + at);
const keyOf = ({ key }: { key: Uint8Array | null }) => Number(new TextDecoder().decode(key!));

/**
 * Starts one node with the offloaded topic `t`: four messages per segment, four segments per
 * manifest, serial keys.
 */
async function folding(
  seed: string,
  { keepMs = 400, ...bounds }: Partial<BucketBounds> & { keepMs?: number } = {},
) {
  const cluster = await setUp(seed, "", {
    nodes: 1,
    maxSegmentEntries: 4,
    bucket: { everyMs: EVERY_MS, keepMs },
    bucketBounds: { foldEntriesMin: 2, manifestSegmentsMax: 4, ...bounds },
  });
  const { bucket, clock, machines, partition, shape } = cluster;
  const machine = machines[0]!;
  const call = <T>(ask: (broker: ClusterBroker) => Promise<T>) =>
    cluster.call((broker) => ask(broker as ClusterBroker));
  const change = (settings: Record<string, string>) =>
    call((broker) => broker.changeSettings("t", settings));
  const until = async (what: string, condition: () => boolean) => {
    await clock.runUntil(condition, { maxMs: 20_000 }).catch(() => {});
    assert.ok(condition(), what);
  };
  const entries = () =>
    partition().segments.map((each) =>
      isFolded(each) ? `${each.number}-${lastNumberOf(each)}` : `${each.number}`
    ).join(" ");
  const plan = async (atMs?: number) =>
    await planRestore(await Backup.open({ store: bucket.store("restore"), clock, crc32c }), {
      atMs,
    });
  const named = (text: string) => bucket.names().filter((name) => name.includes(text));
  let keys = 0;
  await change({ "local.retention.bytes": "0" });
  return {
    ...cluster,
    call,
    change,
    entries,
    machine,
    named,
    until,
    plan: (atMs?: number) => clock.settle(plan(atMs)),
    /** Appends full segments. The timestamp of a message is 1000 plus its key. */
    async fill(segments: number) {
      for (; segments > 0; segments--) {
        keys += 4;
        const rows = upTo(keys, keys - 4).map((key) => (
          { key: `${key}`, value: "v", timestampMs: 1000 + key }
        ));
        await call((broker) => broker.openAppends().append("t", keyedBatch(rows)));
      }
    },
    untilEntries: (wanted: string) =>
      until(`the entries become ${wanted}`, () => entries() === wanted),
    /** The numbers of the segments of `t` that have an object. */
    objects: () => named("/segments/t~").map((name) => parseSegmentObjectName(name)!.segment),
    /** Waits until all current restore points have expired and sweeps have run. */
    async sweeps() {
      for (let left = 4; left > 0; left--) {
        const before = `${named("/sweeps/").at(-1)}`;
        await until("a sweep ends", () => `${named("/sweeps/").at(-1)}` !== before);
      }
    },
    /**
     * Returns the keys of the committed messages, starting at an offset. An error ends the list.
     */
    keys: (offset = 0) =>
      call(async (broker) => {
        const found: unknown[] = [];
        for (const { highWatermark: next } = await broker.listOffsets("t"); offset < next;) {
          const spec = { offset, count: 100, maxBytes: 100_000 };
          const some = await broker.fetch("t", spec).catch((error) => {
            found.push(error.name);
          });
          if (some === undefined) break;
          found.push(...[...messagesOf({ firstOffset: offset, ...some }, { offset })].map(keyOf));
          offset = (some.firstOffset ?? offset) + some.count;
        }
        return found;
      }),
    /** Replaces the node with one that is restored from the bucket. Returns the holes. */
    async restoreCluster(download: "all" | "needed") {
      await cluster.wait(3 * EVERY_MS);
      machine.wipe(null);
      const disk = machine.drive.mount();
      const random = new SeededRandom(`restore ${seed}`);
      const whole = await clock.settle(plan());
      const chosen = download === "all" ? whole : await clock.settle(planInPlace(whole));
      const options = { nodeId: 1, limits: shape.storage };
      const { holes } = await clock.settle(restore(chosen, { disk, clock, random }, options));
      await clock.settle(disk.close());
      machine.start();
      await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
      return holes.map(({ endOffset, firstOffset }) => [firstOffset, endOffset]);
    },
  };
}

Deno.test("Folded segments are found by offset, timestamp and leader epoch, and by GET and queues", async () => {
  const { ask, call, fill, finish, keys, take, untilEntries } = await folding("reads");
  await fill(9);
  await untilEntries("1-4 5-8 9 10");
  assert.deepEqual(await keys(6), upTo(36, 6));
  const offsetAt = async (time: number | "largest") =>
    (await call((broker) => broker.offsetForTime("t", time)))?.offset;
  assert.deepEqual(
    [await offsetAt(0), await offsetAt(1026), await offsetAt("largest")],
    [0, 26, 35],
  );
  const spec = { offset: 21, count: 1, maxBytes: 1000 };
  assert.equal((await call((broker) => broker.fetch("t", spec))).segment, 6);
  const state = await call((broker) => broker.state("t"));
  assert.deepEqual([state.segment_count, state.sealed_segments], [10, { 1: 16, 5: 16, 9: 4 }]);
  assert.deepEqual(state.segments![5]!.folded, { last_segment: 8, segment_count: 4 });
  assert.equal(await ask("GET t"), "OK v");
  assert.deepEqual(await take("worker"), upTo(36));
  finish();
});

Deno.test("F5: a transaction stays aborted when its messages and its marker are in different ranges", async () => {
  const cluster = await folding("aborts");
  const { restoreCluster, clock, fill, finish, keys, partition, plan, until } = cluster;
  const abort = await openTransaction(cluster, "a", { t: [{ key: "-1", value: "v" }] });
  const commit = await openTransaction(cluster, "c", { t: [{ key: "-2", value: "v" }] });
  await fill(6);
  await abort({ isCommit: false });
  await commit({ isCommit: true });
  await fill(4);
  await until("the marker is folded", () => partition().aborted[0]?.isFolded === true);
  assert.ok(partition().aborted[0]!.segment > 1);
  assert.deepEqual(await keys(), [-2, ...upTo(40)]);
  await cluster.wait(3 * EVERY_MS);
  const planned = await plan();
  const read: number[] = [];
  const segments = wantedOf(planned.partitions[0]!);
  assert.ok(segments.some(({ segment }) => isFolded(segment)));
  await clock.settle(readCommitted(planned, { segments }, (records) => {
    read.push(...[...messagesOf(records)].map(keyOf));
  }));
  assert.deepEqual(read, [-2, ...upTo(40)]);
  assert.deepEqual(await restoreCluster("all"), []);
  assert.deepEqual(await keys(), [-2, ...upTo(40)]);
  finish();
});

Deno.test("F1: segments are not folded into a manifest that was corrupted in the bucket", async () => {
  const { bucket, entries, fill, finish, keys, named, until, wait } = await folding("read back");
  bucket.onChange = ({ name }) => {
    const object = name.includes("/manifests/") ? bucket.objects.get(name) : undefined;
    if (object) bucket.objects.set(name, { ...object, bytes: object.bytes.with(20, 77) });
  };
  await fill(3);
  await until("a manifest is written", () => named("/manifests/").length > 0);
  await wait(1000);
  assert.equal(entries(), "1 2 3 4");
  assert.deepEqual(await keys(), upTo(12));
  finish();
});

Deno.test("A small range with a missing manifest does not block later folds", async () => {
  const { bucket, fill, finish, named, untilEntries } = await folding("short range");
  await fill(2);
  await untilEntries("1-2 3");
  bucket.objects.delete(named("/manifests/")[0]!);
  await fill(2);
  await untilEntries("1-2 3-4 5");
  finish();
});

Deno.test("F2: the sweep deletes the trimmed segments of a range, and retains the others", async () => {
  const { call, change, fill, finish, keys, named, objects, sweeps, untilEntries } = await folding(
    "erasure",
    SWEEPS,
  );
  await fill(8);
  await untilEntries("1-4 5-8 9");
  assert.equal(await call((broker) => broker.deleteRecords("t", 9)), 9);
  await untilEntries("3-4 5-8 9");
  await sweeps();
  assert.deepEqual(objects(), upTo(9, 3));
  assert.deepEqual(await keys(9), upTo(32, 9));
  await change({ "retention.messages": "12" });
  await untilEntries("6-8 9");
  await sweeps();
  assert.deepEqual([objects(), named("/manifests/").length], [[6, 7, 8], 1]);
  await call((broker) => broker.deleteTopic("t"));
  await sweeps();
  assert.deepEqual(named("/t~"), []);
  finish();
});

Deno.test("Time-based retention deletes a folded segment when it expires, even after a restore", async () => {
  const { restoreCluster, change, clock, entries, fill, finish, untilEntries, wait } =
    await folding(
      "ages",
    );
  await fill(2);
  await wait(6000);
  await fill(2);
  await untilEntries("1-4 5");
  await wait(3 * EVERY_MS);
  await change({ "retention.ms": "12000" });
  await wait(3 * EVERY_MS);
  finish();
  clock.jumpWall(3_600_000);
  await restoreCluster("needed");
  await wait(1000);
  assert.match(entries(), /^1-4 /, "ages stand still");
  await clock.runUntil(() => !entries().startsWith("1-4"), { maxMs: 20_000 });
  assert.match(entries(), /^3-4 /);
  finish();
});

Deno.test("F2: the sweep deletes replaced logs in a range, and nothing if its manifest is lost", async () => {
  const { bucket, fill, finish, machine, named, objects, partition, sweeps, untilEntries } =
    await folding("lost manifest", SWEEPS);
  await fill(8);
  await untilEntries("1-4 5-8 9");
  await sweeps();
  // Simulates an earlier compaction, after which only the manifests record the generations.
  partition().compaction = { ...partition().compaction, generation: 1 };
  await sweeps();
  const [first, second] = named("/manifests/");
  bucket.objects.delete(first!);
  const replaced = named("/segments/t~").at(-1)!.replace(/0$/, "1");
  bucket.objects.set(replaced, bucket.objects.get(second!)!);
  await sweeps();
  assert.deepEqual(objects(), upTo(9, 1));
  assert.deepEqual(machine.node!.inspect().backup!.missing, [`${first} (offsets 0 to 15 of t)`]);
  finish();
});

Deno.test("A missing manifest can be fixed by a copy or by a trim", async () => {
  const { bucket, call, fill, finish, keys, machine, named, until, untilEntries } = await folding(
    "remedies",
  );
  await fill(8);
  await untilEntries("1-4 5-8 9");
  const lost = named("/manifests/").map((name) => ({ name, copy: bucket.objects.get(name)! }));
  const missing = () => machine.node!.inspect().backup!.missing.join();
  for (const { name } of lost) bucket.objects.delete(name);
  await until(
    "both are reported",
    () => /0 to 15 of t/.test(missing()) && /16 to 31 of t/.test(missing()),
  );
  await call((broker) => broker.deleteRecords("t", 16));
  assert.doesNotMatch(missing(), /0 to 15/);
  for (const { copy, name } of lost) bucket.objects.set(name, copy);
  await until("nothing is reported", () => missing() === "");
  assert.deepEqual(await keys(16), upTo(32, 16));
  finish();
});

Deno.test("Lost manifests are rebuilt after an acceptance, and aborted messages stay hidden", async () => {
  const cluster = await folding("rebuilt manifests");
  const { bucket, call, fill, finish, keys, machine, named, partition, until, wait } = cluster;
  const damage = () => call(async (broker) => damageOf(await broker.allStatuses()));
  const abort = await openTransaction(cluster, "a", { t: [{ key: "-1", value: "v" }] });
  await fill(6);
  await abort({ isCommit: false });
  await fill(4);
  await until("the marker is folded", () => partition().aborted[0]?.isFolded === true);
  await wait(5000);
  for (const name of named("/manifests/")) bucket.objects.delete(name);
  await wait(60_000);
  assert.deepEqual(await keys(), ["UnavailableError"]);
  const found = await damage();
  assert.deepEqual(
    found.map(({ manifest }) => manifest?.firstOffset).sort(),
    partition().segments.filter(isFolded).map(({ baseOffset }) => baseOffset).sort(),
  );
  for (const each of found) await call((broker) => broker.acceptLoss(each));
  await wait(10_000);
  assert.deepEqual([await damage(), machine.node!.inspect().backup!.missing], [[], []]);
  assert.deepEqual(await keys(), upTo(40));
  assert.equal((await call((broker) => broker.offsetForTime("t", 1009)))?.offset, 10);
  assert.deepEqual(await cluster.restoreCluster("all"), []);
  assert.deepEqual(await keys(), upTo(40));
  finish();
});

Deno.test("Repeated timestamp lookups read the manifest from the cache", async () => {
  const { call, fill, finish, untilEntries } = await folding("reads");
  await fill(4);
  await untilEntries("1-4 5");
  const calls = () => call((broker) => metricValue(broker, "walrus_bucket_operations_total"));
  const before = await calls();
  for (let left = 200; left > 0; left--) {
    assert.equal((await call((broker) => broker.offsetForTime("t", 1009)))?.offset, 9);
  }
  assert.ok(await calls() - before < 50);
  finish();
});

Deno.test("F3: a restore point retains its manifest after a later fold supersedes it", async () => {
  const { clock, fill, finish, named, plan, sweeps, untilEntries, wait } = await folding(
    "older manifests",
    { ...SWEEPS, keepMs: 6000 },
  );
  await fill(2);
  await untilEntries("1-2 3");
  await wait(8000);
  const [older] = named("/manifests/");
  await fill(2);
  await untilEntries("1-4 5");
  await sweeps();
  const oldest = await plan(parseRestorePointName(named("/restore-points/")[1]!)!.timeMs);
  assert.deepEqual(await clock.settle(findMissing(oldest)), []);
  await wait(8000);
  assert.ok(!named("/manifests/").includes(older!));
  finish();
});

Deno.test("Ranges are unfolded when their segments must be rehydrated or compacted", async () => {
  const { change, fill, finish, keys, partition, until, untilEntries } = await folding("unfold");
  await fill(8);
  await untilEntries("1-4 5-8 9");
  await change({ "local.retention.bytes": "-2" });
  await until(
    "all are back",
    () => partition().segments.every(({ replicas }) => replicas.length > 0),
  );
  assert.deepEqual(await keys(), upTo(32));
  await change({ "local.retention.bytes": "0" });
  await untilEntries("1-4 5-8 9");
  await change({ "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" });
  await until("it is compacted", () => partition().compaction.cleanedBefore > 16);
  assert.deepEqual(await keys(), upTo(32));
  finish();
});

Deno.test("Verification and restore detect a missing folded segment and a forged manifest", async () => {
  for (const download of ["all", "needed"] as const) {
    const {
      restoreCluster,
      bucket,
      clock,
      fill,
      finish,
      keys,
      machine,
      named,
      plan,
      until,
      untilEntries,
    } = await folding("losses");
    await fill(13);
    await untilEntries("1-4 5-8 9-12 13 14");
    const object = named("/segments/t~")[1]!;
    const manifest = named("/manifests/").at(-1)!;
    bucket.objects.delete(object);
    bucket.objects.set(manifest, bucket.objects.get(named("/manifests/")[0]!)!);
    // Delete the tail objects. Otherwise the restore would read the records from them.
    for (const name of named("/tail/")) bucket.objects.delete(name);
    const missing = () => machine.node!.inspect().backup!.missing.toSorted().join();
    await until(
      "both are reported",
      () => missing() === `${manifest} (offsets 32 to 47 of t),${object}`,
    );
    const holes = (await clock.settle(findMissing(await plan()))).map((
      hole,
    ) => [hole.firstOffset, hole.endOffset]);
    assert.deepEqual(holes.sort(([a], [b]) => a! - b!), [[4, 8], [32, 48]]);
    assert.deepEqual(await restoreCluster(download), holes);
    assert.deepEqual(await keys(8), [...upTo(32, 8), "RemoteCorruptionError"]);
    assert.deepEqual(await keys(48), upTo(52, 48));
    finish();
  }
});

Deno.test("F6: after a restore, a range depends on the old prefix until all its objects are copied", async () => {
  const { restoreCluster, bucket, fill, finish, keys, partition, until, untilEntries } =
    await folding(
      "copies",
    );
  await fill(8);
  await untilEntries("1-4 5-8 9");
  const old = partition().segments[0]!.stored!;
  assert.deepEqual(await restoreCluster("needed"), []);
  assert.equal(partition().segments.filter(isFolded).length, 2);
  await until("all is copied", () => partition().segments.every(({ stored }) => stored !== old));
  for (const name of bucket.names(`${old}/`)) bucket.objects.delete(name);
  assert.deepEqual(await keys(), upTo(32));
  finish();
});

Deno.test("After a restore, the source cluster may delete the manifests that its later folds supersede", async () => {
  const { restoreCluster, bucket, fill, finish, keys, partition, until, untilEntries } =
    await folding(
      "replaced manifests",
    );
  await fill(22);
  await untilEntries("1-4 5-8 9-12 13-16 17-20 21-22 23");
  const old = partition().segments[0]!.stored!;
  // Copying the segments takes days.
  bucket.onChange = ({ name }) => {
    if (name.startsWith(`${old}/`) || !/\/segments\/t~.*\/0+1-/.test(name)) return;
    for (const manifest of bucket.names(`${old}/manifests/`)) bucket.objects.delete(manifest);
  };
  await restoreCluster("needed");
  await until("all is copied", () => partition().segments.every(({ stored }) => stored !== old));
  assert.deepEqual(await keys(), upTo(88));
  finish();
});
