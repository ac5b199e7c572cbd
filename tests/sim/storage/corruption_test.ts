import assert from "node:assert/strict";
import { testEffort } from "../../helpers/world/mod.ts";
import { type Corruption, runCorruptionTrials, type SmallStoreEnd } from "./mod.ts";

// The full set of trials takes ten minutes:
// `deno run -A tests/sim/storage/corruption_main.ts --all-bits`. With `--all` it takes most of an
// hour.

const RUNS: [SmallStoreEnd, Corruption["kind"]][] = [
  ["killed", "flip"],
  ["closed", "flip"],
  ["killedInExtents", "flip"],
  ["killed", "cut"],
  ["closed", "cut"],
  ["killedInExtents", "cut"],
];

for (const [end, kind] of RUNS) {
  const what = kind === "flip" ? "flipped bits" : "truncated files";
  Deno.test(`LogStore has no silent data loss from ${what} in a small store (${end})`, async () => {
    const select = (damages: Iterable<Corruption>) =>
      Iterator.from(damages).take(600 * Math.max(1, testEffort()));
    const { whole, cut, unreadable, refused } = await runCorruptionTrials({ end, kind, select });
    if (kind === "cut") return assert(whole > 20 && refused > 20, `${whole}, ${refused}`);
    // Each outcome must occur, or the store lacks an example of some structure. The rarest covers
    // 74 of 15,500 bytes. The commit record covers every append, so no corruption may pass for a
    // torn write.
    assert(whole > 20 && cut === 0 && unreadable > 20, `${whole}, ${cut}, ${unreadable}`);
  });
}
