import assert from "node:assert/strict";
import { hasLz4Checksums, requireStrictLz4Frame } from "./lz4_frame.ts";

Deno.test("hasLz4Checksums() verifies the checksums that `lz4 -BX` writes", () => {
  const frame = Uint8Array.fromHex(
    "04224d187440bd110000007f77616c7275732007000e507320656e64a4de5149000000001280205d",
  );
  const content = new TextEncoder().encode(`${"walrus ".repeat(6)}end`);
  requireStrictLz4Frame(frame);
  assert.ok(hasLz4Checksums(frame, content));
  for (const broken of [frame.with(-1, 0), frame.with(-9, 0), frame.subarray(0, -4)]) {
    assert.ok(!hasLz4Checksums(broken, content));
  }
});

Deno.test("requireStrictLz4Frame() accepts only frames that Kafka's clients read", () => {
  const plainBlock = (length: number) =>
    new Uint8Array(Uint32Array.of(2 ** 31 + length).buffer).toHex() + "00".repeat(length);
  const check = (hex: string) => requireStrictLz4Frame(Uint8Array.fromHex(`04224d18${hex}`));
  check(`604082${plainBlock(65_536)}00000000`);
  check("6440a70000000000000000");
  check("6c40e803000000000000960000000000000000");
  assert.throws(() => check("60401a00000000"), /checksum/);
  assert.throws(() => check(`604082${plainBlock(65_537)}00000000`), /a block has 65537 bytes/);
  assert.throws(() => check("6040820000000000"), /ends at byte 11 of 12/);
  assert.throws(() => check("6440a700000000"), /ends at byte 15 of 11/);
  assert.throws(() => check(`604082${plainBlock(0)}00000000`), /empty block/);
  const headers = [["6240", "reserved"], ["6041", "reserved"], ["614001000000", "dictionary"]];
  for (const [header, reason] of headers) {
    const errors = Array.from({ length: 256 }, (_, checksum) => {
      try {
        return check(`${header}${Uint8Array.of(checksum).toHex()}00000000`);
      } catch (error) {
        return (error as Error).message;
      }
    });
    assert.ok(!errors.includes(undefined) && errors.some((text) => text!.includes(reason!)));
  }
});
