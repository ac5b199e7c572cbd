import { deepStrictEqual, throws } from "node:assert/strict";
import fc from "fast-check";
import { splitWords } from "./words.ts";

Deno.test("splitWords() splits at white space, except inside quotes", () => {
  deepStrictEqual(splitWords("  put  logs hello "), ["put", "logs", "hello"]);
  deepStrictEqual(splitWords(`put logs "two words"`), ["put", "logs", "two words"]);
  deepStrictEqual(splitWords(`put logs 'it is "so"'`), ["put", "logs", 'it is "so"']);
  deepStrictEqual(splitWords(`put logs ""`), ["put", "logs", ""]);
  deepStrictEqual(splitWords(`a"b c"d`), ["ab cd"]);
  deepStrictEqual(splitWords("   "), []);
});

Deno.test("splitWords() reads escapes within double quotes only", () => {
  deepStrictEqual(splitWords(`"a\\n\\t\\"\\\\" 'b\\n' c\\n`), ['a\n\t"\\', "b\\n", "c\\n"]);
});

Deno.test("splitWords() reports an unterminated quote", () => {
  throws(() => splitWords(`put "x`), { message: "Unterminated quote at column 5." });
});

Deno.test("splitWords() returns quoted words unchanged", async () => {
  await fc.assert(fc.property(fc.array(fc.string()), (wished) => {
    const line = wished.map((word) => `"${word.replace(/["\\]/g, "\\$&")}"`).join(" ");
    deepStrictEqual(splitWords(line), wished);
  }));
});

Deno.test("splitWords() keeps JSON as it was typed", () => {
  const json = String.raw`{"a": [1, "it's ] \" \n"],  "b": "x y"}`;
  deepStrictEqual(splitWords(`put logs ${json} --key "k 1"`), [
    "put",
    "logs",
    json,
    "--key",
    "k 1",
  ]);
  deepStrictEqual(splitWords(`[INFO] it [began "a b"`), ["[INFO]", "it", "[began", "a b"]);
});
