import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf, type Log } from "../../../storage/mod.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { OffsetOutOfRangeError, RANK } from "../../common/mod.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import { NO_TRANSACTIONS, type OpenSegment } from "../../replication/mod.ts";
import { emptyFetchFrom, fetchPartition } from "./fetch_partition.ts";
import { readAsLeader } from "./leader_reads.ts";
import { readResponse } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { longPollAsLeader, type WatermarkWatcher } from "../wait/watermark_watcher.ts";
import { ZoneTraffic } from "../routing/zone_traffic.ts";

const NO_ZONES = new ZoneTraffic(1, () => undefined);

/** A node that leads t/1, which has one committed message. */
function leader(
  lease: { isValid: boolean; isClosed?: boolean; isAwaitingResponse?: boolean },
): { routes: Routes; watermarkWatcher: WatermarkWatcher; waits: number[] } {
  const entry = { ...batchOf(new Uint8Array(3)), firstPosition: 0, firstOffset: 0 };
  const log = { endOffset: 1, endPosition: 1, readFromOffset: () => Promise.resolve(entry) };
  const writer = {
    log: fake<Log>(log),
    get isActiveLeader() {
      return lease.isValid && !lease.isClosed;
    },
    confirmHighWatermark: () => Promise.resolve(writer.isActiveLeader && !lease.isAwaitingResponse),
  };
  const ends = {
    readableEndOffset: 1,
    highWatermark: 1,
    lastStableOffset: 1,
    transactions: NO_TRANSACTIONS,
  };
  const led = fake<OpenSegment>({ number: 1, baseOffset: 0, ...ends, writer });
  const waits: number[] = [];
  const routes = fake<Routes>({
    ...newReadMemory(),
    segments: { hasLease: lease.isValid, leaderSegment: () => led, emitterOf: () => undefined },
    partitionNow: () => fake<PartitionInfo>({ segments: [{ number: 1, count: null }] }),
  });
  const watermarkWatcher = fake<WatermarkWatcher>({
    waitForAny: (_places: unknown, waitMs: number) => {
      waits.push(waitMs);
      return {
        done: Promise.resolve().then(() => {
          lease.isValid = false;
        }),
      };
    },
  });
  return { routes, watermarkWatcher, waits };
}

const first = { partition: "t", segment: 1, offset: 0, count: 1, maxBytes: 100, waitMs: 0 };
const beyond = { ...first, offset: 1 };

Deno.test("readAsLeader() reports the high watermark only after a leadership check", async () => {
  const lease = { isValid: true, isAwaitingResponse: false };
  const { routes } = leader(lease);
  assert.equal((await readAsLeader(routes, { ...first, count: 0 }))?.highWatermark, 1);
  assert.equal((await readAsLeader(routes, beyond))?.count, 0);
  lease.isAwaitingResponse = true;
  assert.equal(await readAsLeader(routes, { ...first, count: 0 }), null);
  assert.equal(await readAsLeader(routes, beyond), null);
});

Deno.test("readAsLeader() returns messages that arrive during the leadership check, without waiting for it", async () => {
  const { routes } = leader({ isValid: true, isAwaitingResponse: true });
  const led = Object.assign(routes.segments.leaderSegment("t")!, {
    highWatermark: 0,
    lastStableOffset: 0,
  });
  const found = readAsLeader(routes, first);
  led.highWatermark = 1;
  led.lastStableOffset = 1;
  assert.equal((await found)?.count, 1);
});

Deno.test("readAsLeader() doesn't report the high watermark from a closed segment", async () => {
  const { routes } = leader({ isValid: true, isClosed: true });
  assert.equal(await readAsLeader(routes, { ...first, count: 0 }), null);
  assert.equal(await readAsLeader(routes, beyond), null);
  assert.equal((await readAsLeader(routes, first))?.count, 1);
});

Deno.test("readAsLeader() reads committed messages from a follower if they aren't written locally yet", async () => {
  const { routes } = leader({ isValid: true });
  const led = routes.segments.leaderSegment("t")!;
  Object.assign(led, { highWatermark: 2, lastStableOffset: 2, replicas: [1, 2] });
  const reply = readResponse.encode({ ...batchOf(new Uint8Array(9)), firstOffset: 1 });
  const requireReplica = () => assert.fail("its own replica doesn't have it");
  Object.assign(routes, {
    nodeId: 1,
    zones: NO_ZONES,
    rankOf: () => RANK.healthy,
    peers: { call: () => Promise.resolve(reply) },
    segments: { ...routes.segments, requireReplica },
  });
  assert.equal((await readAsLeader(routes, { ...first, count: 0 }))?.highWatermark, 2);
  const found = await readAsLeader(routes, beyond);
  assert.deepEqual([found?.firstOffset, found?.count, found?.bytes.length], [1, 1, 13]);
});

