import { strictEqual, throws } from "node:assert/strict";
import fc from "fast-check";
import { printableJson } from "../../world/mod.ts";
import type { FormatFlags } from "../shell/message_format.ts";
import { MessagePrinter } from "./printer.ts";

/** Returns one character per byte, so that a test sees every byte. */
function printed(bytes: Uint8Array, flags: FormatFlags, options = { isTerminal: false }): string {
  let text = "";
  const outBytes = (part: Uint8Array) => text += Buffer.from(part).toString("latin1");
  const printer = new MessagePrinter({ ...options, outBytes }, flags);
  printer.print({ value: bytes, offset: 7 });
  printer.flush();
  return text;
}

const TEXT = new TextEncoder().encode("two\nlines\x1b[2J");
const BINARY = Uint8Array.from({ length: 18 }, (_, i) => i === 16 ? 0xff : 0x30 + i);

Deno.test("MessagePrinter prints the exact bytes if the output is not a terminal", () => {
  strictEqual(printed(TEXT, {}), "two\nlines\x1b[2J\n");
  strictEqual(printed(BINARY, {}), String.fromCharCode(...BINARY, 0x0a));
  strictEqual(printed(BINARY, { raw: true }), String.fromCharCode(...BINARY));
  strictEqual(printed(TEXT, { null: true }), "two\nlines\x1b[2J\0");
});

Deno.test("MessagePrinter escapes control characters on a terminal, except with --raw", () => {
  const options = { isTerminal: true };
  strictEqual(printed(TEXT, {}, options), "two\\nlines\\x1b[2J\n");
  strictEqual(printed(TEXT, { raw: true }, options), "two\nlines\x1b[2J");
});

Deno.test("MessagePrinter writes one JSON object per line, with base64 for binary messages", () => {
  strictEqual(printed(TEXT, { json: true }), '{"offset":7,"text":"two\\nlines\\u001b[2J"}\n');
  strictEqual(printed(Uint8Array.of(0xff, 0), { json: true }), '{"offset":7,"base64":"/wA="}\n');
});

Deno.test("MessagePrinter prints a hex dump like hexdump -C", () => {
  const first = "00000000  30 31 32 33 34 35 36 37  38 39 3a 3b 3c 3d 3e 3f  |0123456789:;<=>?|\n";
  const second = `00000010  ff 41 ${" ".repeat(43)} |.A|\n00000012\n`;
  strictEqual(printed(BINARY, { hex: true }), first + second);
  strictEqual(printed(new Uint8Array(0), { hex: true }), "00000000\n");
});

Deno.test("MessagePrinter refuses a zero byte with --null", () => {
  throws(() => printed(Uint8Array.of(1, 0), { null: true }), /offset 7 .* use --json/);
});

Deno.test("MessagePrinter escapes any text as printableJson() does, also beyond its buffer", async () => {
  const unit = fc.oneof(
    fc.constantFrom('"', "\\", "\0", "\x7f", "\x85", "é", "€", "\u2028", "\u202e", "\ufeff"),
    fc.string({ unit: "binary", maxLength: 1 }),
  );
  await fc.assert(
    fc.property(fc.string({ unit }), fc.constantFrom(1, 1, 1, 20_000), (part, times) => {
      const text = part.repeat(times);
      const expected = Buffer.from(`${printableJson({ offset: 7, text })}\n`).toString("latin1");
      strictEqual(printed(Buffer.from(text), { json: true }), expected);
    }),
  );
});
