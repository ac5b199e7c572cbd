/**
 * `deno run -A tests/conformance/replication/trace/main.ts`: validates one run of the code against `spec/Walrus.tla`
 * with TLC.
 *
 * It simulates a cluster, translates the first events to actions of the specification, generates a TLA+ module that
 * allows only those steps, and runs TLC on it. Without `TLA2TOOLS_JAR`, it only generates the module.
 *
 * | option | meaning |
 * | ------ | ------- |
 * | `--seed N`, `--scenario S` | selects the simulation |
 * | `--steps N` | maximum number of steps to translate |
 * | `--with CopyTail,Crash` | uses the first seed from N on whose trace contains all these actions |
 * | `--traces DIR` | uses the traces of real processes (`WALRUS_TRACE`) instead of a simulation |
 * | `--mutate commit\|lease\|read\|copy\|fence` | injects a rule violation, which TLC must reject |
 * | `--out DIR` | writes the module to this directory and keeps it |
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";
import { type FaultScenarioName, SCENARIOS } from "../../../sim/seeded/scenarios.ts";
import { simulate } from "../../../sim/seeded/simulation.ts";
import { mergeTraces, parseTrace } from "../merge.ts";
import type { SpecTrace } from "./spec_step.ts";
import { mutateTrace } from "./mutations.ts";
import { configurationOf, FOLLOWED, moduleOf, TRACE_MODULE } from "./trace_module.ts";
import { translate } from "./translator.ts";

const HEAP_MEGABYTES = 1500;
/** Maximum number of seeds that `--with` tries. */
const SEEDS_MAX = 2000;

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    scenario: { type: "string" },
    /** Comma-separated actions that the trace must contain. */
    with: { type: "string", default: "" },
    /** A directory with traces of real processes. */
    traces: { type: "string" },
    topic: { type: "string", default: "t" },
    steps: { type: "string", default: "400" },
    mutate: { type: "string" },
    out: { type: "string" },
  },
});

Deno.exit(await main());

async function main(): Promise<number> {
  const trace = values.traces === undefined
    ? await traceOfSeeds(Number(values.seed))
    : await traceOfProcesses(values.traces);
  if (values.mutate !== undefined) trace.steps = mutateTrace(trace.steps, values.mutate);
  describe(trace);
  const folder = values.out ?? await Deno.makeTempDir({ prefix: "walrus-spec-" });
  try {
    await write(folder, trace);
    return await check(folder, trace);
  } finally {
    if (values.out === undefined) await Deno.remove(folder, { recursive: true });
  }
}

/** Reads a file of the specification. */
async function textOf(name: string): Promise<string> {
  return await Deno.readTextFile(new URL(`../../../../spec/${name}`, import.meta.url));
}

async function translated(events: readonly TraceEvent[]): Promise<SpecTrace> {
  const restartsKnowLess = /^ +\/\\ \\E k \\in 1\.\./m.test(await textOf("Walrus.tla"));
  const { steps, topic } = values;
  return translate(events, { partition: topic, stepsMax: Number(steps), restartsKnowLess });
}

async function traceOfProcesses(folder: string): Promise<SpecTrace> {
  const traces: TraceEvent[][] = [];
  for await (const { name } of Deno.readDir(folder)) {
    if (name.endsWith(".jsonl")) {
      traces.push(parseTrace(await Deno.readTextFile(`${folder}/${name}`)));
    }
  }
  const { order, problem } = mergeTraces(traces);
  if (problem !== null) throw new Error(`the checker rejected the traces: ${problem}`);
  return await translated(order);
}

async function traceOfSeeds(from: number): Promise<SpecTrace> {
  const wanted = values.with.split(",").filter((action) => action !== "");
  for (let seed = from; seed < from + SEEDS_MAX; seed++) {
    const trace = await translated(await eventsOfSeed(seed));
    const found = new Set<string>(trace.steps.map(({ action }) => action));
    if (!wanted.every((action) => found.has(action))) continue;
    console.log(`seed ${seed}${values.scenario ? ` of ${values.scenario}` : ""}`);
    return trace;
  }
  throw new Error(`no seed from ${from} to ${from + SEEDS_MAX - 1} has ${wanted.join(", ")}`);
}

async function eventsOfSeed(seed: number): Promise<TraceEvent[]> {
  if (values.scenario !== undefined && !(values.scenario in SCENARIOS)) {
    throw new Error(
      `Unknown scenario ${values.scenario}; known: ${Object.keys(SCENARIOS).join(", ")}.`,
    );
  }
  const events: TraceEvent[] = [];
  const { problems } = await simulate({
    seed,
    scenario: (values.scenario ?? null) as FaultScenarioName | null,
    onSpecEvent: (event) => events.push(structuredClone(event)),
  });
  if (problems.length > 0) throw new Error(`the seed fails: ${problems[0]}`);
  return events;
}

function describe({ steps, segments, nodes, end }: SpecTrace): void {
  const counts = new Map<string, number>();
  for (const { action } of steps) counts.set(action, (counts.get(action) ?? 0) + 1);
  console.log(`${steps.length} steps, ${segments - 1} segments, nodes ${nodes}`);
  console.log([...counts].map(([action, count]) => `${action} ${count}`).join(", "));
  if (end) console.log(`translation stopped: ${end}`);
}

async function write(folder: string, trace: SpecTrace): Promise<void> {
  await Deno.mkdir(folder, { recursive: true });
  for (const name of ["Walrus.tla", "WalrusProperties.tla"]) {
    await Deno.writeTextFile(`${folder}/${name}`, await textOf(name));
  }
  const spec = await textOf("Walrus.tla");
  await Deno.writeTextFile(`${folder}/${TRACE_MODULE}.tla`, moduleOf(trace, spec));
  await Deno.writeTextFile(`${folder}/${TRACE_MODULE}.cfg`, configurationOf(trace, spec));
}

/** Runs TLC, which must accept the entire trace, or reject it with `--mutate`. Returns the exit code. */
async function check(folder: string, { steps }: SpecTrace): Promise<number> {
  const jar = Deno.env.get("TLA2TOOLS_JAR");
  if (!jar) {
    console.log("TLC skipped: TLA2TOOLS_JAR is not set to the path of the TLA+ tools jar");
    return 0;
  }
  const args = ["-XX:+UseParallelGC", `-Xmx${HEAP_MEGABYTES}m`, "-cp", jar, "tlc2.TLC"];
  args.push("-workers", "1", "-noGenerateSpecTE", "-metadir", `${folder}/states`);
  args.push("-config", `${TRACE_MODULE}.cfg`, `${TRACE_MODULE}.tla`);
  const command = new Deno.Command("java", { args, cwd: folder, stderr: "null" });
  const said = new TextDecoder().decode((await command.output()).stdout);
  await Deno.remove(`${folder}/states`, { recursive: true }).catch(() => {});
  const violated = /^Error: (?:Invariant|Action property) (\w+) is violated/m.exec(said)?.[1];
  if (violated === FOLLOWED) {
    console.log(`TLC accepted the trace, and all safety properties hold in every step`);
    return values.mutate ? 1 : 0;
  }
  const depth = /depth of the complete state graph search is (\d+)/.exec(said)?.[1];
  if (violated === undefined && depth !== undefined) {
    const step = steps[Number(depth) - 1]!;
    console.log(`TLC rejected step ${depth}: ${JSON.stringify(step)}`);
    return values.mutate ? 0 : 1;
  }
  console.log(violated ? `TLC: ${violated} is violated` : said.slice(-4000));
  return 1;
}
