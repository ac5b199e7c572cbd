import assert from "node:assert/strict";
import { NO_ITEMS, ShortLivedMap, withItem } from "./short_lived.ts";

Deno.test("withItem() preserves the order, and does not modify the shared empty list", () => {
  assert.deepEqual(withItem(withItem(withItem<number>(NO_ITEMS, 1), 2), 3), [1, 2, 3]);
  assert.deepEqual(withItem(NO_ITEMS, 4), [4]);
});

Deno.test("ShortLivedMap behaves like a Map, even with deletions during iteration", () => {
  const map = new ShortLivedMap<number, string>();
  const plain = new Map<number, string>();
  for (let round = 1; round < 50; round++) {
    for (const each of [map, plain]) {
      for (let key = 0; key < round; key++) each.set(round * key, `${round}`);
      for (const [key] of each) if (key % 7 !== round % 7) each.delete(key);
      if (round === 30) each.clear();
    }
    assert.deepEqual([...map], [...plain]);
    assert.deepEqual([map.size, map.get(0)], [plain.size, plain.get(0)]);
  }
});
