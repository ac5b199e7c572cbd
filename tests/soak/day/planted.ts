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
import { pause } from "../../cluster/mod.ts";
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
/** The days of one phase overlap, but simultaneous starts would stall the nodes on a small host. */
const STAGGER_MS = 15_000;
const NAMES = [...Object.keys(DAY_BUGS), "control"];

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { keep: { type: "boolean" } },
});
assert.ok(positionals.every((name) => NAMES.includes(name)), `The names are ${NAMES.join(", ")}`);
await installClients();
const builds = await Deno.makeTempDir({ prefix: "walrus-day-builds-" });
try {
  const days = await Promise.all(
    (positionals.length > 0 ? positionals : NAMES).map(async (name) => (
      { name, executable: await buildWorkingTree(`${builds}/${name}`, DAY_BUGS[name]?.edits) }
    )),
  );
  const interrupted = interruption();
  for (const phase of SHORT_PHASES) {
    const own = days.filter(({ name }) => (DAY_BUGS[name]?.phase ?? phase) === phase);
    await Promise.all(own.map(async ({ executable, name }, i) => {
      await pause(i * STAGGER_MS);
      await runDay(name, { executable, interrupted, phase });
    }));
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