Deno.test("readAsLeader() returns committed messages with and without a lease", async () => {
  const { routes } = leader({ isValid: false });
  assert.equal((await readAsLeader(routes, first))?.count, 1);
});

Deno.test("longPollAsLeader() doesn't wait without a lease, and returns null if the lease expires", async () => {
  const lease = { isValid: false };
  const { waits, ...parts } = leader(lease);
  assert.equal(await longPollAsLeader(parts, { ...beyond, waitMs: 100 }), null);
  lease.isValid = true;
  assert.equal((await longPollAsLeader(parts, { ...first, waitMs: 100 }))?.count, 1);
  assert.equal((await longPollAsLeader(parts, beyond))?.count, 0);
  assert.deepEqual(waits, []);
  assert.equal(await longPollAsLeader(parts, { ...beyond, waitMs: 100 }), null);
  assert.deepEqual(waits, [100]);
});

Deno.test("emptyFetchFrom() responds only at the end of an open segment that this node leads with a lease", () => {
  const lease = { isValid: true, isClosed: false };
  const { routes } = leader(lease);
  const known = { segments: [{ number: 1, baseOffset: 0, count: null }], deleteRecordsOffset: 0 };
  Object.assign(routes, { partitionNow: () => known, topicIds: { of: () => "id" } });
  const { count, highWatermark, firstOffset, segment, startOffset } = emptyFetchFrom(
    routes,
    "t",
    1,
  )!;
  assert.deepEqual([count, highWatermark, firstOffset, segment, startOffset], [0, 1, 1, 1, 0]);
  for (const offset of [0, 2]) assert.equal(emptyFetchFrom(routes, "t", offset), null);
  lease.isClosed = true; // the next segment may already have messages
  assert.equal(emptyFetchFrom(routes, "t", 1), null);
  lease.isClosed = false;
  lease.isValid = false;
  assert.equal(emptyFetchFrom(routes, "t", 1), null);
  lease.isValid = true;
  known.deleteRecordsOffset = 2; // deleted records: the offset is out of range
  assert.equal(emptyFetchFrom(routes, "t", 1), null);
  known.deleteRecordsOffset = 0;
  known.segments[0]!.number = 2; // metadata is ahead of the locally open segment
  assert.equal(emptyFetchFrom(routes, "t", 1), null);
});

Deno.test("fetchPartition() reads the leader's memory, and falls back if the messages have left it", async () => {
  const { routes } = leader({ isValid: true });
  const segment = { number: 1, baseOffset: 0, count: null, replicas: [] };
  const known = { name: "t", topicEpoch: 1, segments: [segment], deleteRecordsOffset: 0 };
  let asked = 0;
  Object.assign(routes, {
    partitionNow: () => known,
    topicIds: { of: () => "id" },
    mayMissTombstones: () => false,
    isReplaced: () => Promise.resolve(false),
    mustFindPartition: () => (asked++, Promise.reject(new Error("another way"))),
  });
  const spec = { offset: 0, count: 1, maxBytes: 100 };
  const { log } = routes.segments.leaderSegment("t")!.writer;
  const tail = await log.readFromOffset(0, spec);
  log.readTail = (_, { allocate }) => ({ ...tail, bytes: allocate(tail.bytes.length) });
  const { count, highWatermark, leaderEpoch, startOffset, topicId } = await fetchPartition(
    routes,
    "t",
    spec,
  );
  assert.deepEqual([count, highWatermark, leaderEpoch, startOffset, topicId], [1, 1, 1, 0, "id"]);
  assert.equal(asked, 0);
  log.readTail = () => null;
  await assert.rejects(fetchPartition(routes, "t", spec), /another way/);
});

Deno.test("fetchPartition() queries no other node for an offset that no partition can reach", async () => {
  const segment = { number: 1, baseOffset: 0, count: null, leader: 2 };
  const known = { name: "t", topicEpoch: 1, segments: [segment], deleteRecordsOffset: 0 };
  const routes = fake<Routes>({
    ...newReadMemory(),
    partitionNow: () => known,
    topicIds: { of: () => "id" },
    mayMissTombstones: () => false,
    isReplaced: () => Promise.resolve(false),
    mustFindPartition: () => Promise.resolve(known),
    segments: { leaderSegment: () => undefined, replicas: { committedMessageCount: () => 0 } },
    callLeader: () => assert.fail("it asks"),
  });
  for (const count of [0, 1]) {
    const spec = { offset: 2 ** 60, count, maxBytes: 100 };
    await assert.rejects(fetchPartition(routes, "t", spec), OffsetOutOfRangeError);
  }
});
