import assert from "node:assert/strict";
import { SeededRandom } from "./random.ts";
import { SimInode } from "./sim_disk_inode.ts";
import { SparseInode } from "./sparse_inode.ts";

const SIZE_BYTES = 40_000;

Deno.test("SparseInode reads and counts holes as SimInode does", () => {
  const random = new SeededRandom("sparse");
  const footer = new Uint8Array(100).fill(7);
  const sparse = new SparseInode(SIZE_BYTES - footer.length, footer);
  const plain = new SimInode();
  plain.write(SIZE_BYTES - footer.length, footer);
  for (let step = 1; step <= 200; step++) {
    const offset = random.below(SIZE_BYTES);
    const length = 1 + random.below(SIZE_BYTES - offset);
    const kind = random.below(3);
    const from = random.below(SIZE_BYTES);
    const [found, expected] = [sparse, plain].map((inode) => {
      const into = new Uint8Array(10_000).fill(1);
      const got = inode.read(from, into);
      if (kind === 0) inode.write(offset, new Uint8Array(length).fill(step));
      else if (kind === 1) inode.punch(offset, length);
      else inode.fill(offset, length);
      return [got, into, inode.holeBytes, inode.holeBytesIn(from, 5000)];
    });
    assert.deepEqual(found, expected, `step ${step}`);
  }
});
