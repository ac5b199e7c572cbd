import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import type { Bytes } from "../api/mod.ts";
import { fullText, literalOf, preview } from "./decoding.ts";

function bytesOf(hex: string): Bytes {
  const bytes = Uint8Array.fromHex(hex);
  return isUtf8(bytes) ? new TextDecoder().decode(bytes) : { base64: bytes.toBase64() };
}

Deno.test("preview() detects the format, and literalOf() returns the text to search for", () => {
  const cases: [hex: string, shown: string, literal?: string][] = [
    ["000000000000002a", "42"],
    ["7fffffffffffffff", "9223372036854775807"],
    ["fffffffe", "-2"],
    ["00000000", "0"],
    ["70616964", "paid"],
    ["123e4567e89b12d3a456426614174000", "123e4567-e89b-12d3-a456-426614174000"],
    ["00000000070241", "schema id 7 · 02 41", "0x00000000070241"],
    ["0801", "08 01", "0x0801"],
    ["1b5b306d6f6b", "\\x1b[0mok", "0x1b5b306d6f6b"],
    ["", "", "0x"],
  ];
  for (const [hex, shown, literal = shown] of cases) {
    assert.deepEqual([preview(bytesOf(hex), 100), literalOf(bytesOf(hex))], [shown, literal]);
  }
});

Deno.test("preview() uses the chosen format only for bytes that can have it", () => {
  assert.equal(preview(bytesOf("3ff8000000000000"), 100, { format: "Float" }), "1.5");
  assert.equal(preview("tea", 100, { format: "Float" }), "tea");
});

Deno.test("fullText() returns a number only if the user has chosen that format", () => {
  assert.equal(fullText("\x1b[31mred", null), "\x1b[31mred");
  assert.equal(fullText(bytesOf("000000000000002a"), null), "0x000000000000002a");
  assert.equal(fullText(bytesOf("000000000000002a"), "Integer"), "42");
  assert.equal(fullText("tea", "Integer"), "tea");
  assert.equal(fullText("tea", "Hex"), "0x746561");
});
