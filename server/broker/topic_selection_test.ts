import assert from "node:assert/strict";
import fc from "fast-check";
import { selectNames } from "./topic_selection.ts";

Deno.test("selectNames() returns the same page as a full sort", async () => {
  const name = fc.string({ unit: fc.constantFrom("a", "b", "c"), minLength: 1, maxLength: 4 });
  await fc.assert(fc.property(
    fc.uniqueArray(name, { maxLength: 60 }),
    fc.record({
      search: fc.constantFrom("", "a", "bc"),
      after: name,
      limit: fc.integer({ min: 1, max: 9 }),
    }),
    (all, selection) => {
      const isVisible = (topic: string) => topic !== "abc";
      const fitting = all.filter((one) => one.includes(selection.search) && isVisible(one)).sort();
      const following = fitting.filter((one) => one > selection.after);
      assert.deepEqual(selectNames(all, { ...selection, isVisible }), {
        names: following.slice(0, selection.limit),
        total: fitting.length,
        hasMore: following.length > selection.limit,
      });
    },
  ));
});
