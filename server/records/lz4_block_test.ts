import assert from "node:assert/strict";
import { compressBlock, compressBlockBound, uncompressBlock } from "@rinsuki/lz4-ts";
import fc from "fast-check";
import { MalformedError } from "../../world/mod.ts";
import { decompressLz4Block } from "./lz4_block.ts";

/** Repeated parts give matches of all lengths and distances. The end is never a match. */
const CONTENT = fc.array(
  fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 300, size: "max" }), fc.nat(40)),
  { maxLength: 5 },
).map((parts) =>
  Uint8Array.from([
    ...new Uint8Array(400),
    ...parts.flatMap(([part, count]) =>
      Array(count).fill([...part.subarray(0, 1 + count ** 2)]).flat()
    ),
    ...new TextEncoder().encode("the last literals"),
  ])
);

function compressed(content: Uint8Array): Uint8Array {
  const block = new Uint8Array(compressBlockBound(content.length));
  return block.subarray(0, compressBlock(content, block, 0));
}

Deno.test("decompressLz4Block() restores a block, and refuses a target that is too small", () => {
  fc.assert(fc.property(CONTENT, (content) => {
    const block = compressed(content);
    fc.pre(block.length > 0);
    const target = new Uint8Array(content.length);
    assert.equal(decompressLz4Block(block, target), content.length);
    assert.deepEqual(target, content);
    assert.throws(() => decompressLz4Block(block, target.subarray(1)), MalformedError);
  }));
});

Deno.test("decompressLz4Block() agrees with the library on damaged blocks", () => {
  fc.assert(
    fc.property(CONTENT, fc.nat(), fc.nat(255), (content, at, byte) => {
      const block = compressed(content);
      block[at % block.length] = byte;
      const [own, library] = [decompressLz4Block, uncompressBlock].map((decompress) => {
        const target = new Uint8Array(content.length + 100).fill(decompress.name.length);
        try {
          return target.subarray(0, decompress(block, target));
        } catch {
          return null;
        }
      });
      assert.deepEqual(own, library);
    }),
    { numRuns: 500 },
  );
});
