import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { type Output, UsageError } from "../common/mod.ts";
import { messagePrinter } from "./message_format.ts";
import { sourceOf } from "./put_source.ts";

const AT_A_SHELL = { standardInput: async function* () {} };

Deno.test("sourceOf() joins the arguments, and rejects invalid UTF-8", async () => {
  const flags = {};
  const source = await sourceOf(["two", "words 🎉"], flags, AT_A_SHELL)();
  deepStrictEqual(source, { kind: "one", message: new TextEncoder().encode("two words 🎉") });
  // Deno.args decodes $'x\xff' to this string.
  throws(() => sourceOf(["x\ufffd"], flags, AT_A_SHELL), (error) => {
    return error instanceof UsageError &&
      /not valid UTF-8.*use - or --file <path>/.test(error.message);
  });
  throws(() => sourceOf(["x\ufffd"], flags, { standardInput: null }), /use --file <path>/);
});

Deno.test("sourceOf() with --json reads what tail --json and dump --json print", async () => {
  const messages = ["plain", "two\nlines 🎉", "\0", "\xff"].map((text) =>
    Uint8Array.from(text === "\xff" ? [0xff] : new TextEncoder().encode(text))
  );
  let printed = "";
  const output = fake<Output>({ out: (text: string) => printed += text });
  const print = messagePrinter(output, { json: true });
  for (const [offset, bytes] of messages.entries()) print({ value: bytes, offset });
  const read = async (text: string) => {
    const standardInput = () => ReadableStream.from([new TextEncoder().encode(text)]);
    const source = await sourceOf(["-"], { json: true }, { standardInput })();
    return source.kind === "many" ? await Array.fromAsync(source.messages) : [];
  };
  const expected = messages.map((value) => ({ value, key: null, headers: [], timestampMs: null }));
  deepStrictEqual(await read(printed), expected);
  deepStrictEqual(await read(`${printed.replaceAll("\n", "\r\n")}\r\n`), expected);
  for (const line of ["plain text", "7", "{}", '{"text":7}', '{"base64":"%"}']) {
    await rejects(read(`${line}\n`), /is not a message in the format of tail --json/);
  }
});
