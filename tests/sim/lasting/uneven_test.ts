import assert from "node:assert/strict";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { runUnevenCase } from "./uneven.ts";

for (const seed of testSeeds(4)) {
  Deno.test(`No node of a healthy, uneven cluster is blamed, seed ${seed}`, async () => {
    assert.deepEqual((await runUnevenCase(seed)).blames, []);
  });
}
