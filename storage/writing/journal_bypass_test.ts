import assert from "node:assert/strict";
import { JournalBypass } from "./journal_bypass.ts";

const COMMITS = 20_000;

/**
 * Runs commits that take 1 ms with the journal. Returns their mean duration, and the fraction that
 * bypassed it.
 */
function run(bypass: JournalBypass, bypassMs: (commit: number) => number) {
  let totalMs = 0;
  let bypassed = 0;
  for (let commit = 0; commit < COMMITS; commit++) {
    const durationMs = bypass.isActive ? bypassMs(commit) : 1;
    bypassed += Number(bypass.isActive);
    totalMs += durationMs;
    bypass.record(durationMs);
  }
  return { meanMs: totalMs / COMMITS, fraction: bypassed / COMMITS };
}

Deno.test("JournalBypass stays active if it is faster, despite single stalls", () => {
  assert.ok(
    run(new JournalBypass(32), (commit) => commit % 100 === 99 ? 500 : 0.8).fraction > 0.99,
  );
});

Deno.test("JournalBypass costs little on a disk with few IOPS", () => {
  for (const bypassMs of [1.3, 2, 12]) {
    const { meanMs } = run(new JournalBypass(32), () => bypassMs);
    assert.ok(meanMs < 1.04, `${meanMs} ms per commit, if a bypass takes ${bypassMs} ms`);
  }
});

Deno.test("JournalBypass follows a disk whose speed changes", () => {
  const bypass = new JournalBypass(32);
  const fractions = [0.8, 3, 0.8].map((bypassMs) => run(bypass, () => bypassMs).fraction);
  assert.deepEqual(fractions.map(Math.round), [1, 0, 1]);
});
