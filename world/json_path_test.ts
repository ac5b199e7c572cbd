import assert from "node:assert/strict";
import { parseJsonPath } from "./json_path.ts";

Deno.test("parseJsonPath() takes the spellings of jq and JSONPath, and refuses their other syntax", () => {
  for (
    const text of ["a.0.b c", ".a[0].b c", "$.a[0]['b c']", '.["a"].[0]."b c"', "$['a'][*][0].b c"]
  ) {
    assert.deepEqual(parseJsonPath(text), ["a", "0", "b c"], text);
  }
  assert.deepEqual(parseJsonPath("$ref.items[].id"), ["$ref", "items", "id"]);
  for (
    const text of ["", ".", "a.", "..a", "a.*", "a[-1]", "a[0", "a[?(@.b)]", ".a | length", ".a?"]
  ) {
    assert.equal(parseJsonPath(text), null, text);
  }
});
