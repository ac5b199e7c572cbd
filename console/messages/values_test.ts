import assert from "node:assert/strict";
import { preview } from "./decoding.ts";
import { countValues, hexDump, lengthOf } from "./values.ts";

Deno.test("preview() and hexDump() show the first bytes, and the number of remaining bytes", () => {
  for (const length of [0, 1, 2, 3, 23, 24, 25, 26, 100, 20_000]) {
    const bytes = new Uint8Array(length).fill(0xff);
    const value = { base64: bytes.toBase64() };
    assert.equal(lengthOf(value), length);
    const shown = "ff ".repeat(Math.min(length, 24)).trim();
    assert.equal(preview(value, 400), length > 24 ? `${shown} …` : shown);
    const dumped = hexDump(value);
    assert.equal(dumped.match(/ ff/g)?.length ?? 0, Math.min(length, 15 * 1024));
    assert.equal(/(\S+) more bytes/.exec(dumped)?.[1], length > 15 * 1024 ? "4,640" : undefined);
  }
  assert.match(hexDump("é"), /^000000 {2}c3 a9/);
});

Deno.test("countValues() counts arrays, objects and their nested values", () => {
  assert.equal(countValues({ id: 7, items: [{ a: null }, []] }), 6);
});
