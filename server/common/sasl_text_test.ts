import assert from "node:assert/strict";
import { isSaslText } from "./sasl_text.ts";

Deno.test("isSaslText() rejects strings that SASLprep would change", () => {
  for (const text of ["", "pass word", "Zoë ß 日本", "a,b=c", "😀"]) {
    assert.ok(isSaslText(text), text);
  }
  // A decomposed letter, a ligature, non-ASCII spaces, invisible and control characters, and a lone
  // surrogate.
  const changed = ["e\u0308", "ﬁ", "a\u00a0b", "a\u3000", "\u00ad", "\u200b", "\t", "\0", "\ud800"];
  for (const text of changed) assert.ok(!isSaslText(text), JSON.stringify(text));
});
