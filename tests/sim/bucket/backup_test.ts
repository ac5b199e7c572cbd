/**
 * Directed tests of what the backup writes to the bucket, and when. Segments hold four messages,
 * and a backup cycle runs every second.
 *
 * @module
 */

import assert from "node:assert/strict";
import { compactionProblems } from "../../../server/reports/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import {
  type ListedRestorePoint,
  listRestorePoints,
  parseSegmentObjectName,
  readBlocks,
  readRestorePoint,
  readSegmentIndex,
  readStateBefore,
  readTailIndex,
  segmentIdOf,
  segmentObjectName,
} from "../../../server/features/backup/mod.ts";
import { type BucketBounds, RemoteCorruptionError } from "../../../server/common/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { decodeCommand, openSegmentOf } from "../../../server/metadata/mod.ts";
import { crc32cByTables as crc32c, type ReadResult } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import type { SimBucket } from "../world/mod.ts";

const EVERY_MS = 1000;
const KEEP_MS = 20_000;
const SWEEPS = { cycleMsMax: 10_000, sweepEveryMs: 5000 };

async function setUp(seed: string, settings = "", bounds: Partial<BucketBounds> = {}) {
  const cluster = await startedCluster(seed, {
    shape: {
      bucket: { everyMs: EVERY_MS, keepMs: KEEP_MS },
      monitorCheckMs: 300,
      keyBytes: 1e6,
      bucketBounds: { silentMs: 8000, blockBytes: 200, ...bounds },
    },
  });
  const { bucket, clock, machines } = cluster;
  assert.equal(await cluster.ask(`REGISTER t ${settings}`.trim()), "OK");
  const running = () => machines.filter(({ state }) => state === "up");
  const inspect = () => running()[0]!.node!.inspect();
  const until = (isDone: () => boolean) => clock.runUntil(isDone, { maxMs: STEP_MS_MAX });
  let written = 0;
  return {
    ...cluster,
    inspect,
    until,
    raftLeader: () => running().find(({ node }) => node!.inspect().raft.role === "leader")!,
    open: (name = "t") => openSegmentOf(inspect().metadata.partitions.get(name)!),
    names: (part: string) => bucket.names().filter((name) => name.includes(`/${part}`)),
    /** Appends messages with consecutive values, starting at 0. */
    write: async (count: number, { key = "", name = "t" } = {}) => {
      for (const end = written + count; written < end; written++) {
        const batch = keyedBatch([{ key: key || `${written}`, value: `${written}` }]);
        await cluster.administer((b) => b.openAppends().append(name, batch), running()[0]!.host);
      }
    },
    /** Waits for a backup cycle that starts after this call. */
    backedUp: async () => {
      const sinceMs = clock.nowMs();
      await until(() => inspect().backup!.backupLagMs < clock.nowMs() - sinceMs - 10);
    },
    newest: async (name = "t") => (await contentsOf(bucket, name)).at(-1),
  };
}

/** Returns the partition's values in each restore point. A `?` marks missing data. */
async function contentsOf(original: SimBucket, name = "t"): Promise<string[]> {
  const bucket = original.copy();
  const prefix = bucket.names()[0]?.split("/")[0] ?? "none";
  const contents: string[] = [];
  for (const listed of await listRestorePoints(bucket.store(), prefix)) {
    contents.push(await valuesOf(bucket, { prefix, listed, name }));
  }
  return contents;
}

