import assert from "node:assert/strict";
import { foldCase } from "../../world/fold_case.ts";
import { matchesIn } from "./highlight.ts";

Deno.test("matchesIn() finds the spellings that a node's search finds", () => {
  const marked = (content: string, text: string) =>
    matchesIn(content, foldCase(text)).map(([start, end]) => content.slice(start, end));
  assert.deepEqual(marked("İİ İstanbul, ISTANBUL", "istanbul"), ["İstanbul", "ISTANBUL"]);
  assert.deepEqual(marked("Straße STRASSE", "straße"), ["Straße", "STRASSE"]);
  assert.deepEqual(marked("cafe\u0301 cafe", "café"), ["cafe\u0301"]);
});
