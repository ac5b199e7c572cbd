/**
 * The damage sweep: single corruptions of a one-node cluster that uses every feature. A case must end unharmed, or work
 * again after the commands that Walrus printed. It fails on wrong data, an unannounced loss or a stuck client.
 *
 * | flag | default | meaning |
 * | ---- | ------- | ------- |
 * | `--cases` | `1..200` | a case number, or a range |
 * | `--kind` | all | a regular expression; skips the cases of other kinds |
 * | `--seed` | `WALRUS_TEST_SEED` | selects the faults |
 * | `--jobs` | 3 | the number of concurrent cases |
 * | `--folder` | temporary | keeps the templates, and the files and transcripts of failed cases |
 *
 * Real nodes never write the same bytes twice, so an exact replay needs the same `--folder`, within a day.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { errorMessage } from "../../world/mod.ts";
import { firstTestSeed } from "../helpers/world/test_effort.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { corrupt, findTargets, type Target } from "./corruptions.ts";
import { Site } from "./site.ts";
import { buildTemplate, type Contents, type Variant, VARIANTS } from "./template.ts";
import { OUTCOMES, runTrial } from "./trial.ts";

interface Template extends Variant {
  contents: Contents;
  targets: Target[];
}

interface Sweep {
  folder: string;
  seed: string;
  templates: Template[];
}

/** These kinds get twice as many cases, because the effect depends most on the position. */
const VARIED_KINDS = /^(topic|journal)/;

async function openTemplate(folder: string, variant: Variant): Promise<Template> {
  const path = `${folder}/${variant.name}`, contentsPath = `${path}/contents.json`;
  if (!existsSync(contentsPath)) {
    rmSync(path, { recursive: true, force: true });
    await Deno.writeTextFile(contentsPath, JSON.stringify(await buildTemplate(path, variant)));
  }
  const contents = JSON.parse(await Deno.readTextFile(contentsPath));
  return { ...variant, contents, targets: await findTargets(path) };
}

async function runCase(
  { folder, seed, templates }: Sweep,
  { kind, number }: { kind: string; number: number },
): Promise<string> {
  const random = new SeededRandom(`${seed}/${number}`), startMs = performance.now();
  const isOfKind = (target: Target) => target.kind === kind;
  const template = random.pick(templates.filter(({ targets }) => targets.some(isOfKind)));
  const site = new Site(`${folder}/case-${number}`, template);
  rmSync(site.folder, { recursive: true, force: true });
  await Deno.mkdir(site.folder);
  assert.ok((await site.shell(`cp -a ../${template.name}/. .`)).success);
  const target = random.pick(template.targets.filter(isOfKind));
  const fault = corrupt(site.folder, { random, target });
  const report = (result: string) => {
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(`case ${number} (${template.name}, ${fault}, ${seconds} s): ${result}`);
  };
  try {
    const outcome = await runTrial(site, template.contents);
    report(outcome);
    rmSync(site.folder, { recursive: true });
    return outcome;
  } catch (error) {
    await Deno.writeTextFile(`${site.folder}/transcript.txt`, site.transcript.join("\n"));
    const replay =
      `deno run -A tests/damage/main.ts --folder ${folder} --seed ${seed} --cases ${number}`;
    report(`FAILED\n${errorMessage(error)}\nReplay: ${replay}`.replaceAll("\n", "\n    "));
    return "failed";
  }
}

function printCounts(results: readonly { kind: string; outcome: string }[]): void {
  const byKind = [...Map.groupBy(results, ({ kind }) => kind)].sort(([a], [b]) =>
    a.localeCompare(b)
  );
  const countsOf = (rows: typeof results) =>
    Object.fromEntries(
      [...OUTCOMES, "failed"].map((name) => [
        name,
        rows.filter(({ outcome }) => outcome === name).length,
      ]),
    );
  console.table({
    ...Object.fromEntries(byKind.map(([kind, rows]) => [kind, countsOf(rows)])),
    total: countsOf(results),
  });
}

async function main(): Promise<number> {
  const { values: flags } = parseArgs({
    args: Deno.args,
    options: {
      cases: { type: "string", default: "1..200" },
      kind: { type: "string", default: "" },
      seed: { type: "string", default: `${firstTestSeed()}` },
      jobs: { type: "string", default: "3" },
      folder: { type: "string" },
    },
  });
  const [first = 1, last = first] = flags.cases.split("..").map(Number);
  const folder = resolve(flags.folder ?? await Deno.makeTempDir({ prefix: "walrus-damage-" }));
  const opening = VARIANTS.map((variant) => openTemplate(folder, variant));
  // A failure must not leave the other nodes running.
  await Promise.allSettled(opening);
  const templates = await Promise.all(opening);
  const kinds = [...new Set(templates.flatMap(({ targets }) => targets.map(({ kind }) => kind)))]
    .sort();
  kinds.push(...kinds.filter((kind) => VARIED_KINDS.test(kind)));
  const results: { kind: string; outcome: string }[] = [];
  let next = first;
  await Promise.all(Array.from({ length: Number(flags.jobs) }, async () => {
    while (next <= last) {
      const number = next++, kind = kinds[(number - 1) % kinds.length]!;
      if (!kind.match(flags.kind)) continue;
      results.push({
        kind,
        outcome: await runCase({ folder, seed: flags.seed, templates }, { kind, number }),
      });
    }
  }));
  printCounts(results);
  if (results.length === 0 || results.some(({ outcome }) => outcome === "failed")) return 1;
  if (flags.folder === undefined) rmSync(folder, { recursive: true });
  return 0;
}

if (import.meta.main) Deno.exit(await main());