async function valuesOf(
  bucket: SimBucket,
  { prefix, listed, name }: { prefix: string; listed: ListedRestorePoint; name: string },
): Promise<string> {
  const source = { store: bucket.store(), crc32c };
  const moment = await readRestorePoint(source, listed.name);
  const place = moment.partitions.find((partition) => partition.name === name);
  if (place === undefined) return "none";
  const state = await readStateBefore(source, { prefix, restorePoint: moment });
  const segments = new Set(state.partitions.get(name)?.segments);
  for (const { bytes } of moment.commands.filter(({ index }) => index > moment.indexBefore)) {
    state.apply(decodeCommand(bytes), []);
    const partition = state.partitions.get(name);
    if (partition !== undefined) segments.add(openSegmentOf(partition));
  }
  const values: string[] = [];
  for (const segment of segments) {
    const { baseOffset, generation, length, number } = segment;
    if (number < place.firstSegment || number > place.second.segment) continue;
    const reads: ReadResult[] = [];
    const own = segmentObjectName(prefix, segmentIdOf(place, segment));
    if (bucket.objects.has(own)) {
      for (const block of (await readSegmentIndex(source, { name: own, sha256: null })).blocks) {
        reads.push(...await readBlocks(source, own, [block]));
      }
    }
    for (const tail of generation === 0 ? bucket.names(`${prefix}/tail/`) : []) {
      for (const piece of await readTailIndex(source, tail)) {
        if (piece.partition !== name || piece.segment !== number) continue;
        reads.push(...await readBlocks(source, tail, [piece]));
      }
    }
    const end = number === place.second.segment ? place.second : null;
    const endOffset = baseOffset + (end?.offset ?? segment.count!);
    let position = 0;
    let offset = baseOffset;
    for (const read of reads.sort((a, b) => a.firstPosition - b.firstPosition)) {
      if (read.firstPosition > position) break;
      const records = { bytes: read.bytes, firstOffset: baseOffset + read.firstOffset };
      for (const message of messagesOf(records, { offset })) {
        if (message.offset < endOffset) values.push(new TextDecoder().decode(message.value!));
      }
      position = Math.max(position, read.firstPosition + read.count);
      offset = Math.max(offset, records.firstOffset + read.entryCount);
    }
    if (position < (end?.position ?? length!)) values.push("?");
  }
  return `${listed.isWhole ? "" : "partial "}${values.join(" ")}`;
}

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at).join(" ");

async function mustAllBeComplete(bucket: SimBucket, name = "t"): Promise<void> {
  assert.deepEqual((await contentsOf(bucket, name)).filter((values) => values.includes("?")), []);
}

Deno.test("Backup: a restore point contains all acknowledged messages, and an idle cluster writes nothing", async () => {
  const cluster = await setUp("plain");
  const { backedUp, bucket, clock, inspect, names, newest, write } = cluster;
  for (const count of [2, 3, 9]) {
    await write(count);
    await backedUp();
  }
  assert.equal(await newest(), upTo(14));
  await mustAllBeComplete(bucket);
  await clock.runFor(5 * EVERY_MS);
  const { segments } = inspect().metadata.partitions.get("t")!;
  assert.deepEqual(segments.map(({ stored }) => stored !== null), [true, true, true, false]);
  assert.equal(names("segments/").length, 3);
  const requests: string[] = [];
  bucket.intercept = ({ kind, name }) => {
    name.includes("probes/") || requests.push(kind);
  };
  await clock.runFor(20 * EVERY_MS);
  assert.deepEqual(requests.filter((kind) => !["get", "head", "list"].includes(kind)), []);
  assert.ok(requests.length < 20 * 6, `${requests.length} requests`);
  for (const { node } of cluster.machines) {
    assert.ok(node!.inspect().backup!.backupLagMs < 3 * EVERY_MS);
  }
  cluster.finish();
});

Deno.test("Backup: a node's partitions share one object, and a large chunk gets its own", async () => {
  const { ask, backedUp, finish, names, newest, write } = await setUp("shared", "partitions=30", {
    pieceBytes: 2000,
  });
  assert.equal(await ask("REGISTER off backup.enable=false"), "OK");
  await backedUp();
  for (let at = 1; at < 30; at++) await write(1, { name: `t/${at}` });
  await write(1, { key: "k".repeat(3000) });
  await write(5, { name: "off" });
  await backedUp();
  assert.ok(names("tail/minutes/").length <= 6);
  assert.deepEqual([names("tail/pieces/t~1/0/").length, names("segments/")], [1, []]);
  assert.deepEqual([await newest(), await newest("t/7"), await newest("off")], ["29", "6", "none"]);
  finish();
});

