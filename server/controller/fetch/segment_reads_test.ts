import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { encodeBatch } from "../../../tests/helpers/records/mod.ts";
import {
  batchOf,
  crc32cByTables,
  type Log,
  OutOfRangeError,
  RecordBatchBuilder,
} from "../../../storage/mod.ts";
import { newReadMemory } from "../../../tests/helpers/read_memory.ts";
import { newDrive, open } from "../../../tests/helpers/storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { RANK, rejectionOf, UnavailableError } from "../../common/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import type { Segments } from "../../replication/mod.ts";
import { RemoteError } from "../../rpc/mod.ts";
import { readResponse } from "../routing/messages.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import { FollowedSegments } from "../routing/followed_segments.ts";
import type { Routes } from "../routing/routes.ts";
import { CursorSource } from "./cursor_source.ts";
import { awaitLocalReplica, readLocalReplica, readSegment } from "./segment_reads.ts";
import { ZoneTraffic } from "../routing/zone_traffic.ts";

const NO_ZONES = new ZoneTraffic(1, () => undefined);

/**
 * Returns a response as its caller receives it. These responses are small, so they have one chunk.
 */
function encodeResponse(response: Parameters<typeof readResponse.encode>[0]): Uint8Array {
  const body = readResponse.encode(response);
  assert.ok(body instanceof Uint8Array);
  return body;
}

/** A replica that has accepted one message. The test controls whether it is readable. */
function segmentsWith(written: () => boolean): Segments {
  const entry = { ...batchOf(new Uint8Array(3)), firstPosition: 0, firstOffset: 0 };
  const nothing = { ...entry, bytes: new Uint8Array(0), count: 0, entryCount: 0 };
  const log = fake<Log>({
    endOffset: 1,
    endPosition: 1,
    readFromOffset: () => Promise.resolve(written() ? entry : nothing),
  });
  return fake<Segments>({ requireReplica: () => log, emitterOf: () => undefined });
}

/** A node's metadata with one partition. */
function knowing(segments: object[]) {
  const known = {
    name: "t",
    segments,
    firstUnstableOffset: null,
    aborted: [],
    deleteRecordsOffset: 0,
  };
  return {
    partitionNow: () => known,
    mustFindPartition: () => Promise.resolve(known),
    mayMissTombstones: () => false,
    topicIds: { of: () => "id" },
  };
}

/** A node's metadata for a partition whose only sealed segment is on node 2. */
function withSealed({ baseOffset, count }: { baseOffset: number; count: number }) {
  const open = { number: 2, baseOffset: baseOffset + count, count: null };
  const segments = [{ number: 1, baseOffset, count, replicas: [2] }, open];
  const replicas = { committedMessageCount: () => 0, transactionsOf: () => null };
  return {
    ...knowing(segments),
    segments: { leaderSegment: () => undefined, replicas },
  };
}

Deno.test("readLocalReplica() fails for committed messages that aren't written locally yet", async () => {
  let isWritten = false;
  const routes = { ...newReadMemory(), segments: segmentsWith(() => isWritten) } as Routes;
  const request = { partition: "t", segment: 1, offset: 0, count: 1, maxBytes: 100 };
  await assert.rejects(readLocalReplica(routes, request), UnavailableError);
  isWritten = true;
  assert.equal((await readLocalReplica(routes, request)).count, 1);
});

/** A node whose replicas have accepted 1,000 messages. The test controls the disk. */
function nodeWithPendingWrites() {
  const clock = new SimClock();
  const disk = { isWritten: false, isDeleted: false, reads: 0 };
  const log = fake<Log>({
    startOffset: 0,
    endOffset: 1000,
    endPosition: 1000,
    readFromOffset: () =>
      (disk.reads++, disk.isWritten)
        ? Promise.resolve({ ...batchOf(new Uint8Array(3)), firstPosition: 0, firstOffset: 0 })
        : Promise.reject(new OutOfRangeError("not written yet")),
  });
  const requireReplica = () => {
    if (disk.isDeleted) throw new UnavailableError("no local replica");
    return log;
  };
  const routes = fake<Routes>({
    ...newReadMemory(),
    followed: new FollowedSegments(),
    segments: {
      requireReplica,
      localMessageCount: () => log.endOffset,
      emitterOf: () => undefined,
    },
    clock,
  });
  /** Resolves with the outcome and the duration of a read that may wait for 100 ms. */
  const read = async ({ offset = 0, segment = 1 } = {}) => {
    const request = { partition: "t", segment, offset, count: 1, maxBytes: 100 };
    const startMs = clock.nowMs();
    const outcome = await awaitLocalReplica(routes, request, 100)
      .then(() => "read", (error) => error.message);
    return { outcome, waitedMs: clock.nowMs() - startMs };
  };
  return { clock, disk, read };
}

