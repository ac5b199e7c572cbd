import assert from "node:assert/strict";
import { batchOf, crc32cByTables as crc32c, type Log } from "../../../storage/mod.ts";
import { repairing } from "../../../tests/helpers/metadata/mod.ts";
import { located, sealAt, target, TestFollower } from "../../../tests/helpers/replication/mod.ts";
import { simulatedStore } from "../../../tests/helpers/storage/mod.ts";
import { nextTurn } from "../../../world/mod.ts";
import { type Digest, digestOf } from "../segment/mod.ts";
import { ChunkStreams } from "./chunk_streams.ts";

const END = 6;

/** A log with one record in each frame, and its streams. */
async function setUp() {
  const { clock, store } = await simulatedStore();
  const log = store.create("segment/t/1");
  for (let i = 0; i < END; i++) await clock.settle(log.append(batchOf(new Uint8Array(99).fill(i))));
  const remembered: Digest[] = [];
  const digests = {
    remember: (_: Log, digest: Digest) => {
      remembered.push(digest);
    },
  };
  const streams = new ChunkStreams({ crc32c, digests, scheduler: clock.scheduler });
  const read = (position: number, chunk: number) =>
    streams.read(log, { position, chunk, end: END, maxBytes: 1 });
  /** Reads one chunk in each stream, up to the end. */
  const readAll = async () => {
    for (let at = 0; at < END;) at += (await clock.settle(read(at, 0))).batch.count;
  };
  return { clock, log, remembered, read, readAll };
}

Deno.test("ChunkStreams returns adjacent records for consecutive chunks, and rejects other chunks", async () => {
  const { clock, read } = await setUp();
  const [first, second] = await clock.settle(Promise.allSettled([read(1, 0), read(1, 1)]));
  assert.ok(first.status === "fulfilled");
  const next = first.value.position + first.value.batch.count;
  assert.equal(second.status === "fulfilled" ? second.value.position : END, next);
  await assert.rejects(read(1, 3), /no longer active/);
  await assert.rejects(read(0, 2), /no longer active/);
});

Deno.test("ChunkStreams has the log's digest after a complete copy, but not after a partial one", async () => {
  const { clock, log, read, readAll, remembered } = await setUp();
  await clock.settle(read(END - 1, 0));
  assert.deepEqual(remembered, []);
  await readAll();
  assert.deepEqual(remembered, [await clock.settle(digestOf(log, crc32c))]);
});

Deno.test("ChunkStreams computes no digest of records that are only in the journal", async () => {
  const { log, readAll, remembered } = await setUp();
  log.syncToExtents = () => Promise.reject(new Error("the disk is full"));
  await readAll();
  assert.deepEqual(remembered, []);
});

Deno.test("Replicas.copySlice() has up to eight chunks in flight, and stops at its size limit", async () => {
  const holder = await TestFollower.start();
  sealAt(holder.state, 100);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  let next = 0;
  let inFlightMax = 0;
  holder.copyRecords = async () => {
    const chunk = located(next++, "x".repeat(96));
    const durable = holder.store.get("segment/t/1")?.durablePosition ?? 0;
    inFlightMax = Math.max(inFlightMax, next - durable);
    await nextTurn(holder.clock);
    return chunk;
  };
  const pieceBytes = located(0, "x".repeat(96)).batch.bytes.length;
  const copy = (maxBytes: number) =>
    holder.replicas.copySlice(target, { from: 3, end: 100, maxBytes });
  assert.deepEqual(await copy(30 * pieceBytes), { position: 30, bytes: 30 * pieceBytes });
  assert.deepEqual(await copy(1e6), { position: 100, bytes: 70 * pieceBytes });
  assert.deepEqual([next, inFlightMax], [100, 8]);
});
