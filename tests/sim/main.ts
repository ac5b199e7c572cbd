/**
 * Simulates clusters from the command line:
 * `deno task sim --seeds 1..1000 --workers 2` · `--seed 7 --trace` · `--scenario isolatedWriter` ·
 * `--bug all`
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import { fileURLToPath } from "node:url";
import { describePlantedBug } from "./planted/bug_list.ts";
import { PLANTED_BUGS } from "./planted/bugs.ts";
import {
  describeFinding,
  type PlantedBugFinding,
  RepositoryCopy,
  summarizeFindings,
} from "./planted/bug_run.ts";
import { addTotals, runSeedsInParallel, type SeedFailure } from "./seeded/parallel_seeds.ts";
import { replayCommand } from "./seeded/seed_process.ts";
import { BUCKET_SCENARIOS } from "./bucket/mod.ts";
import { CRASH_SCENARIOS } from "./seeded/crash_steps.ts";
import { SCENARIOS } from "./seeded/scenarios.ts";
import { type ScenarioName, simulate } from "./seeded/simulation.ts";

const PROBLEMS_SHOWN_MAX = 12;
const WORKERS_MAX = 256;

const SEEDED_SCENARIOS = [...Object.keys({ ...SCENARIOS, ...BUCKET_SCENARIOS }), "zoneOutages"];
const SCENARIO_NAMES = [...SEEDED_SCENARIOS, ...Object.keys(CRASH_SCENARIOS)];

const USAGE = `deno task sim [options]: simulates a cluster for each seed

  --seeds FROM..TO   the seeds to run (default 1..20)
  --seed N           run only this seed
  --scenario NAME    use this scenario, instead of a random one for each seed
  --workers N        number of processes (default 1)
  --until-failure    stop at the first seed that fails (one worker only)
  --twice            run each seed twice, and compare the results
  --trace            print every event (one worker only)
  --lines N          number of lines to print before a failure (default 40)
  --outside          report steps that violate the specification, but continue (one worker only)
  --find COUNTERS    print the first seed that reaches each counter; separate several with commas
  --list-bugs        list the planted bugs, with their rules and the tests that detect them
  --bug NAMES|all    search for planted bugs; separate several names with commas
  --bug-seeds N      search up to this seed, with the specification and without it
  --json             print one line of JSON for each seed
  --help             print this help

A negative number needs an equals sign: --seed=-12.

Scenarios: ${SEEDED_SCENARIOS.join(", ")}
Scenarios that crash a node at step N for seed N (a kill instead of a power loss, or the other way
round, for seed -N): ${Object.keys(CRASH_SCENARIOS).join(", ")}
`;

const values = readOptions();
if (values.help) {
  console.log(USAGE);
  Deno.exit(0);
}
if (values["list-bugs"]) {
  for (const [name, bug] of Object.entries(PLANTED_BUGS)) {
    console.log(describePlantedBug(name, bug));
  }
  Deno.exit(0);
}
if (values.bug !== undefined) Deno.exit(await findPlantedBugs(values.bug));
if (
  values.scenario !== undefined &&
  !SCENARIO_NAMES.includes(values.scenario)
) {
  exitWith(`unknown scenario ${values.scenario}; known: ${SCENARIO_NAMES.join(", ")}`);
}
const scenario = (values.scenario ?? null) as ScenarioName | null;
const [from, to] = seedsOf(values.seed ?? values.seeds);
if (values.find !== undefined) Deno.exit(await findPins(values.find.split(",")));
const workers = numberOf("workers", values.workers, { min: 1, max: WORKERS_MAX });
const lines = numberOf("lines", values.lines, { min: 0, max: Infinity });
const startMs = performance.now();
const { seeds, failed, totals } = workers > 1 ? await runInProcesses() : await runHere();
if (!values.json) {
  const seconds = Math.round((performance.now() - startMs) / 100) / 10;
  console.log({ seeds, ...totals, seconds });
  if (failed.length > 0) console.log(`${failed.length} seeds failed: ${failed.join(" ")}`);
}
Deno.exit(failed.length > 0 ? 1 : 0);

function readOptions() {
  try {
    return parseArgs({
      options: {
        seed: { type: "string" },
        seeds: { type: "string", default: "1..20" },
        trace: { type: "boolean", default: false },
        lines: { type: "string", default: "40" },
        twice: { type: "boolean", default: false },
        scenario: { type: "string" },
        "until-failure": { type: "boolean", default: false },
        outside: { type: "boolean", default: false },
        "list-bugs": { type: "boolean", default: false },
        bug: { type: "string" },
        "bug-seeds": { type: "string" },
        workers: { type: "string", default: "1" },
        find: { type: "string" },
        json: { type: "boolean", default: false },
        help: { type: "boolean", default: false, short: "h" },
      },
    }).values;
  } catch (error) {
    return exitWith((error as Error).message);
  }
}

function exitWith(message: string): never {
  console.error(`sim: ${message}\nsim: see --help`);
  Deno.exit(2);
}

/** Parses `7` or `1..100`. */
function seedsOf(text: string): [number, number] {
  const [, first, last] = /^(-?\d+)(?:\.\.(-?\d+))?$/.exec(text) ?? [];
  const from = Number(first);
  const to = Number(last ?? first);
  if (Number.isSafeInteger(from) && Number.isSafeInteger(to) && from <= to) return [from, to];
  return exitWith(`"${text}" is no seed (like 7) and no range of seeds (like 1..100)`);
}