Deno.test("awaitLocalReplica() waits for a pending write", async () => {
  const { clock, disk, read } = nodeWithPendingWrites();
  clock.after(20, () => disk.isWritten = true);
  assert.equal((await clock.settle(read())).outcome, "read");
});

Deno.test("awaitLocalReplica() stops waiting for a stalled replica, but not for other segments", async () => {
  const { clock, disk, read } = nodeWithPendingWrites();
  assert.match((await clock.settle(read())).outcome, /not yet written/);
  assert.ok(disk.reads < 20, `${disk.reads} reads`);
  assert.equal((await clock.settle(read())).waitedMs, 0);
  assert.ok((await clock.settle(read({ segment: 2 }))).waitedMs >= 100);
});

Deno.test("awaitLocalReplica() ends in time while other readers restart the lag, or after a deletion", async () => {
  const { clock, disk, read } = nodeWithPendingWrites();
  for (let offset = 1; offset < 50; offset++) {
    clock.after(10 * offset, () => {
      void read({ offset });
    });
  }
  clock.after(30, () => disk.isDeleted = true);
  const { outcome, waitedMs } = await clock.settle(read());
  assert.equal(outcome, "no local replica");
  assert.ok(waitedMs <= 150, `${waitedMs} ms`);
});

Deno.test("readSegment() tries connected nodes first", async () => {
  const asked: number[] = [];
  const peers = {
    call: (node: number) => {
      asked.push(node);
      if (node === 4 && asked.length === 1) return Promise.reject(new Error("it has none of it"));
      return Promise.resolve(
        encodeResponse({ ...batchOf(new Uint8Array(3)), firstOffset: 0 }),
      );
    },
  };
  const routes = fake<Routes>({
    nodeId: 1,
    peers,
    zones: NO_ZONES,
    rankOf: (node: number) => node === 4 ? RANK.healthy : RANK.impaired,
  });
  const segment = fake<SegmentInfo>({ number: 7, replicas: [2, 3, 4] });
  const request = { partition: "t", segment: 7, offset: 0, count: 1, maxBytes: 100 };
  assert.equal((await readSegment(routes, segment, request)).count, 1);
  assert.deepEqual(asked, [4, 2]);
});

Deno.test("readSegment() finds a segment that has moved while local metadata is stale", async () => {
  const stale = fake<SegmentInfo>({ number: 1, generation: 0, count: 1, replicas: [2] });
  const segments = [stale];
  let isMoved = false;
  const { code, detail, message } = rejectionOf(new UnavailableError("no replica is held here"));
  const reply = encodeResponse({ ...batchOf(new Uint8Array(3)), firstOffset: 0 });
  const routes = fake<Routes>({
    nodeId: 1,
    ...newReadMemory(),
    refresh: () => {
      segments[0] = { ...stale, replicas: [isMoved ? 3 : 2] };
      return Promise.resolve();
    },
    partitionNow: () => ({ segments }),
    zones: NO_ZONES,
    rankOf: () => RANK.healthy,
    peers: {
      call: (node: number) =>
        node === 3
          ? Promise.resolve(reply)
          : Promise.reject(new RemoteError(code, message, detail)),
    },
  });
  const request = { partition: "t", segment: 1, offset: 0, count: 1, maxBytes: 100 };
  const read = () => readSegment(routes, stale, request).then(({ count }) => count, () => 0);
  assert.equal(await read(), 0);
  isMoved = true;
  assert.equal(await read(), 1);
});

Deno.test("CursorSource retains prefetched messages until it has returned all of them", async () => {
  const packed = new RecordBatchBuilder();
  for (let i = 0; i < 2; i++) packed.add(new Uint8Array(3));
  const routes = fake<Routes>({
    nodeId: 1,
    ...newReadMemory(),
    decompression: new DecompressionBudget(new SimClock()),
    ...withSealed({ baseOffset: 0, count: 2 }),
    zones: NO_ZONES,
    rankOf: () => RANK.healthy,
    peers: {
      call: () => Promise.resolve(encodeResponse({ ...packed.copy(), firstOffset: 0 })),
    },
  });
  const reader = new CursorSource(routes, "t");
  const limits = { count: 1, maxBytes: 100 };
  await reader.read(0, limits);
  const usedBytes = routes.cache.usedBytes;
  await reader.read(1, limits);
  assert.ok(routes.cache.usedBytes < usedBytes);
});

