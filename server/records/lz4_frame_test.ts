import assert from "node:assert/strict";
import { hasLz4Checksums, hasLz4HeaderChecksum } from "./lz4_frame.ts";

Deno.test("hasLz4Checksums() verifies the checksums that `lz4 -BX` writes", () => {
  const frame = Uint8Array.fromHex(
    "04224d187440bd110000007f77616c7275732007000e507320656e64a4de5149000000001280205d",
  );
  const content = new TextEncoder().encode(`${"walrus ".repeat(6)}end`);
  assert.ok(hasLz4HeaderChecksum(frame) && hasLz4Checksums(frame, content));
  for (const broken of [frame.with(-1, 0), frame.with(-9, 0), frame.subarray(0, -4)]) {
    assert.ok(!hasLz4Checksums(broken, content));
  }
});
