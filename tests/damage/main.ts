/**
 * The damage sweep: single corruptions of a one-node cluster that uses every feature. A case must
 * end unharmed, or work again after the commands that Walrus printed. It fails on wrong data, an
 * unannounced loss or a stuck client. With `--cluster`, each case damages one of three nodes
 * instead (`cluster_trial.ts`).
 *
 * | flag | default | meaning |
 * | ---- | ------- | ------- |
 * | `--cases` | `1..200` | a case number, or a range |
 * | `--minutes` | 0 | starts further cases after the range, until the sweep has run this long |
 * | `--kind` | all | a regular expression; skips the cases of other kinds |
 * | `--seed` | `WALRUS_TEST_SEED` | selects the faults |
 * | `--jobs` | 3 | the number of concurrent cases |
 * | `--folder` | temporary | keeps the templates, and the files and transcripts of failed cases |
 *
 * Real nodes never write the same bytes twice, so an exact replay needs the same `--folder`, within
 * a day.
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
import { runClusterTrial } from "./cluster_trial.ts";
import { corrupt, findTargets, type Target } from "./corruptions.ts";
import { Site } from "./site.ts";
import { buildTemplate, type Contents, olderFolderOf, type Variant, VARIANTS } from "./template.ts";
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

interface Result {
  kind: string;
  outcome: string;
}

/** Runs the case with this number. Returns `null` if it is skipped. */
type CaseRunner = (number: number) => Promise<Result | null>;

/** These kinds get twice as many cases, because the effect depends most on the position. */
const VARIED_KINDS = /^(topic|journal)/;

async function openTemplate(folder: string, variant: Variant): Promise<Template> {
  const path = `${folder}/${variant.name}`;
  const contentsPath = `${path}/contents.json`;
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
  const random = new SeededRandom(`${seed}/${number}`);
  const startMs = performance.now();
  const isOfKind = (target: Target) => target.kind === kind;
  const template = random.pick(templates.filter(({ targets }) => targets.some(isOfKind)));
  const site = new Site(`${folder}/case-${number}`, template);
  rmSync(site.folder, { recursive: true, force: true });
  await Deno.mkdir(site.folder);
  assert.ok((await site.shell(`cp -a ../${template.name}/. .`)).success);
  const target = random.pick(template.targets.filter(isOfKind));
  const olderFolder = olderFolderOf(`${folder}/${template.name}`);
  const fault = corrupt(site.folder, { olderFolder, random, target });
  const report = (result: string) => {
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(`case ${number} (${template.name}, ${fault}, ${seconds} s): ${result}`);
  };
  try {
    const outcome = await runTrial(site, { ...template, prefersDirectory: random.chance(0.5) });
    report([outcome, ...site.transcript.join("\n").match(/^KEPT .*ACLs?$/m) ?? []].join(", "));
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

async function singleNodeRunner(
  folder: string,
  flags: { kind: string; seed: string },
): Promise<CaseRunner> {
  const opening = VARIANTS.map((variant) => openTemplate(folder, variant));
  // A failure must not leave the other nodes running.
  await Promise.allSettled(opening);
  const templates = await Promise.all(opening);
  const kinds = [...new Set(templates.flatMap(({ targets }) => targets.map(({ kind }) => kind)))]
    .sort();
  kinds.push(...kinds.filter((kind) => VARIED_KINDS.test(kind)));
  return async (number) => {
    const kind = kinds[(number - 1) % kinds.length]!;
    if (!kind.match(flags.kind)) return null;
    const outcome = await runCase({ folder, seed: flags.seed, templates }, { kind, number });
    return { kind, outcome };
  };
}

function clusterRunner(seed: string): CaseRunner {
  return async (number) => {
    const notes: string[] = [];
    const random = new SeededRandom(`${seed}/${number}`);
    const outcome = await runClusterTrial(random, notes).catch((error) => {
      notes.push(errorMessage(error), `replay with --cluster --seed ${seed} --cases ${number}`);
      return "failed";
    });
    console.log(`case ${number} (${notes.join(", ")}): ${outcome}`);
    return { kind: "three nodes", outcome };
  };
}

function printCounts(results: readonly Result[]): void {
  const byKind = [...Map.groupBy(results, ({ kind }) => kind)].sort(([a], [b]) =>
    a.localeCompare(b)
  );
  const countsOf = (rows: typeof results) =>
    Object.fromEntries(
      [...OUTCOMES, "refused", "kept", "failed"].map((name) => [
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
      cluster: { type: "boolean" },
      minutes: { type: "string", default: "0" },
      kind: { type: "string", default: "" },
      seed: { type: "string", default: `${firstTestSeed()}` },
      jobs: { type: "string", default: "3" },
      folder: { type: "string" },
    },
  });
  const [first = 1, last = first] = flags.cases.split("..").map(Number);
  if (!(first <= last)) throw new Error(`--cases ${flags.cases}: expected a number, or FROM..TO`);
  const folder = resolve(flags.folder ?? await Deno.makeTempDir({ prefix: "walrus-damage-" }));
  const run = flags.cluster ? clusterRunner(flags.seed) : await singleNodeRunner(folder, flags);
  const results: Result[] = [];
  let next = first;
  const endMs = performance.now() + 60_000 * Number(flags.minutes);
  await Promise.all(Array.from({ length: Number(flags.jobs) }, async () => {
    while (next <= last || performance.now() < endMs) {
      const result = await run(next++);
      if (result !== null) results.push(result);
    }
  }));
  printCounts(results);
  console.log(`Covered ${results.length} cases on ${flags.cluster ? "three nodes" : "one node"}`);
  if (results.length === 0 || results.some(({ outcome }) => outcome === "failed")) return 1;
  if (flags.folder === undefined) rmSync(folder, { recursive: true });
  return 0;
}

if (import.meta.main) Deno.exit(await main());