/** A reader of an open segment with 21 messages, of which 3 are stable. */
async function readerOfOpenSegment() {
  const store = await open(newDrive());
  const log = store.create("t");
  for (let value = 0; value < 21; value++) await log.append(batchOf(Uint8Array.of(value)));
  const segments = [{ number: 1, baseOffset: 0, count: null, replicas: [1] }];
  const transactions = { firstUnstableOffset: 3, abortsAt: null };
  // Without a readable end offset, the fetch uses the general path, which looks up the replica.
  const led = { number: 1, highWatermark: 20, readableEndOffset: 0, transactions };
  const clock = new SimClock();
  const memory = newReadMemory(clock);
  let reads = 0;
  const reader = new CursorSource(
    fake<Routes>({
      nodeId: 1,
      ...memory,
      decompression: new DecompressionBudget(new SimClock()),
      ...knowing(segments),
      segments: {
        leaderSegment: () => led,
        requireReplica: () => (reads++, log),
        emitterOf: () => undefined,
      },
    }),
    "t",
  );
  const countAt = async (offset: number, count: number) =>
    (await reader.read(offset, { count, maxBytes: 100 })).count;
  return { clock, countAt, led, reads: () => reads, store };
}

Deno.test("CursorSource prefetches in the open segment, up to the last stable offset", async () => {
  const { countAt, led, reads, store } = await readerOfOpenSegment();
  assert.deepEqual([await countAt(0, 1), await countAt(1, 9), reads()], [1, 2, 1]);
  led.transactions.firstUnstableOffset = 5;
  assert.deepEqual([await countAt(3, 9), reads()], [2, 2]);
  await store.close();
});

Deno.test("CursorSource shrinks its read-ahead after dropping messages, and then grows it again", async () => {
  const { clock, countAt, led, reads, store } = await readerOfOpenSegment();
  led.transactions.firstUnstableOffset = 20;
  await countAt(0, 1);
  await clock.runFor(61_000); // the remainder expires
  const readsAt: number[] = [];
  for (let offset = 1; offset < 16; offset++) {
    const before = reads();
    await countAt(offset, 1);
    if (reads() > before) readsAt.push(offset);
  }
  assert.deepEqual(readsAt, [1, 2, 4, 8]);
  await store.close();
});

Deno.test("CursorSource returns individual messages of a batch, and decompresses it once", async () => {
  const stored = new RecordBatchBuilder();
  const values = ["a", "b", "c"].map((text) => new TextEncoder().encode(text));
  const batch = encodeBatch(
    values.map((value, offset) => ({ offset, timestampMs: 5, key: null, value, headers: [] })),
    { leaderEpoch: 1, crc32c: crc32cByTables },
  );
  stored.addBatch(batch, { messages: 3, timestampMs: 5 });
  let reads = 0;
  const reply = () => {
    reads++;
    return Promise.resolve(encodeResponse({ ...stored.copy(), firstOffset: 0 }));
  };
  const routes = fake<Routes>({
    nodeId: 1,
    ...newReadMemory(),
    decompression: new DecompressionBudget(new SimClock()),
    ...withSealed({ baseOffset: 10, count: 3 }),
    zones: NO_ZONES,
    rankOf: () => RANK.healthy,
    peers: { call: reply },
  });
  const reader = new CursorSource(routes, "t");
  for (const offset of [11, 12]) {
    const { bytes, count, firstOffset } = await reader.read(offset, { count: 1, maxBytes: 100 });
    assert.deepEqual([count, firstOffset], [1, offset]);
    assert.deepEqual(bytes.slice(), batchOf(values[offset - 10]!).bytes);
  }
  assert.equal(reads, 1);

  batch[22] = 1; // as if it were compressed
  stored.clear();
  stored.addBatch(batch, { messages: 3, timestampMs: 5 });
  const other = new CursorSource({ ...routes, ...newReadMemory() } as Routes, "t");
  const { count, firstOffset } = await other.read(11, { count: 1, maxBytes: 100 });
  assert.deepEqual([count, firstOffset, routes.decompression.unreadable], [0, 13, 2]);
});