Deno.test("Backup: no restore point is written while an upload fails, and no data is skipped", async () => {
  const { backedUp, bucket, clock, finish, inspect, newest, write } = await setUp("outage");
  await write(1);
  await backedUp();
  bucket.intercept = ({ kind, name }) =>
    kind === "put" && name.includes("/tail/") ? "refused" : undefined;
  await write(2);
  await clock.runFor(5 * EVERY_MS);
  assert.equal(await newest(), upTo(1));
  assert.match(inspect().backup!.error!, /failed to upload t: node \d: .*refused/);
  bucket.intercept = () => "refused";
  await write(7);
  await clock.runFor(30 * EVERY_MS);
  assert.ok(inspect().backup!.backupLagMs > 35 * EVERY_MS);
  // Each write succeeds, but its response is lost.
  bucket.intercept = ({ kind }) => kind === "put" ? "lost" : undefined;
  await backedUp();
  assert.deepEqual([await newest(), inspect().backup!.error], [upTo(10), null]);
  await mustAllBeComplete(bucket);
  finish();
});

Deno.test("Backup: segment objects are uploaded first if there are too many segments for one cycle", async () => {
  const cluster = await setUp("backlog", "", { sealedUploadsMax: 2 });
  const { backedUp, bucket, inspect, names, newest, until, write } = cluster;
  await backedUp();
  bucket.intercept = () => "refused";
  await write(41);
  bucket.intercept = ({ name }) => name.includes("/segments/") ? "refused" : undefined;
  await until(() => inspect().backup!.error === "11 segments are awaiting upload");
  assert.ok(inspect().backup!.pendingBytes > 41 * 60);
  bucket.intercept = () => undefined;
  await backedUp();
  assert.deepEqual([await newest(), names("tail/").length], [upTo(41), 1]);
  cluster.finish();
});

Deno.test("Backup: a segment that is corrupt on all nodes becomes a hole, and restore points continue", async () => {
  const cluster = await setUp("damaged", "replication.factor=1");
  const { backedUp, bucket, inspect, machines, names, newest, open, until, write } = cluster;
  await backedUp();
  bucket.intercept = () => "refused";
  const holder = machines[open().leader - 1]!;
  await write(9);
  const log = holder.node!.inspect().store.get("segment/t/1")!;
  log.locate = () => Promise.resolve(null);
  log.read = () => Promise.reject(new RemoteCorruptionError("a frame is corrupt"));
  bucket.intercept = () => undefined;
  await backedUp();
  assert.equal(await newest(), "? 4 5 6 7 8");
  await until(() => inspect().backup!.missing.length > 0);
  assert.match(inspect().backup!.missing.join(), /segments\/t~1\/0\/0+1-0-0$/);
  assert.equal(names("segments/").length, 1);
  cluster.finish();
});

Deno.test("Backup: restore points of other topics continue during the initial upload of a large topic", async () => {
  const cluster = await setUp("joins", "", { silentMs: 2000, sharedBytes: 500, pieceBytes: 200 });
  const { administer, ask, backedUp, bucket, clock, inspect, newest, until, write } = cluster;
  assert.equal(await ask("REGISTER large backup.enable=false"), "OK");
  await write(400, { name: "large" });
  await backedUp();
  bucket.intercept = ({ kind, name }) =>
    kind === "put" && name.includes("/large~")
      ? new Promise((resolve) => clock.after(2500, () => resolve(undefined)))
      : undefined;
  await administer((broker) => broker.changeSettings("large", { "backup.enable": "true" }));
  await write(1);
  await clock.runFor(8000);
  assert.deepEqual([await newest(), inspect().backup!.silent], ["partial 400", ["large"]]);
  assert.ok(inspect().backup!.backupLagMs > 8000);
  await until(() => inspect().backup!.silent.length === 0);
  assert.equal(await newest("large"), upTo(400));
  await mustAllBeComplete(bucket, "large");
  cluster.finish();
});

