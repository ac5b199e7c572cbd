import assert from "node:assert/strict";
import { batchOf, crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { SimBucket } from "../../../tests/sim/world/mod.ts";
import { ByteWriter, MalformedError } from "../../../world/mod.ts";
import { DataObjectWriter, readBlocks, readTailIndex } from "./data_object.ts";
import { reduceTail } from "./tail_erasure.ts";

const NAME = "id/tail/days/2026-12-22/100107000-n2-6f3a91c0-482";

/**
 * A bucket with one shared object. It has one record per partition, which contains the partition's
 * name.
 */
async function bucketWith(partitions: readonly string[], { repeats = 1 } = {}) {
  const bucket = new SimBucket();
  const parts = { store: bucket.store(), crc32c };
  const writer = new DataObjectWriter(null, crc32c);
  const body = new ByteWriter().raw(writer.start);
  for (const partition of partitions) {
    const { bytes, count, entryCount } = batchOf(
      new TextEncoder().encode(partition.repeat(repeats)),
    );
    writer.add({ bytes, count, entryCount, firstPosition: 7, firstOffset: 5 });
    writer.endChunk({ partition, topicEpoch: 1, segment: 3, baseOffset: 100 });
    body.raw(bytes);
  }
  await parts.store.put(NAME, body.raw(writer.end()).view);
  return { bucket, parts, chunks: await readTailIndex(parts, NAME) };
}

Deno.test("reduceTail() keeps only the given chunks, with their positions", async () => {
  const { bucket, parts, chunks } = await bucketWith(["first", "secret", "last"]);
  const kept = [chunks[0]!, chunks[2]!];
  const records = await readBlocks(parts, NAME, kept);
  assert.ok(await reduceTail(parts, { name: NAME, kept }));
  const copy = `${NAME}-r2`;
  const copied = await readTailIndex(parts, copy);
  assert.deepEqual(bucket.names(), [copy]);
  assert.deepEqual(copied, kept.map((chunk, index) => ({ ...chunk, at: copied[index]!.at })));
  assert.deepEqual(await readBlocks(parts, copy, copied), records);
  assert.ok(!new TextDecoder().decode(bucket.objects.get(copy)!.bytes).includes("secret"));
  assert.ok(await reduceTail(parts, { name: copy, kept: copied.slice(1) }));
  assert.deepEqual(bucket.names(), [`${NAME}-r1`]);
});

Deno.test("reduceTail() keeps the original until the bucket lists the copy", async () => {
  const { bucket, parts, chunks } = await bucketWith(["kept", "secret"]);
  bucket.listLagMs = 1000;
  assert.equal(await reduceTail(parts, { name: NAME, kept: chunks.slice(0, 1) }), false);
  assert.ok(bucket.objects.has(NAME));
});

Deno.test("reduceTail() keeps the original if the copy is corrupt", async () => {
  const { bucket, parts, chunks } = await bucketWith(["kept", "secret"]);
  bucket.onChange = ({ name }) => {
    bucket.objects.get(name)!.bytes[chunks[0]!.at + 5]! ^= 1;
  };
  await assert.rejects(reduceTail(parts, { name: NAME, kept: chunks.slice(0, 1) }), MalformedError);
  assert.ok(bucket.objects.has(NAME));
});

Deno.test("reduceTail() reads a large object in small requests", async () => {
  const { bucket, parts, chunks } = await bucketWith([..."abcdefgh"], { repeats: 700_000 });
  const kept = chunks.filter(({ partition }) => partition !== "d");
  const lengths: number[] = [];
  const get: typeof parts.store.get = async (name, range) => {
    const result = await parts.store.get(name, range);
    lengths.push(result.bytes.length);
    return result;
  };
  assert.ok(await reduceTail({ crc32c, store: { ...parts.store, get } }, { name: NAME, kept }));
  assert.ok(Math.max(...lengths) <= 2 * 1024 * 1024, `${lengths}`);
  const copied = await readTailIndex(parts, bucket.names()[0]!);
  assert.equal(copied.map(({ partition }) => partition).join(""), "abcefgh");
});

Deno.test("reduceTail() writes no copy of a corrupt original", async () => {
  const { bucket, parts, chunks } = await bucketWith(["kept", "secret"]);
  bucket.objects.get(NAME)!.bytes[chunks[0]!.at + 5]! ^= 1;
  await assert.rejects(reduceTail(parts, { name: NAME, kept: chunks.slice(0, 1) }), MalformedError);
  assert.deepEqual(bucket.names(), [NAME]);
});
