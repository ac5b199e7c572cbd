/**
 * Runs a short day for each planted bug, and a control without a bug, which must pass. They run concurrently.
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
import { cleanUp, installClients, supervise } from "./run.ts";
import { runShortDay } from "./walrus_day.ts";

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
// All builds end first, because they would stall the nodes.
const days = await Promise.all((positionals.length > 0 ? positionals : NAMES).map(async (name) => {
  const findings = new Findings();
  print(`${name}: ${findings.folder}`);
  return {
    name,
    findings,
    executable: await buildWorkingTree(findings.folder, DAY_BUGS[name]?.edits),
  };
}));
await Promise.all(
  days.map(({ executable, findings }) =>
    supervise(
      findings,
      (stack) =>
        runShortDay({ clients: CLIENTS, durationMs: DURATION_MS, findings, stack }, executable),
    )
  ),
);
for (const { findings, name } of days) {
  const { failures, text } = reportOn(findings.folder);
  const bug = DAY_BUGS[name];
  const detections = bug ? detectionsOf(bug, failures) : [];
  const isExpected = bug ? detections.length > 0 : failures.length === 0;
  if (!isExpected) {
    print(`${text}\n${name}: ${bug ? "NOT DETECTED" : "FAILED"}`);
    Deno.exitCode = 1;
  } else if (bug) print(`${name}: detected ${detections.length}x: ${describe(detections[0]!)}`);
  else print(`${name}: passed`);
  await cleanUp(findings, { isKept: !isExpected || !!values.keep });
}
Deno.exit();