Deno.test("Backup: a node with a different backup directory is assigned no uploads, and a sweep follows", async () => {
  const cluster = await setUp("unshared", "partitions=3 replication.factor=1");
  const { backedUp, bucket, clock, machines, newest, open, raftLeader, write } = cluster;
  const name = ["t", "t/1", "t/2"].find((each) => open(each).leader !== raftLeader().nodeId)!;
  const { host, nodeId } = machines[open(name).leader - 1]!;
  // Its writes never reach the real bucket.
  bucket.onChange = ({ from, name }) => {
    if (from === host) bucket.objects.delete(name);
  };
  machines[nodeId - 1]!.kill();
  machines[nodeId - 1]!.start();
  await clock.runFor(3000);
  await write(30, { name });
  await clock.runFor(20_000);
  assert.match((await newest(name))!, /\?/);
  const written: string[] = [];
  bucket.intercept = ({ from, name }) => {
    if (from === host) written.push(name);
  };
  await write(24, { name });
  await clock.runFor(5000);
  assert.deepEqual(written.filter((each) => /\/(segments|tail)\//.test(each)), []);
  bucket.onChange = () => {};
  machines[nodeId - 1]!.kill();
  machines[nodeId - 1]!.start();
  await clock.runFor(10_000);
  await backedUp();
  assert.equal(await newest(name), upTo(54));
  cluster.finish();
});

Deno.test("Sweep: nothing is deleted when the object store's clock jumps a month ahead", async () => {
  const { backedUp, bucket, clock, finish, names, write } = await setUp("jump", "", SWEEPS);
  for (let left = 3; left > 0; left--) {
    await write(1);
    await backedUp();
  }
  const before = names("restore-points/");
  bucket.dateErrorMs = 30 * 86_400_000;
  await write(1);
  await clock.runFor(2 * SWEEPS.sweepEveryMs);
  assert.deepEqual(names("restore-points/").slice(0, before.length), before);
  assert.equal(new Set(names("restore-points/").map((name) => name.split("/")[2])).size, 1);
  finish();
});

Deno.test("Backup: other nodes plan and upload for nodes that cannot reach the bucket", async () => {
  const { backedUp, bucket, finish, newest, open, raftLeader, write } = await setUp("cut off");
  await write(1);
  const cutOff = [raftLeader().host, `n${open().leader}`];
  bucket.intercept = ({ from }) => cutOff.includes(from) ? "refused" : undefined;
  await write(9);
  await backedUp();
  assert.equal(await newest(), upTo(10));
  finish();
});

Deno.test("Backup: a new planner resumes from the latest restore point", async () => {
  const cluster = await setUp("next planner", "partitions=3");
  const { backedUp, bucket, names, newest, open, raftLeader, write } = cluster;
  const name = ["t", "t/1", "t/2"].find((each) => open(each).leader !== raftLeader().nodeId)!;
  await write(2, { name });
  await backedUp();
  const before = names("tail/");
  raftLeader().kill();
  await cluster.clock.runFor(5000);
  await write(1, { name });
  await backedUp();
  assert.equal(await newest(name), upTo(3));
  const source = { store: bucket.copy().store(), crc32c };
  const added = names("tail/").filter((each) => !before.includes(each));
  const pieces = (await Promise.all(added.map((each) => readTailIndex(source, each)))).flat();
  assert.equal(pieces.reduce((sum, { messageCount }) => sum + messageCount, 0), 1);
  cluster.finish();
});

Deno.test("Backup: restore points are marked partial while the only replica of a partition is down", async () => {
  const cluster = await setUp("silent", "partitions=3 replication.factor=1");
  const { backedUp, inspect, machines, newest, open, until, write } = cluster;
  const [lost, other] = [3, 1].map((id) => ["t", "t/1", "t/2"].find((n) => open(n).leader === id)!);
  await write(1, { name: lost! });
  await backedUp();
  machines[2]!.kill();
  await write(1, { name: other! });
  await until(() => inspect().backup!.silent.length > 0);
  assert.deepEqual(inspect().backup!.silent, [lost]);
  assert.deepEqual([await newest(lost), await newest(other)], ["partial 0", "partial 1"]);
  machines[2]!.start();
  await until(() => inspect().backup!.silent.length === 0);
  assert.equal(await newest(lost), "0");
  cluster.finish();
});

for (
  const settings of ["cleanup.policy=compact min.cleanable.dirty.ratio=0", "retention.messages=1"]
) {
  Deno.test(`Backup: logs that are deleted during a slow cycle are still in its restore point: ${settings}`, async () => {
    const { backedUp, bucket, clock, finish, inspect, write } = await setUp("withheld", settings);
    await backedUp();
    bucket.latencyMs = { min: 200, max: 200 };
    const before = (await contentsOf(bucket)).length;
    for (let left = 100; left > 0; left--) {
      await write(4, { key: "k" });
      await clock.runFor(250);
    }
    const contents = (await contentsOf(bucket)).slice(before + 1);
    assert.ok(contents.length >= 3 && !contents.includes(""), contents.join("\n"));
    await mustAllBeComplete(bucket);
    await backedUp();
    await clock.runFor(5000);
    const logs = inspect().store.list().filter(({ name }) => name.startsWith("segment/t/"));
    assert.ok(logs.length <= inspect().metadata.partitions.get("t")!.segments.length);
    finish();
  });
}

const TABLE = "cleanup.policy=compact min.cleanable.dirty.ratio=0";

/** Delays the upload of every object whose name contains the given string. */
function delayUploads(
  { bucket, clock }: Awaited<ReturnType<typeof setUp>>,
  { ms, text }: { text: string; ms: number },
): void {
  bucket.intercept = ({ kind, name }) =>
    kind === "put" && name.includes(text)
      ? new Promise((resolve) => clock.after(ms, () => resolve(undefined)))
      : undefined;
}

Deno.test("Backup: every restore point has all keys of a compacted topic while compaction uploads are slow", async () => {
  const settings = `${TABLE} min.compaction.lag.ms=3600000`;
  const cluster = await setUp("slow table", settings, { silentMs: 2000 });
  const { administer, ask, backedUp, bucket, clock, inspect, newest, until, write } = cluster;
  const table = () => inspect().metadata.partitions.get("t")!;
  assert.equal(await ask("REGISTER orders"), "OK");
  await write(12);
  await write(4, { key: "0" });
  await write(1);
  await until(() => table().segments.slice(0, -1).every(({ stored }) => stored !== null));
  await backedUp();
  const before = (await contentsOf(bucket)).length;
  delayUploads(cluster, { text: "/segments/t~", ms: 40_000 });
  await administer((broker) => broker.changeSettings("t", { "min.compaction.lag.ms": "0" }));
  await clock.runFor(5000);
  await write(1, { name: "orders" });
  await clock.runFor(5000);
  assert.equal(await newest("orders"), "17", "other topics stay current during the upload");
  await until(() => table().compaction.cleanedBefore === 16);
  await backedUp();
  const compacted = "1 2 3 4 5 6 7 8 9 10 11 15 16";
  assert.deepEqual(
    new Set((await contentsOf(bucket)).slice(before)),
    new Set([upTo(17), compacted]),
  );
  cluster.finish();
});

Deno.test("Backup: a message that is not backed up replaces no value, and check reports that compaction is blocked", async () => {
  const cluster = await setUp("table without bucket", TABLE, { silentMs: 2000 });
  const { administer, backedUp, bucket, clock, inspect, newest, until, write } = cluster;
  const table = () => inspect().metadata.partitions.get("t")!;
  const problems = async () =>
    (await administer((broker) => broker.allStatuses())).flatMap(compactionProblems)
      .map(({ text }) => text);
  await write(4);
  await until(() => table().compaction.cleanedBefore === 4);
  await backedUp();
  // Only the uploads of compacted segments succeed.
  bucket.intercept = ({ kind, name }) => {
    const generation = parseSegmentObjectName(name)?.generation;
    return kind === "put" && (generation === 0 || name.includes("/tail/")) ? "refused" : undefined;
  };
  await write(4, { key: "0" });
  await clock.runFor(20_000);
  assert.deepEqual([table().compaction.readBefore, table().segments[0]!.generation], [4, 0]);
  assert.match((await newest())!, /^(partial )?0 1 2 3$/);
  assert.deepEqual(await problems(), [
    "t: compaction is blocked: the backup has not uploaded its sealed segments yet",
  ]);
  bucket.intercept = () => undefined;
  await until(() => table().compaction.cleanedBefore === 8);
  await backedUp();
  assert.deepEqual([await newest(), await problems()], ["1 2 3 7", []]);
  cluster.finish();
});

Deno.test("Backup: $offsets is compacted without the bucket, and no restore point has an incomplete copy of it", async () => {
  const cluster = await setUp("cursors without bucket", "", { silentMs: 2000 });
  const { backedUp, bucket, clock, inspect, until, write } = cluster;
  const cursors = () => inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  await write(20);
  const kafka = await cluster.connectKafka();
  assert.equal(await kafka.commit("old", { partition: "t", offset: 1 }), "NONE");
  await backedUp();
  bucket.intercept = ({ kind, name }) =>
    kind === "put" && (parseSegmentObjectName(name)?.generation ?? 0) > 0 ? "refused" : undefined;
  for (let offset = 0; offset < 20; offset++) {
    assert.equal(await kafka.commit("busy", { partition: "t", offset }), "NONE");
  }
  await until(() => cursors().segments[0]!.generation > 0);
  await clock.runFor(15_000);
  assert.match(`${inspect().backup!.error}`, /failed to upload \$\w+/);
  const moments = await listRestorePoints(bucket.copy().store(), bucket.names()[0]!.split("/")[0]!);
  assert.deepEqual(moments.filter(({ isWhole }) => !isWhole), []);
  bucket.intercept = () => undefined;
  await backedUp();
  cluster.finish();
});

Deno.test("Backup: a cycle that is paused past its deadline writes no restore point", async () => {
  const { backedUp, bucket, clock, finish, names, until, write } = await setUp("late", "", SWEEPS);
  await backedUp();
  let held: string | undefined;
  bucket.intercept = ({ kind, name }) => {
    if (held !== undefined || kind !== "put" || !name.includes("/restore-points/")) return;
    held = name;
    return new Promise((resolve) => clock.after(SWEEPS.cycleMsMax, () => resolve(undefined)));
  };
  await write(1);
  await until(() => held !== undefined);
  await backedUp();
  assert.ok(!names("restore-points/").includes(held!));
  finish();
});

Deno.test("Sweep: rewrites tail objects, and deletes a topic only with its last restore point", async () => {
  const cluster = await setUp("sweep", "", SWEEPS);
  const { ask, backedUp, bucket, clock, names, newest, write } = cluster;
  assert.equal(await ask("REGISTER u"), "OK");
  for (let left = 7; left > 0; left--) {
    await write(1);
    await backedUp();
  }
  await write(5, { name: "u" });
  await clock.runFor(2 * SWEEPS.sweepEveryMs);
  assert.deepEqual([names("tail/minutes/"), await newest()], [[], upTo(7)]);
  await cluster.administer((broker) => broker.deleteTopic("u"));
  const deletedMs = clock.nowMs();
  while (names("segments/u~").length > 0) {
    assert.ok(clock.nowMs() - deletedMs < 3 * KEEP_MS);
    for (const name of ["t", "u"]) await mustAllBeComplete(bucket, name);
    const hasIt = (await contentsOf(bucket, "u")).includes("7 8 9 10 11");
    assert.ok(hasIt || clock.nowMs() - deletedMs > KEEP_MS);
    await clock.runFor(2000);
  }
  await write(1);
  await clock.runFor(3 * KEEP_MS);
  assert.deepEqual([names("tail/"), names("sweeps/").length], [[], 1]);
  assert.ok(names("meta/").length <= names("restore-points/").length);
  assert.equal(await newest(), `${upTo(7)} 12`);
  cluster.finish();
});

Deno.test("Sweep: rewrites a busy partition only after it stops sealing segments, and deletes in batches", async () => {
  const cluster = await setUp("busy", "", { ...SWEEPS, sweepEveryMs: 10_000, pieceBytes: 250 });
  const { backedUp, bucket, names, newest, until, write } = cluster;
  const swept = () => {
    const last = names("sweeps/").at(-1);
    return until(() => names("sweeps/").at(-1) !== last);
  };
  await swept();
  // A sweep can start one cycle late, and the seal must be less than one interval before it.
  await cluster.clock.runFor(2 * EVERY_MS);
  await write(4);
  for (let left = 3; left > 0; left--) {
    await write(1, { key: "k".repeat(40) });
    await backedUp();
  }
  await swept();
  assert.deepEqual([names("tail/days/"), names("tail/pieces/")], [[], []]);
  assert.equal(names("tail/minutes/").length, 3);
  let requests = 0;
  bucket.intercept = ({ kind, name }) => {
    requests += Number(kind === "delete" && name.includes("/tail/"));
  };
  await swept();
  assert.deepEqual([names("tail/minutes/"), requests, await newest()], [[], 1, upTo(7)]);
  cluster.finish();
});

Deno.test("Sweep: missing or archived objects are uploaded again or reported", async () => {
  const cluster = await setUp("vanished", "local.retention.ms=3600000", SWEEPS);
  const { administer, bucket, clock, inspect, names, newest, until, write } = cluster;
  await write(14);
  await clock.runFor(2 * SWEEPS.sweepEveryMs);
  for (const harm of [(name: string) => bucket.objects.delete(name), bucket.archive.bind(bucket)]) {
    for (const part of ["segments/", "tail/", "meta/", "restore-points/"]) {
      names(part).forEach(harm);
    }
    await clock.runFor(2 * SWEEPS.sweepEveryMs);
    for (const [name, { isArchived }] of bucket.objects) {
      if (isArchived && /\/(restore-points|days)\//.test(name)) bucket.objects.delete(name);
    }
    assert.deepEqual([await newest(), inspect().backup!.missing], [upTo(14), []]);
  }
  await administer((broker) => broker.changeSettings("t", { "local.retention.ms": "1" }));
  await until(() => inspect().metadata.partitions.get("t")!.segments[0]!.replicas.length === 0);
  const [first] = names("segments/");
  bucket.objects.set(first!, { ...bucket.objects.get(first!)!, bytes: new Uint8Array(9) });
  await until(() => inspect().backup!.missing.length > 0);
  assert.deepEqual(inspect().backup!.missing, [first]);
  cluster.finish();
});

Deno.test("Backup: stops if one of the cluster's objects has unexpected content", async () => {
  const { backedUp, bucket, clock, finish, inspect, names, until, write } = await setUp("copy");
  await write(5);
  await until(() => names("segments/").length > 0);
  const [first] = names("segments/");
  const other = bucket.objects.get(first!)!;
  const second = first!.replace("1-0-0", "2-4-0");
  bucket.objects.set(second, other);
  bucket.hasCreateOnly = false;
  await write(4);
  await until(() => inspect().backup!.isCopy);
  assert.match(inspect().backup!.error!, /another cluster with the same id .*2-4-0 differs from/);
  await clock.runFor(2 * EVERY_MS);
  const before = names("restore-points/");
  await write(1);
  await assert.rejects(backedUp());
  assert.deepEqual([names("restore-points/"), bucket.objects.get(second)], [before, other]);
  finish();
});

Deno.test("Backup: a clone of the cluster detects that the bucket is ahead before it writes", async () => {
  const [original, copy] = [await setUp("twins"), await setUp("twins")];
  await original.write(10);
  await original.backedUp();
  await copy.write(2);
  for (const machine of copy.machines) machine.kill();
  copy.bucket.objects.clear();
  for (const [name, object] of original.bucket.objects) copy.bucket.objects.set(name, object);
  for (const machine of copy.machines) machine.start();
  await copy.until(() => copy.machines.every(({ node }) => node?.inspect().backup?.isCopy));
  assert.match(copy.inspect().backup!.error!, /found the foreign claim/);
  for (const part of ["restore-points/", "segments/", "tail/", "meta/"]) {
    assert.deepEqual(copy.names(part), original.names(part));
  }
  original.finish();
  copy.finish();
});

Deno.test("segment.ms seals an idle segment of any topic", async () => {
  const { clock, finish, names, open, write } = await setUp("segment.ms", "segment.ms=5000");
  await write(1);
  await clock.runFor(4000);
  assert.equal(open().number, 1);
  await clock.runFor(20_000);
  assert.deepEqual([open().number, names("segments/").length], [2, 1]);
  finish();
});
