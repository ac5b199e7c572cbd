import assert from "node:assert/strict";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { directReaderOf } from "./direct_reads.ts";
import { openDisk } from "./open_disk.ts";

const FILE_BYTES = 3_000_001;
const RANGES = [[0, 4096], [1, 1], [4095, 2], [5000, 2_500_000], [2_999_000, 5000], [4e6, 10]];

for (const skew of [0, 1]) {
  const how = skew === 0 ? "with direct reads" : "where direct reads are refused";
  Deno.test(`directReaderOf() reads any range, including data that is only in the page cache, ${how}`, () =>
    inFolder(async (folder) => {
      const disk = await openDisk({ directory: `${folder}/disk` });
      const readFile = directReaderOf(folder, (n) => disk.newBuffer(n + skew).subarray(skew));
      for (const modulus of [251, 241]) {
        const bytes = new Uint8Array(FILE_BYTES).map((_, at) => at % modulus);
        Deno.writeFileSync(`${folder}/file`, bytes);
        await Promise.all(RANGES.map(async ([fileOffset = 0, length = 0]) => {
          const into = new Uint8Array(length);
          const got = await readFile("file", { fileOffset, into });
          assert.deepEqual(into.subarray(0, got), bytes.subarray(fileOffset, fileOffset + length));
        }));
      }
      const missing = readFile("none", { fileOffset: 0, into: new Uint8Array(1) });
      await assert.rejects(missing, { code: "ENOENT" });
      await disk.close();
    }));
}