function numberOf(name: string, text: string, { min, max }: { min: number; max: number }): number {
  const value = /^\d+$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= max) return value;
  return exitWith(`--${name} must be a whole number from ${min} to ${max}, not "${text}"`);
}

interface Outcome {
  seeds: number;
  failed: number[];
  totals: Readonly<Record<string, number>>;
}

async function runInProcesses(): Promise<Outcome> {
  const report = await runSeedsInParallel(
    { from, to, scenario },
    { workers, twice: values.twice, onFailure: show },
  );
  const failed = report.failures.map(({ seed }) => seed).sort((a, b) => a - b);
  return { ...report, failed };
}

async function runHere(): Promise<Outcome> {
  const totals: Record<string, number> = {};
  const failed: number[] = [];
  const refusals = values.outside ? "noted" : "fails";
  let seeds = 0;
  let refused = 0;
  for (let seed = from; seed <= to; seed++) {
    const onLine = values.trace ? (line: string) => console.log(line) : undefined;
    const result = await simulate({ seed, scenario, refusals, ...(onLine && { onLine }) });
    seeds++;
    if (values.outside && result.refusal !== null && refused++ === 0) {
      console.log(`seed ${seed} refused:\n  ${result.refusal.split("\n")[0]}`);
    }
    if (values.twice) {
      const again = await simulate({ seed, scenario, refusals });
      if (again.digest !== result.digest) {
        result.problems.push(`not deterministic: ${result.digest}, then ${again.digest}`);
      }
    }
    addTotals(totals, result);
    if (values.json) console.log(JSON.stringify({ ...result, lines: [] }));
    if (result.problems.length === 0) continue;
    failed.push(seed);
    if (values.json) continue;
    if (!values.trace) {
      for (const line of lines > 0 ? result.lines.slice(-lines) : []) console.log(line);
    }
    show({ seed, scenario, problems: result.problems });
    if (values["until-failure"]) break;
  }
  return { seeds, failed, totals };
}

function show(failure: SeedFailure): void {
  console.log(`seed ${failure.seed} failed:`);
  for (const problem of failure.problems.slice(0, PROBLEMS_SHOWN_MAX)) console.log(`  ${problem}`);
  console.log(`  replay: ${replayCommand(failure)}`);
}

/** Prints a seed for each event, in the form of a test's `pins`. Returns the exit code. */
async function findPins(events: readonly string[]): Promise<number> {
  const missing = new Set(events);
  for (let seed = from; seed <= to && missing.size > 0; seed++) {
    const result = await simulate({ seed, scenario });
    if (result.problems.length > 0) {
      show({ seed, scenario, problems: result.problems });
      return 1;
    }
    const counts: Record<string, number> = {};
    addTotals(counts, result);
    for (const event of [...missing].filter((event) => counts[event])) {
      console.log(`${event}: ${seed},`);
      missing.delete(event);
    }
  }
  if (missing.size > 0) console.log(`No seed reaches ${[...missing].join(", ")}`);
  return missing.size > 0 ? 1 : 0;
}

async function findPlantedBugs(which: string): Promise<number> {
  const names = which === "all" ? Object.keys(PLANTED_BUGS) : which.split(",");
  const unknown = names.find((name) => !(name in PLANTED_BUGS));
  if (unknown !== undefined) exitWith(`unknown bug ${unknown}; --list-bugs shows all names`);
  await using copy = await RepositoryCopy.of(fileURLToPath(new URL("../..", import.meta.url)));
  const findings: PlantedBugFinding[] = [];
  for (const name of names) {
    const seedsMax = Number(values["bug-seeds"]);
    const options = { isThorough: values.outside, ...(seedsMax > 0 && { seedsMax }) };
    const finding = await copy.find(name, options);
    const { inside, outside } = finding;
    findings.push(finding);
    console.log(`${name}: ${describeFinding(finding)}`);
    console.log(`  by the specification: ${inside ? `seed ${inside.seed}, ${inside.why}` : "not"}`);
    console.log(`  from outside: ${outside ? `seed ${outside.seed}, ${outside.why}` : "not"}`);
  }
  console.log(summarizeFindings(findings));
  return findings.every(({ isFound }) => isFound) ? 0 : 1;
}
