/**
 * Runs ordinary accidents on the working tree, and prints their cost. With `--compare`, it also
 * runs them on the last release, in alternating order. Needs root.
 *
 * `deno run -A tests/soak/accidents/main.ts [--compare] [--keep] [ACCIDENT…]`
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
import { type Comparison, type Cost, costSince, tableOf } from "./table.ts";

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
    options: { compare: { type: "boolean" }, keep: { type: "boolean" } },
  });
  const all = Object.keys(ACCIDENTS);
  assert.ok(positionals.every((name) => all.includes(name)), `The accidents are ${all.join("; ")}`);
  await installClients();
  const old = values.compare ? [new Findings()] : [];
  const findings = new Findings();
  const rows: Comparison[] = [];
  await supervise({ findings, interrupted: interruption() }, async (stack) => {
    const executable = await buildWorkingTree(findings.folder);
    const subjects: Subject[] = [];
    for (const each of old) {
      each.beginPhase("setup");
      subjects.push(await startSubject(await buildLastRelease(), { findings: each, stack }));
    }
    subjects.push(await startSubject(executable, { findings, stack }));
    for (const accident of positionals.length > 0 ? positionals : all) {
      // The second release may suffer from the aftermath of the first, so the order alternates.
      const order = rows.length % 2 === 0 ? subjects : subjects.toReversed();
      const costs = new Map<Subject, Cost>();
      for (const subject of order) costs.set(subject, await measure(accident, subject));
      rows.push({ accident, costs: subjects.map((subject) => costs.get(subject)!) });
    }
    for (const { load, site } of subjects) await load.finish(site);
  });
  const failures = [...old, findings].flatMap(failuresOf);
  print([tableOf(rows), ...failures].join("\n"));
  const isFailed = failures.length > 0;
  for (const each of [...old, findings]) await cleanUp(each, { isKept: isFailed || !!values.keep });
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
