import { deepStrictEqual, throws } from "node:assert/strict";
import fc from "fast-check";
import { splitWords } from "./words.ts";

function words(line: string): string[] {
  return splitWords(line).words;
}

Deno.test("splitWords() splits at white space, except inside quotes", () => {
  deepStrictEqual(words("  put  logs hello "), ["put", "logs", "hello"]);
  deepStrictEqual(words(`put logs "two words"`), ["put", "logs", "two words"]);
  deepStrictEqual(words(`put logs 'it is "so"'`), ["put", "logs", 'it is "so"']);
  deepStrictEqual(words(`put logs ""`), ["put", "logs", ""]);
  deepStrictEqual(words(`a"b c"d`), ["ab cd"]);
  deepStrictEqual(words("   "), []);
});

Deno.test("splitWords() reads escapes within double quotes only", () => {
  deepStrictEqual(words(`"a\\n\\t\\"\\\\" 'b\\n' c\\n`), ['a\n\t"\\', "b\\n", "c\\n"]);
});

Deno.test("splitWords() reports an unterminated quote", () => {
  throws(() => words(`put "x`), { message: "Unterminated quote at column 5." });
});

Deno.test("splitWords() returns quoted words unchanged", () => {
  fc.assert(fc.property(fc.array(fc.string()), (wished) => {
    const line = wished.map((word) => `"${word.replace(/["\\]/g, "\\$&")}"`).join(" ");
    deepStrictEqual(words(line), wished);
  }));
});

Deno.test("splitWords() keeps JSON as it was typed", () => {
  const json = String.raw`{"a": [1, "it's ] \" \n"],  "b": "x y"}`;
  deepStrictEqual(words(`put logs ${json} --key "k 1"`), ["put", "logs", json, "--key", "k 1"]);
  deepStrictEqual(words(`[INFO] it [began "a b"`), ["[INFO]", "it", "[began", "a b"]);
});
