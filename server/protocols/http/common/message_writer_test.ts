import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import fc from "fast-check";
import { messageJson } from "./message_json.ts";
import { MessageWriter } from "./message_writer.ts";

Deno.test("MessageWriter writes the same bytes as JSON.stringify()", () => {
  const unit = fc.constantFrom(
    "a",
    "text ",
    '"',
    "\\",
    "\n",
    "\t",
    "ü",
    "東",
    "\ufeff",
    "\x7f",
    "!#[]",
  );
  const text = fc.string({ unit, size: "large" });
  const bytes = fc.option(fc.oneof(
    fc.uint8Array({ size: "medium" }),
    text.map((each) => Buffer.from(each)),
    fc.tuple(text, fc.nat(255)).map(([each, byte]) => Buffer.from([byte, ...Buffer.from(each)])),
  ));
  const message = fc.record({
    offset: fc.nat(),
    timestampMs: fc.integer({ min: -1, max: 3 }),
    key: bytes,
    value: bytes,
    headers: fc.array(fc.record({ name: text, value: bytes }), { maxLength: 2 }),
  });
  fc.assert(fc.property(fc.array(message), (messages) => {
    const writer = new MessageWriter();
    const written = messages.map((each) => writer.message(3, each).take());
    assert.deepEqual(
      written.map((each) => Buffer.from(each)),
      messages.map((each) => Buffer.from(JSON.stringify(messageJson(3, each)))),
    );
  }));
});
