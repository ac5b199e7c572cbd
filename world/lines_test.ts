import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import fc from "fast-check";
import { type LineOptions, LineReader, NotTextError, readLines } from "./lines.ts";

async function* cut(bytes: Uint8Array, sizes: readonly number[]): AsyncGenerator<Uint8Array> {
  for (let at = 0, i = 0; at < bytes.length; i++) {
    const end = at + sizes[i % sizes.length]!;
    await Promise.resolve();
    yield bytes.slice(at, end);
    at = end;
  }
}

async function linesOf(text: string, sizes: readonly number[] = [1000]): Promise<string[]> {
  const lines = await Array.fromAsync(readLines(cut(new TextEncoder().encode(text), sizes)));
  return lines.map((line) => new TextDecoder().decode(line));
}

Deno.test("readLines() preserves CRs, empty lines and an unterminated last line", async () => {
  deepStrictEqual(await linesOf("a\r\nb\n\nlast"), ["a\r", "b", "", "last"]);
  deepStrictEqual(await linesOf("a\n"), ["a"]);
  deepStrictEqual(await linesOf("\n"), [""]);
  deepStrictEqual(await linesOf(""), []);
});

Deno.test("readLines() returns the same lines, however the stream is split", async () => {
  await fc.assert(fc.property(
    fc.string({ unit: fc.constantFrom("a", "\n", "\r"), maxLength: 60 }),
    fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1, maxLength: 9 }),
    async (text, sizes) => {
      const wished = text.split("\n");
      if (wished.at(-1) === "") wished.pop();
      deepStrictEqual(await linesOf(text, sizes), wished);
    },
  ));
});

Deno.test("readLines() rejects an oversized record early", async () => {
  const source = (text: string) => cut(new TextEncoder().encode(text), [3]);
  await rejects(
    Array.fromAsync(readLines(source("ab\nabcdef"), { lengthBytesMax: 5 })),
    RangeError,
  );
  await rejects(Array.fromAsync(readLines(source("abcdef\n"), { lengthBytesMax: 5 })), RangeError);
  deepStrictEqual(
    (await Array.fromAsync(readLines(source("abcde\n"), { lengthBytesMax: 5 }))).length,
    1,
  );
});

function split(text: string, size: number, options: LineOptions = {}): string[] {
  const bytes = Buffer.from(text);
  const reader = new LineReader(options);
  const lines: string[] = [];
  for (let at = 0; at < bytes.length + size; at += size) {
    if (at < bytes.length) reader.push(bytes.subarray(at, at + size));
    else reader.finish();
    while (reader.next()) {
      lines.push(`${Buffer.from(reader.bytes.subarray(reader.start, reader.end))}`);
    }
  }
  return lines;
}

Deno.test("LineReader splits like a naive implementation, however the stream is cut", async () => {
  await fc.assert(fc.property(
    fc.string({ unit: fc.constantFrom("a", "b", "\n", "\r", "\ufeff"), maxLength: 60 }),
    fc.constantFrom(undefined, "\n", "\r\n", "aab"),
    fc.integer({ min: 1, max: 7 }),
    (text, delimiter, size) => {
      const expected = delimiter
        ? text.split(delimiter)
        : text.replace(/^\ufeff/, "").split(/\r?\n/);
      if (expected.at(-1) === "") expected.pop();
      const options = { delimiter: delimiter === undefined ? undefined : Buffer.from(delimiter) };
      const hasOnlyCr = !delimiter && !text.includes("\n") && /\r./s.test(text);
      if (hasOnlyCr) throws(() => split(text, size, options), NotTextError);
      else deepStrictEqual(split(text, size, options), expected);
    },
  ));
});

Deno.test("LineReader shortens long lines in the same way, however the stream is cut", async () => {
  await fc.assert(fc.property(
    fc.array(fc.string({ unit: fc.constantFrom("a", "b"), maxLength: 20, size: "max" })),
    fc.constantFrom("\n", "\r\n"),
    fc.integer({ min: 1, max: 30 }),
    (lines, delimiter, size) => {
      const options = { delimiter: Buffer.from(delimiter), lengthBytesMax: 5, shortensLines: true };
      const text = lines.map((line) => line + delimiter).join("");
      deepStrictEqual(split(text, size, options), lines.map((line) => line.slice(0, 7)));
    },
  ));
});

Deno.test("LineReader refuses a zero byte only at the start of a text", () => {
  throws(() => split("a\0\nb\n", 1), NotTextError);
  throws(() => split("a\nb\0\n", 100), NotTextError);
  deepStrictEqual(split("a\0\n", 100, { delimiter: Buffer.from("\n") }), ["a\0"]);
  deepStrictEqual(split(`${"a".repeat(1024)}\n\0`, 2000).at(-1), "\0");
});
