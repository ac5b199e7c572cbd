import assert from "node:assert/strict";
import { testSeeds } from "../../helpers/world/mod.ts";
import { simulate } from "./mod.ts";

function replay(seed: number): string {
  return `deno run -A tests/sim/raft/main.ts --record --seed ${seed}`;
}

Deno.test("simulate() finds no violated invariant, and groups recover from all faults", () => {
  const total = { steps: 0, acknowledged: 0, reads: 0, crashes: 0, changes: 0, chunks: 0 };
  let seeds = 0;
  for (const seed of testSeeds(200)) {
    try {
      const result = simulate({ seed });
      total.steps += result.steps;
      total.acknowledged += result.acknowledged;
      total.reads += result.reads;
      total.crashes += result.crashes;
      total.changes += result.membershipChanges;
      total.chunks += result.snapshotChunks;
    } catch (error) {
      throw new Error(`seed ${seed} fails; replay it: ${replay(seed)}`, { cause: error });
    }
    seeds++;
  }
  // Without these checks, a simulation in which nothing happens would pass. Membership changes are
  // the rarest: 170 to 340 in 200 seeds.
  for (const [what, count] of Object.entries(total)) {
    const countMin = what === "changes" ? seeds / 4 : seeds;
    assert.ok(count >= countMin, `${count} ${what} in ${seeds} seeds`);
  }
});

Deno.test("simulate() produces an identical transcript for the same seed", () => {
  for (const seed of testSeeds(5)) {
    const transcripts = [0, 1].map(() => {
      const lines: string[] = [];
      simulate({ seed, onLine: (line) => lines.push(line) });
      return lines.join("\n");
    });
    assert.ok(transcripts[0]!.length > 1000);
    assert.equal(transcripts[0], transcripts[1], replay(seed));
  }
});
