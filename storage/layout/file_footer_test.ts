import assert from "node:assert/strict";
import { decodeFileFooter, encodeFileFooter, FILE_FOOTER_BYTES } from "./file_footer.ts";
import { SECTOR_BYTES } from "./lost_sector.ts";

const IDENTITY = { number: 7, storeId: "0f0e0d0c-0b0a-4908-8706-050403020100" };

Deno.test("decodeFileFooter() decodes the remainder if sectors are lost", () => {
  const block = encodeFileFooter(IDENTITY);
  assert.equal(block.length, FILE_FOOTER_BYTES);
  for (let at = 0; at < block.length; at += SECTOR_BYTES) {
    assert.deepEqual(decodeFileFooter(block), IDENTITY);
    block.fill(0, at, at + SECTOR_BYTES);
  }
  assert.equal(decodeFileFooter(block), "empty");
});

Deno.test("decodeFileFooter() does not mistake corruption for an empty or foreign file", () => {
  const block = encodeFileFooter(IDENTITY);
  for (let at = 0; at < block.length; at += SECTOR_BYTES) block[at + 13]! ^= 1;
  assert.equal(decodeFileFooter(block), null);
  assert.equal(decodeFileFooter(new Uint8Array(0)), "empty");
});
