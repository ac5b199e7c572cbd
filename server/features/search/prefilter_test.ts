import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { foldCase } from "../../../world/mod.ts";
import { ASCII_LOOKALIKES, Prefilter, prefilterPatternOf } from "./prefilter.ts";

Deno.test("ASCII_LOOKALIKES has each character that folds to some ASCII", () => {
  for (let code = 0x80; code <= 0x1ffff; code++) {
    const character = String.fromCodePoint(code);
    if (/[ -~]/.test(foldCase(character))) {
      assert.ok(ASCII_LOOKALIKES.includes(character), character);
    }
  }
});

Deno.test("Prefilter passes only the messages with the term, also across its windows", () => {
  const messages = Array.from(
    { length: 5000 },
    (_, at) => at % 7 ? "hay".repeat(at % 50) : "Needle",
  );
  const bytes = Buffer.from(messages.join("|"));
  const prefilter = new Prefilter(prefilterPatternOf({ search: "needle" })!);
  let start = 0;
  for (const text of messages) {
    assert.equal(prefilter.mayMatch(bytes, start, start + text.length), text === "Needle");
    start += text.length + 1;
  }
  const integer = new Prefilter(prefilterPatternOf({ search: "258" })!);
  assert.ok(integer.mayMatch(Uint8Array.of(0, 0, 1, 2), 0, 4));
});
