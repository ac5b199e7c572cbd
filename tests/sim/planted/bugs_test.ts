// Searches for all planted bugs, or for those that are named after `--`.
import { fileURLToPath } from "node:url";
import { print } from "../../../world/real/mod.ts";
import assert from "node:assert/strict";
import {
  describeFinding,
  type PlantedBugFinding,
  RepositoryCopy,
  summarizeFindings,
} from "./bug_run.ts";
import { PLANTED_BUGS, SEEDS_MAX } from "./bugs.ts";

let copy: RepositoryCopy | undefined;
const findings: PlantedBugFinding[] = [];

for (const name of Deno.args.length > 0 ? Deno.args : Object.keys(PLANTED_BUGS)) {
  Deno.test(`The simulation detects a planted bug: ${name}`, async () => {
    copy ??= await RepositoryCopy.of(fileURLToPath(new URL("../../..", import.meta.url)));
    const finding = await copy.find(name);
    const { isFound, report } = finding;
    findings.push(finding);
    print(describeFinding(finding));
    const { outside, rule, seedsMax = SEEDS_MAX } = PLANTED_BUGS[name]!;
    const wanted = outside === "always" ? ", also from outside" : "";
    assert.ok(isFound, `not within ${seedsMax} seeds${wanted}, without "${rule}"\n${report}`);
  });
}

Deno.test.afterAll(() => print(summarizeFindings(findings)));
Deno.test.afterAll(() => copy?.[Symbol.asyncDispose]());
