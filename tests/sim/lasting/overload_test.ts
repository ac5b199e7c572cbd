import assert from "node:assert/strict";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { runFairShares } from "./fair_shares.ts";
import { drawOverloadCase, runOverloadCase } from "./overload.ts";

// In seed 5, a saturated disk was called impaired. In 99447448, 22 slowed producers counted as
// light. In 21432601, the batches of 60 producers left no space for a light client. In 5106, the
// slowest node yielded as the overload began.
for (const seed of new Set([5, 5106, 21432601, 99447448, ...testSeeds(3)])) {
  Deno.test(`Overload costs neither the rate nor a leader, seed ${seed}`, async () => {
    const spec = drawOverloadCase(seed);
    const { bytesPerSecond, lightMs, problems } = await runOverloadCase(spec);
    const context = JSON.stringify({ spec, bytesPerSecond, lightMs });
    assert.deepEqual(problems, [], context);
    assert.ok(bytesPerSecond.at(-1)! > 0.8 * Math.max(...bytesPerSecond), context);
    // This is simulated time. The slowest links need a tenth of it for one batch.
    assert.ok(lightMs.median < 1000, context);
  });
}

for (const seed of testSeeds(2)) {
  Deno.test(`Each producer gets its max-min share, seed ${seed}`, async () => {
    const { senders } = await runFairShares(seed);
    assert.deepEqual(senders.filter(({ rate, share }) => rate <= 0.8 * share), []);
  });
}
