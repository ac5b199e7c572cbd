import assert from "node:assert/strict";
import { bucketReadsOf, parseSegmentObjectName } from "../../../server/features/backup/mod.ts";
import { validateMetadataState } from "../../../server/features/backup/restore_point_checks.ts";
import { listEntries, listUnfolded } from "../../../server/features/backup/segment_listing.ts";
import { isFolded, segmentAt, totalSegmentsOf } from "../../../server/metadata/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { listObjects } from "../../../world/mod.ts";
import { SimClock } from "../../sim/world/mod.ts";
import { creation, sealing } from "../metadata/mod.ts";
import { AGED_FIRST_OFFSET, agedMetadata } from "./aged_metadata.ts";

const SHAPE = { clusterId: "c", wallMs: 1.8e12, partitions: 3, offloaded: 1503, segmentMib: 2 };

Deno.test("agedMetadata() has folded segments that can be read and listed", async () => {
  const { bucket: store, logsOf, segmentEntries, state } = agedMetadata({ ...SHAPE, held: 2 });
  validateMetadataState(state);
  const partition = state.partitions.get("aged/2")!;
  const clock = new SimClock();
  assert.deepEqual([partition.segments.length, totalSegmentsOf(partition)], [8, 1506]);
  assert.equal([...logsOf(1)].length, 6);
  const reads = bucketReadsOf({ store, crc32c, clock, metadata: () => state, outcomes: null });
  const offset = AGED_FIRST_OFFSET + 1200 * segmentEntries;
  const range = segmentAt(partition, offset);
  assert.ok(isFolded(range));
  const known = (await clock.settle(reads.manifests({ partition, range }))).at(offset);
  const log = reads.storedLogs({ partition: "aged/2", segment: 1201 }, { known })!;
  const read = await clock.settle(log.readFromOffset(1024, { maxBytes: 1 }));
  assert.deepEqual([known.number, read.firstOffset], [1201, 1024]);
  const names = await Array.fromAsync(listObjects(store, "c/segments/"), ({ name }) => name);
  assert.deepEqual([names.length, names], [3 * 1505, names.toSorted()]);
  const span = { partition, from: range.number, last: known };
  assert.equal((await listEntries({ store, prefix: "c" }, span)).size, 201);
  await store.deleteMany([names[1]!]);
  assert.deepEqual(
    (await store.list("c/segments/", { after: names[0]! })).objects[0]!.name,
    names[2],
  );
});

Deno.test("listUnfolded() skips folded ranges, and finds the topics before and after them", async () => {
  const { bucket: store, state } = agedMetadata(SHAPE);
  const found: string[] = [];
  for (const topic of ["a", "z"]) {
    state.apply(creation([1], { topic }), []);
    state.apply(sealing(1, 1, { partition: topic }), []);
    await store.put(`c/segments/${topic}~1/0/0000000001-0-0`, new Uint8Array(1));
  }
  await listUnfolded({ store, prefix: "c" }, state.partitions.values(), ({ name }) => {
    found.push(parseSegmentObjectName(name)!.partition);
  });
  assert.deepEqual([found.length, found.slice(0, 2)], [2 + 3 * 3, ["a", "z"]]);
});
