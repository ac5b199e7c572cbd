import assert from "node:assert/strict";
import { forEachConcurrently } from "../../common/mod.ts";
import { Deletions } from "./deletions.ts";
import { SCAN_LIMIT } from "./scan_store.ts";

function make(mustBeAllowed = () => Promise.resolve()) {
  const batches: (readonly string[])[] = [];
  const store = {
    deleteMany: (names: readonly string[]) => {
      batches.push(names);
      return Promise.resolve();
    },
  };
  return { batches, deletions: new Deletions(store, mustBeAllowed) };
}

Deno.test("Deletions sends each name once, in full batches", async () => {
  const { batches, deletions } = make();
  const names = Array.from({ length: 2500 }, (_, n) => `${n}`);
  await forEachConcurrently(names, (name) => deletions.add(name), SCAN_LIMIT);
  await deletions.flush();
  await deletions.flush();
  assert.deepEqual(batches.map(({ length }) => length), [1000, 1000, 500]);
  assert.deepEqual(batches.flat(), names);
});

Deno.test("Deletions drops a batch that is no longer allowed", async () => {
  let isAllowed = true;
  const { batches, deletions } = make(() =>
    isAllowed ? Promise.resolve() : Promise.reject(new Error("conflict"))
  );
  await deletions.add("old");
  isAllowed = false;
  await assert.rejects(deletions.flush(), /conflict/);
  isAllowed = true;
  await deletions.add("new");
  await deletions.flush();
  assert.deepEqual(batches, [["new"]]);
});
