import assert from "node:assert/strict";
import fc from "fast-check";
import { Link, LinkedList } from "./linked_list.ts";

Deno.test("LinkedList keeps the order of a Set while links move between lists", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(4), fc.nat(2)), { size: "medium" }), (moves) => {
      const links = [0, 1, 2, 3, 4].map((value) => new Link(value));
      const lists = [new LinkedList(), new LinkedList()];
      const sets = [new Set(), new Set()];
      for (const [value, target] of moves) {
        for (const set of sets) set.delete(value);
        sets[target]?.add(value);
        if (target < lists.length) lists[target]!.append(links[value]!);
        else links[value]!.remove();
        assert.deepEqual(lists.map((list) => list.toArray()), sets.map((set) => [...set]));
      }
    }),
  );
});
