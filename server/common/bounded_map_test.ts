import assert from "node:assert/strict";
import { BoundedMap } from "./bounded_map.ts";

Deno.test("BoundedMap evicts the oldest entry, and only renew() changes the order", () => {
  const map = new BoundedMap<string, number>(2);
  map.set("a", 1).set("b", 2).set("a", 3).set("c", 4);
  assert.deepEqual([...map.keys()], ["b", "c"]);
  map.renew("b", 5);
  assert.deepEqual([...map.set("d", 6)], [["b", 5], ["d", 6]]);
});
