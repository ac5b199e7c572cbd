import assert from "node:assert/strict";
import { print } from "../../../world/real/mod.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { runFairShares } from "./fair_shares.ts";
import { drawOverloadCase, runOverloadCase } from "./overload.ts";

/**
 * The lowest rate as a fraction of the peak or of the fair share, and the light client's highest
 * median latency in simulated time. A pinned seed is a regression test, and must meet the design's
 * goals. Any other seed prints its values, and fails only on starvation.
 */
const PINNED = { fraction: 0.8, lightMs: 1000 };
const DRAWN = { fraction: 0.25, lightMs: 5000 };
// In seed 5, a saturated disk was called impaired. In 99447448, 22 slowed producers counted as
// light. In 21432601, the batches of 60 producers left no space for a light client. In 5106, the
// slowest node yielded as the overload began.
const OVERLOAD_PINS = [1, 5, 5106, 21432601, 99447448];
const SHARE_PINS = [1];
/** A slower disk may be reported as stalled: see the limits in `docs/internals/replication.md`. */
const SLOW_DISK_BYTES_PER_SECOND = 5e6;

for (const seed of new Set([...OVERLOAD_PINS, ...testSeeds(3)])) {
  Deno.test(`Overload costs neither the rate nor a leader, seed ${seed}`, async () => {
    const bounds = OVERLOAD_PINS.includes(seed) ? PINNED : DRAWN;
    const spec = drawOverloadCase(seed);
    const { bytesPerSecond, lightMs, problems } = await runOverloadCase(spec);
    const fraction = bytesPerSecond.at(-1)! / Math.max(...bytesPerSecond);
    print(
      `${fraction.toFixed(2)} of the peak rate, light appends in ${lightMs.median.toFixed()} ms`,
    );
    const context = JSON.stringify({ spec, bytesPerSecond, lightMs, problems });
    const isSlowDisk = Math.min(...spec.diskBytesPerSecond) < SLOW_DISK_BYTES_PER_SECOND;
    const isKnownLimit = (line: string) =>
      bounds === DRAWN && isSlowDisk && line.includes("warn disk is stalled");
    assert.deepEqual(problems.filter((line) => !isKnownLimit(line)), [], context);
    assert.ok(fraction > bounds.fraction, context);
    assert.ok(lightMs.median < bounds.lightMs, context);
  });
}

for (const seed of new Set([...SHARE_PINS, ...testSeeds(2)])) {
  Deno.test(`Each producer gets its max-min share, seed ${seed}`, async () => {
    const { fraction } = SHARE_PINS.includes(seed) ? PINNED : DRAWN;
    const { senders } = await runFairShares(seed);
    const lowest = Math.min(...senders.map(({ rate, share }) => rate / share));
    print(`each producer has at least ${lowest.toFixed(2)} of its share`);
    assert.deepEqual(senders.filter(({ rate, share }) => rate <= fraction * share), []);
  });
}
