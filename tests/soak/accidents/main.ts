/**
 * Runs ordinary accidents on the last release and on the working tree, in turns, and compares their
 * cost. Needs root.
 *
 * `deno run -A tests/soak/accidents/main.ts [--keep] [ACCIDENT…]`
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { print } from "../../../world/real/mod.ts";
import { buildLastRelease, buildWorkingTree } from "../day/executables.ts";
import { Findings } from "../day/findings.ts";
import { describe } from "../day/report.ts";
import { cleanUp, installClients, interruption, supervise } from "../day/run.ts";
import { eventsOf, type Kind, readTimeline } from "../day/timeline.ts";
import { ACCIDENTS, untilRecovered } from "./accidents.ts";
import { busiestHost, startSubject, type Subject } from "./subject.ts";
import { type Comparison, type Cost, costSince, regressionsOf, tableOf } from "./table.ts";

/**
 * Any other finding fails the run. librdkafka is not idempotent by default, and consumers commit
 * periodically.
 */
const EXPECTED: readonly Kind[] = [
  "client log",
  "node warning",
  "node error",
  "duplicate",
  "reorder",
  "redelivery",
];

async function main(): Promise<number> {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: { keep: { type: "boolean" } },
  });
  const all = Object.keys(ACCIDENTS);
  assert.ok(positionals.every((name) => all.includes(name)), `The accidents are ${all.join("; ")}`);
  await installClients();
  const old = new Findings();
  const findings = new Findings();
  const rows: Comparison[] = [];
  old.beginPhase("setup");
  await supervise({ findings, interrupted: interruption() }, async (stack) => {
    const executable = await buildWorkingTree(findings.folder);
    const last = await startSubject(await buildLastRelease(), { findings: old, stack });
    const current = await startSubject(executable, { findings, stack });
    for (const accident of positionals.length > 0 ? positionals : all) {
      const before = await measure(accident, last);
      rows.push({ accident, before, now: await measure(accident, current) });
    }
    for (const { load, site } of [last, current]) await load.finish(site);
  });
  const failures = [old, findings].flatMap(failuresOf);
  print([tableOf(rows), ...failures].join("\n"));
  const isFailed = failures.length > 0 || rows.flatMap(regressionsOf).length > 0;
  for (const each of [old, findings]) await cleanUp(each, { isKept: isFailed || !!values.keep });
  return isFailed ? 1 : 0;
}

async function measure(accident: string, subject: Subject): Promise<Cost> {
  const { findings, load, site } = subject;
  const steps: string[] = [];
  const victim = await busiestHost(subject);
  const startMs = Date.now();
  findings.beginPhase(accident);
  await ACCIDENTS[accident]!({ ...subject, victim, steps });
  await untilRecovered(load);
  await site.check();
  return { ...costSince(readTimeline(findings.folder), startMs), steps };
}

function failuresOf({ folder }: Findings): string[] {
  return eventsOf(readTimeline(folder), "finding")
    .filter(({ kind }) => !EXPECTED.includes(kind))
    .map((finding) => `${folder}: ${describe(finding)}`);
}

if (import.meta.main) Deno.exit(await main());
