/**
 * Runs a short day for each planted bug, and the same day without a bug, which must pass.
 *
 * `deno run -A tests/soak/day/planted.ts [--keep] [BUG|control…]`
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { print } from "../../../world/real/mod.ts";
import { DAY_BUGS, detectionsOf } from "./bugs.ts";
import { buildWorkingTree } from "./executables.ts";
import { Findings } from "./findings.ts";
import { describe, reportOn } from "./report.ts";
import { cleanUp, installClients, interruption, supervise } from "./run.ts";
import { runShortDay, SHORT_PHASES, type ShortPhase } from "./walrus_day.ts";

/** Platformatic refreshes its metadata every five seconds, so it notices each new leader. */
const CLIENTS = ["platformatic", "franz-go"] as const;
/** Determines the age of the segments. */
const DURATION_MS = 180_000;
const NAMES = [...Object.keys(DAY_BUGS), "control"];

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { keep: { type: "boolean" } },
});
assert.ok(positionals.every((name) => NAMES.includes(name)), `The names are ${NAMES.join(", ")}`);
await installClients();
const builds = await Deno.makeTempDir({ prefix: "walrus-day-builds-" });
try {
  const interrupted = interruption();
  // One day at a time: three clusters on two cores starve each other, and the control then fails.
  for (const name of positionals.length > 0 ? positionals : NAMES) {
    const bug = DAY_BUGS[name];
    const executable = await buildWorkingTree(`${builds}/${name}`, bug?.edits);
    for (const phase of bug ? [bug.phase] : SHORT_PHASES) {
      await runDay(name, { executable, interrupted, phase });
    }
  }
} finally {
  await Deno.remove(builds, { recursive: true });
}
Deno.exit();

async function runDay(
  name: string,
  { interrupted, ...form }: { interrupted: Promise<never>; executable: string; phase: ShortPhase },
): Promise<void> {
  const findings = new Findings();
  await supervise(
    { findings, interrupted },
    (stack) => runShortDay({ clients: CLIENTS, durationMs: DURATION_MS, findings, stack }, form),
  );
  const { failures, text } = reportOn(findings.folder);
  const bug = DAY_BUGS[name];
  const detections = bug ? detectionsOf(bug, failures) : [];
  const isExpected = bug ? detections.length > 0 : failures.length === 0;
  if (!isExpected) {
    print(`${text}\n${name}: ${bug ? "NOT DETECTED" : "FAILED"}`);
    Deno.exitCode = 1;
  } else if (bug) print(`${name}: detected ${detections.length}x: ${describe(detections[0]!)}`);
  else print(`${name}: passed (${form.phase})`);
  await cleanUp(findings, { isKept: !isExpected || !!values.keep });
}
