import assert from "node:assert/strict";
import fc from "fast-check";
import { printableJson, printableText } from "./printable.ts";

const UNPRINTABLE = /[\p{Cc}\u202e]/u;

Deno.test("printableText() escapes only characters that affect a terminal", () => {
  assert.equal(printableText("Grüße, 漢字 🙂"), "Grüße, 漢字 🙂");
  assert.equal(
    printableText("a\r\n\t\x1b]0;b\x07\x9b2J\u202e"),
    "a\\r\\n\\t\\x1b]0;b\\x07\\u009b2J\\u202e",
  );
});

Deno.test("printableJson() is printable, and parses to the same value as JSON.stringify()", async () => {
  const characters = fc.array(fc.integer({ min: 0, max: 0x20ff }));
  await fc.assert(fc.property(characters, (codes) => {
    const value = String.fromCharCode(...codes);
    const text = printableJson([value]);
    assert.equal(JSON.parse(text)[0], value);
    assert.ok(!UNPRINTABLE.test(text), text);
  }));
  assert.equal(printableJson({ a: "\x9b" }, { indent: 2 }), '{\n  "a": "\\u009b"\n}');
});
