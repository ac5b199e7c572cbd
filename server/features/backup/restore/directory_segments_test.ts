import assert from "node:assert/strict";
import type { LogRemains, StoreRemains } from "../../../../storage/mod.ts";
import { fake } from "../../../../tests/helpers/fake.ts";
import type { PartitionInfo, SegmentInfo } from "../../../metadata/mod.ts";
import { logNameOf } from "../../../replication/segment/mod.ts";
import { findSegments } from "./directory_segments.ts";

type Copy = [segment: number, generation: number, offsets: number];

const PARTITION = fake<PartitionInfo>({
  name: "t",
  segments: [100, 100, null].map((count, at) =>
    fake<SegmentInfo>({
      number: at + 1,
      baseOffset: 100 * at,
      count,
      length: count,
      generation: 0,
      stored: null,
    })
  ),
});

/** Returns the copies that a restore uses, if each is in a directory of its own. */
async function usedOf(...copies: Copy[]): Promise<Copy[]> {
  const targets = copies.map(([segment, generation]) => ({ partition: "t", segment, generation }));
  const logs = copies.map(([, , offset]) =>
    fake<LogRemains>({ end: { offset, position: offset }, async *parts() {} })
  );
  const stores = targets.map((target, at) =>
    fake<StoreRemains>({ logs: new Map([[logNameOf(target), logs[at]!]]) })
  );
  const found = await findSegments({ stores, crc32c: () => 0 }, { partition: PARTITION, targets });
  return found.flatMap((each) => each.logs).map((log) => copies[logs.indexOf(log)]!);
}

Deno.test("findSegments() keeps a segment that an unfinished rewrite overlaps", async () => {
  assert.deepEqual(await usedOf([2, 0, 100], [1, 1, 110]), [[1, 1, 110], [2, 0, 100]]);
});

Deno.test("findSegments() prefers a rewrite only to an incomplete original", async () => {
  assert.deepEqual(await usedOf([1, 1, 200], [1, 0, 5]), [[1, 1, 200]]);
  assert.deepEqual(await usedOf([1, 1, 200], [1, 0, 100]), [[1, 0, 100]]);
});
