import { ByteWriter, MalformedError } from "../../world/mod.ts";
import assert from "node:assert/strict";
import fc from "fast-check";
import {
  type CatalogRecord,
  CatalogReplay,
  decodeCatalogRecord,
  encodeCatalogRecord,
  EXTENT_RECORD_BYTES,
} from "./catalog_record.ts";
import type { StoreImage } from "./store_image.ts";

const POINT = { position: 2 ** 33, offset: 5, payload: 6 };
const RECORDS: CatalogRecord[] = [
  { kind: "created", logId: 16, name: "größer", durability: null },
  { kind: "created", logId: 17, name: "b", durability: { ms: 7 } },
  { kind: "deleted", logId: 16 },
  {
    kind: "extent",
    logId: 18,
    fileNumber: 2,
    start: 4096,
    sizeBytes: 2 ** 33,
    generation: 9,
    first: POINT,
    previousBytes: 4096,
    previousUsedBytes: 50,
    previousLastControl: -1,
  },
  {
    kind: "tailTruncated",
    logId: 18,
    end: POINT,
    extents: 2,
    sizeBytes: 8,
    usedBytes: 8,
    lastControl: 0,
  },
  { kind: "headTrimmed", logId: 18, start: POINT, extents: 1 },
];

Deno.test("Catalog records survive an encode/decode round trip", () => {
  for (const record of RECORDS) {
    const out = new ByteWriter(1);
    encodeCatalogRecord(out, record);
    assert.deepEqual(decodeCatalogRecord(out.view), record);
    if (record.kind === "extent") assert.equal(out.lengthBytes, EXTENT_RECORD_BYTES);
  }
});

Deno.test("decodeCatalogRecord() rejects malformed records with a MalformedError", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 120 }), fc.nat(8), (bytes, kind) => {
    if (bytes.length > 0) bytes[0] = kind;
    try {
      decodeCatalogRecord(bytes);
    } catch (error) {
      assert(error instanceof MalformedError, String(error));
    }
  }));
});

function newReplay(joinedBytesMax = 1024): CatalogReplay {
  const image: StoreImage = {
    sequence: 1,
    storeId: "",
    salt: 0,
    journalEpoch: 1,
    nextGeneration: 1,
    nextLogId: 21,
    isClean: false,
    bootId: "",
    durability: "each",
    logs: [],
  };
  return new CatalogReplay(image, { joinedBytesMax });
}

Deno.test("CatalogReplay skips records of a deleted log, and rejects those of an unknown one", () => {
  const replay = newReplay();
  replay.apply({ kind: "headTrimmed", logId: 20, start: POINT, extents: 1 }, 1);
  replay.apply({ kind: "deleted", logId: 20 }, 1);
  assert.throws(
    () => replay.apply({ kind: "headTrimmed", logId: 21, start: POINT, extents: 1 }, 1),
    MalformedError,
  );
  replay.apply({ kind: "created", logId: 21, name: "new", durability: null }, 1);
  replay.apply({ kind: "headTrimmed", logId: 21, start: POINT, extents: 0 }, 1);
  replay.apply({ kind: "headTrimmed", logId: 21, start: POINT, extents: 5 }, 1); // the second one has no effect
  assert.deepEqual(replay.finish().logs[0]!.start, POINT);
});

Deno.test("CatalogReplay merges adjacent records of a log up to a size limit", () => {
  const replay = newReplay(20);
  replay.apply({ kind: "created", logId: 21, name: "a", durability: null }, 1);
  // Records of one byte at these positions. The second one is a control record, which has no
  // offset.
  for (
    const [position, offset] of [
      [0, 0],
      [1, 1],
      [2, 1],
      [9, 8],
      [10, 9],
      [11, 10],
      [12, 11],
      [13, 12],
    ]
  ) {
    const isControl = position === 1;
    const packed = new Uint8Array([1, 0, 0, isControl ? 0x80 : 0, position!]);
    replay.applyData({
      logId: 21,
      position: position!,
      offset: offset!,
      count: 1,
      entryCount: isControl ? 0 : 1,
      extentsSyncedPosition: position! >= 10 ? 3 : 0,
    }, packed);
  }
  const values = (bytes: Uint8Array) => [...bytes].filter((_, i) => i % 5 === 4);
  const joined = replay.journaled.get(21)!;
  assert.deepEqual(
    joined.map(({ position, offset, count, entryCount, extentsSyncedPosition, bytes }) => [
      position,
      offset,
      count,
      entryCount,
      extentsSyncedPosition,
      values(bytes),
    ]),
    [[0, 0, 3, 2, 0, [0, 1, 2]], [9, 8, 4, 4, 3, [9, 10, 11, 12]], [13, 12, 1, 1, 3, [13]]],
  );
  const { position, offset, count, entryCount, bytes } = joined[0]!.from(2);
  assert.deepEqual([position, offset, count, entryCount, values(bytes)], [2, 1, 1, 1, [2]]);
});
