import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import fc from "fast-check";
import { painterFor } from "../common/mod.ts";
import { printable, showJson } from "./show.ts";

const encode = (text: string) => new TextEncoder().encode(text);

Deno.test("printable() keeps text, and escapes other bytes", () => {
  strictEqual(printable(encode("Grüße, 漢字 🙂")), "Grüße, 漢字 🙂");
  strictEqual(printable(encode("line\r\n\t\u001b[2J\u009b")), "line\\r\\n\\t\\x1b[2J\\u009b");
  strictEqual(printable(Uint8Array.of(0xff, 0x41, 0xc3)), "\\xffA\\xc3");
  strictEqual(printable(Uint8Array.of(0xf0, 0x9f, 0x99)), "\\xf0\\x9f\\x99");
  strictEqual(printable(new Uint8Array(0)), "");
});

Deno.test("printable() escapes all control characters", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
    ok(!/\p{Cc}/u.test(printable(bytes)));
  }));
});

Deno.test("printable() escapes invalid UTF-8 bytes, even in a large message", async () => {
  // Boundary values of valid first and second bytes.
  const limits = "41 7f 80 8f 90 9f a0 bf c0 c1 c2 df e0 ed ee ef f0 f1 f4 f5 f7 f8 ff".split(" ");
  const byte = fc.constantFrom(...limits.map((hex) => Number.parseInt(hex, 16)));
  await fc.assert(
    fc.property(fc.array(byte, { maxLength: 8 }), (bytes) => {
      const decoder = new TextDecoder("utf-8", { fatal: true });
      const isText = !/\\x[89a-f]/.test(printable(Uint8Array.from(bytes)));
      if (isText) decoder.decode(Uint8Array.from(bytes));
      else throws(() => decoder.decode(Uint8Array.from(bytes)));
    }),
    { numRuns: 5000 },
  );
  strictEqual(printable(new Uint8Array(1_000_000).fill(0xff)).length, 4_000_000);
});

Deno.test("showJson() returns the same text with and without colours", () => {
  const value = { a: { 'b"c': [1, "x: y"] } };
  deepStrictEqual(JSON.parse(showJson(value, painterFor(false))), value);
  const coloured = showJson(value, painterFor(true));
  ok(coloured.includes("\u001b["));
  deepStrictEqual(JSON.parse(coloured.replace(/\p{Cc}\[\d+m/gu, "")), value);
});
