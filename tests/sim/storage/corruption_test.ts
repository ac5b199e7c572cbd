import assert from "node:assert/strict";
import { withinTime } from "../../helpers/world/mod.ts";
import { type Damage, runDamages, type SmallStoreEnd } from "./mod.ts";

// All damages take ten minutes: `deno run -A tests/sim/storage/corruption_main.ts --all-bits`.
// With `--all` they take most of an hour.

const RUNS: [SmallStoreEnd, Damage["kind"]][] = [
  ["killed", "flip"],
  ["closed", "flip"],
  ["killedInExtents", "flip"],
  ["killed", "cut"],
  ["closed", "cut"],
  ["killedInExtents", "cut"],
];

for (const [end, kind] of RUNS) {
  const what = kind === "flip" ? "flipped bits" : "truncated files";
  Deno.test(`LogStore loses nothing unreported through ${what} in a small store (${end})`, async () => {
    const budget = { what: `damages (${kind}, ${end})`, atLeast: 600, seconds: 3 };
    const select = (damages: Iterable<Damage>) => withinTime(damages, budget);
    const { whole, cut, unreadable, refused } = await runDamages({ end, kind, select });
    if (kind === "cut") return assert(whole > 20 && refused > 20, `${whole}, ${refused}`);
    // Each result must occur, otherwise the store has no example of something. The rarest has 74 bytes of 15,500.
    // After a clean stop no end is missing, so there all damage is unreadable.
    const isCut = cut > 0 || end === "closed";
    assert(whole > 20 && isCut && unreadable > 20, `${whole}, ${cut}, ${unreadable}`);
  });
}
