import { runWithGaps } from "./gaps.ts";

for (let seed = 1; seed <= 5; seed++) {
  Deno.test(`All clients skip offsets without a message, seed ${seed}`, () => runWithGaps(seed));
}
