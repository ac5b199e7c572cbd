/**
 * `deno task spec`: runs TLC on every configuration in `spec/models/` and compares the result with
 * the expected one.
 *
 * A configuration is for `WalrusProperties.tla`, unless its first line names another module:
 * `\* Module: Transactions`. Each other module has its own directory, such as
 * `models/transactions/`.
 *
 * The header of a configuration states the expected result: `\* Expect: pass`, or
 * `\* Expect: violation of X` for a model with a disabled rule. Finding no violation there is also
 * a failure, because the model cannot detect the bug. Models with too many states also have a line
 * `\* Simulate: N traces of D steps` before it. For these, TLC checks N random behaviors with a
 * fixed seed.
 *
 * Requires Java 11 or newer and the TLA+ tools jar, which is not part of this repository:
 * `TLA2TOOLS_JAR=/path/to/tla2tools.jar deno task spec [--large] [--workers=N] [--jobs=N]
 * [--minutes=N] [NAME…]`. If either is missing, the task fails.
 *
 * NAME selects a file, such as `crash` or `transactions/offsets`, a module's directory, or
 * `replication` for the models of `WalrusProperties.tla`. `--large` includes the `large/`
 * directories, whose models otherwise run only by name. `--jobs` runs several models concurrently.
 * `--minutes` stops a model after that time and prints its progress.
 *
 * @module
 */

/** The directory of the `.cfg` files, relative to this file. */
const MODELS = "models";
const MODULE_DEFAULT = "WalrusProperties";
const HEAP_MEGABYTES = 600;
/** Default number of TLC threads. With one thread, TLC finds the shortest counterexamples. */
const WORKERS = 1;
const SIMULATION_SEED = 7;
/**
 * Disables Java's optimizing compiler, which costs more than it saves in a run of one or two
 * minutes.
 */
const QUICK_START = "-XX:TieredStopAtLevel=1";
/** Polling interval for TLC's CPU time, in milliseconds. Linux reports it in ticks of 10 ms. */
const CPU_POLL_MS = 200;
const TICKS_PER_SECOND = 100;

/** One configuration. */
interface Model {
  name: string;
  /** The TLA+ module that the configuration checks. */
  module: string;
  /** The description from the header comments. */
  about: string;
  /** A description of the model's size. */
  bounds: string;
  /** Path relative to this directory. */
  path: string;
  /** The property that must be violated, or `null` if there must be no violation. */
  violation: string | null;
  /** Number and length of the random behaviors to check, or `null` to check all states. */
  simulation: { traces: number; steps: number } | null;
}

/** TLC's result. */
interface Outcome {
  /** The violated property, or `null`. */
  violated: string | null;
  /** Any other reason why TLC stopped, such as a parse error or running out of memory. */
  error: string | null;
  generated: string;
  distinct: string;
  depth: string;
  durationS: number;
  /** CPU time of all threads, or `null` if the system does not report it. */
  cpuS: number | null;
}

if (import.meta.main) Deno.exit(await main(Deno.args));

async function main(args: string[]): Promise<number> {
  const jar = Deno.env.get("TLA2TOOLS_JAR");
  const missing = await missingPrerequisite(jar);
  if (missing !== null) {
    print(`spec: no model was checked: ${missing}`);
    return 1;
  }
  const names = args.filter((arg) => !arg.startsWith("--"));
  const models = chosenModels({ names, isLarge: args.includes("--large") });
  const workers = optionOf(args, "workers") ?? WORKERS;
  const minutesMax = optionOf(args, "minutes") ?? Infinity;
  const startMs = performance.now();
  print(`${workers} worker${workers === 1 ? "" : "s"}; load ${loadText()}\n`);
  print(
    `| model | description | bounds | result | distinct states | states | depth | CPU | time |`,
  );
  print(`| --- | --- | --- | --- | --: | --: | --: | --: | --: |`);
  let failures = 0;
  const waiting = [...models];
  const runSome = async (): Promise<void> => {
    for (let model = waiting.shift(); model !== undefined; model = waiting.shift()) {
      const outcome = await check(model, { jar: jar!, workers, minutesMax });
      const isGood = outcome.error === null && outcome.violated === model.violation;
      if (!isGood) failures++;
      print(row(model, outcome, isGood));
    }
  };
  await Promise.all(Array.from({ length: optionOf(args, "jobs") ?? 1 }, runSome));
  const minutes = ((performance.now() - startMs) / 60_000).toFixed(0);
  const passedCount = models.length - failures;
  print(
    `\n${passedCount} of ${models.length} as expected, in ${minutes} min; load ${loadText()}`,
  );
  return failures === 0 && models.length > 0 ? 0 : 1;
}

/** The value of an option `--name=number`. */
function optionOf(args: string[], name: string): number | null {
  const given = args.find((arg) => arg.startsWith(`--${name}=`));
  return given === undefined ? null : Number(given.slice(name.length + 3));
}

/** Returns why TLC can't run with this jar, or `null`. */
export async function missingPrerequisite(jar: string | undefined): Promise<string | null> {
  if (!jar) return "TLA2TOOLS_JAR is not set to the path of the TLA+ tools jar";
  try {
    await Deno.stat(jar);
  } catch {
    return `TLA2TOOLS_JAR is set to ${jar}, which does not exist`;
  }
  try {
    const { success } = await new Deno.Command("java", { args: ["-version"], stderr: "null" })
      .output();
    return success ? null : "java failed to run";
  } catch {
    return "java was not found on the PATH";
  }
}

function chosenModels({ isLarge, names }: { names: string[]; isLarge: boolean }): Model[] {
  return configurationsIn(MODELS).flatMap((path) => {
    const name = path.slice(MODELS.length + 1).replace(/\b(broken|large)\/|\.cfg$/g, "");
    const folder = name.includes("/") ? name.split("/")[0]! : "replication";
    const isInFolder = names.length === 0 || names.includes(folder);
    const isChosen = names.includes(name) || isInFolder && (isLarge || !path.includes("/large/"));
    return isChosen ? [{ name, ...headOf(path) }] : [];
  });
}

/**
 * Returns the paths of the configurations in a directory, followed by those in its subdirectories.
 */
function configurationsIn(folder: string): string[] {
  const entries = [...Deno.readDirSync(new URL(`${folder}/`, import.meta.url))];
  const paths = (some: Deno.DirEntry[]) => some.map(({ name }) => `${folder}/${name}`).sort();
  return [
    ...paths(entries.filter(({ name }) => name.endsWith(".cfg"))),
    ...paths(entries.filter(({ isDirectory }) => isDirectory)).flatMap(configurationsIn),
  ];
}

/**
 * Reads the comments at the top of a configuration: its module, its description and the expected
 * result.
 */
function headOf(path: string): Omit<Model, "name"> {
  const whole = Deno.readTextFileSync(new URL(path, import.meta.url));
  const [line = "", module = MODULE_DEFAULT] = /^\\\* Module: (\w+)\n/m.exec(whole) ?? [];
  const text = whole.replace(line, "");
  const head =
    /^((?:\\\* .*\n)*?)(?:\\\* Simulate: (\d+) traces of (\d+) steps\n)?\\\* Expect: (?:pass|violation of (\w+))$/m;
  const match = head.exec(text);
  if (!match) throw new Error(`${path} has no expected result: add a line "\\* Expect: …"`);
  const about = match[1]!.replaceAll("\\* ", "").trim().replaceAll("\n", " ");
  const simulation = match[2] ? { traces: Number(match[2]), steps: Number(match[3]) } : null;
  const bounds = module === MODULE_DEFAULT ? boundsOf(text) : limitsOf(text);
  return { path, module, about, violation: match[4] ?? null, simulation, bounds };
}

/**
 * Formats the nonzero constants whose names start with `Max`: "MaxTransactions 2, MaxFailovers 1".
 */
function limitsOf(text: string): string {
  return [...text.matchAll(/\b(Max\w+) = ([1-9]\d*)/g)]
    .map(([, name, value]) => `${name} ${value}`).join(", ");
}

/** Formats the bounds of the default module: "3 nodes, 2 segments of 2, 3 messages, 1 crash". */
function boundsOf(text: string): string {
  const numberOf = (name: string) =>
    Number(new RegExp(`^  ${name} = (\\d+)$`, "m").exec(text)?.[1]);
  const nodes = /^ {2}Nodes = \{(.*)\}$/m.exec(text)?.[1]?.split(",").length ?? 0;
  const some = (count: number, one: string, many: string) =>
    count > 0 ? [`${count} ${count === 1 ? one : many}`] : [];
  return [
    ...some(nodes, "node", "nodes"),
    `${numberOf("MaxSegments")} segments of ${numberOf("SegmentLimit")}`,
    ...some(numberOf("MaxMessages"), "message", "messages"),
    ...(numberOf("MaxCursor") > 0 ? [`cursor to ${numberOf("MaxCursor")}`] : []),
    ...some(numberOf("MaxCrashes"), "crash", "crashes"),
    ...some(numberOf("MaxWipes"), "lost disk", "lost disks"),
    ...(numberOf("MaxRecoverers") > 1 ? [`${numberOf("MaxRecoverers")} concurrent failovers`] : []),
  ].join(", ");
}

async function check(
  model: Model,
  given: { jar: string; workers: number; minutesMax: number },
): Promise<Outcome> {
  const scratch = await Deno.makeTempDir({ prefix: "walrus-spec-" });
  const startMs = performance.now();
  try {
    const tlc = new Deno.Command("java", {
      args: [
        "-XX:+UseParallelGC",
        QUICK_START,
        `-Xmx${HEAP_MEGABYTES}m`,
        `-Djava.io.tmpdir=${scratch}`,
        "-cp",
        given.jar,
        "tlc2.TLC",
        "-workers",
        `${given.workers}`,
        "-lncheck",
        "final",
        "-noGenerateSpecTE",
        ...simulationArgs(model),
        "-metadir",
        scratch,
        "-config",
        model.path,
        `${model.module}.tla`,
      ],
      cwd: new URL(".", import.meta.url),
      stdout: "piped",
      stderr: "null",
    }).spawn();
    const limit = Number.isFinite(given.minutesMax)
      ? setTimeout(() => tlc.kill(), given.minutesMax * 60_000)
      : undefined;
    let cpuS: number | null = null;
    const poll = setInterval(() => cpuS = cpuSecondsOf(tlc.pid) ?? cpuS, CPU_POLL_MS);
    const { stdout } = await tlc.output();
    clearTimeout(limit);
    clearInterval(poll);
    const output = new TextDecoder().decode(stdout);
    const outcome = model.simulation === null ? parseOutput(output) : parseSimulationOutput(output);
    return { ...outcome, durationS: (performance.now() - startMs) / 1000, cpuS };
  } finally {
    await Deno.remove(scratch, { recursive: true });
  }
}

/** User and system time of a running process, on Linux. */
function cpuSecondsOf(pid: number): number | null {
  try {
    const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
    // Start after the name, which may contain any character. The next field is 3 (state). The times
    // are 14 and 15.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  } catch {
    return null;
  }
}

function simulationArgs({ simulation }: Model): string[] {
  if (simulation === null) return [];
  const { traces, steps } = simulation;
  return ["-simulate", `num=${traces}`, "-depth", `${steps}`, "-seed", `${SIMULATION_SEED}`];
}

/** Parses TLC's output. */
function parseOutput(output: string): Omit<Outcome, "durationS" | "cpuS"> {
  const violation =
    /^Error: (?:Invariant|Action property|Temporal property) (\w+) (?:is|was) violated/m.exec(
      output,
    );
  const isComplete = output.includes("Model checking completed. No error has been found.");
  const counts = [...output.matchAll(/([\d,]+) states generated.*?, ([\d,]+) distinct states/g)].at(
    -1,
  );
  const otherError = violation === null && !isComplete
    ? /^Error: (.*)$/m.exec(output)?.[1] ?? "incomplete, no error found so far"
    : null;
  return {
    violated: violation?.[1] ?? null,
    error: otherError,
    generated: counts?.[1] ?? "?",
    distinct: counts?.[2] ?? "?",
    depth: /depth of the complete state graph search is (\d+)/.exec(output)?.[1] ??
      [...output.matchAll(/^Progress\((\d+)\)/gm)].at(-1)?.[1] ?? "?",
  };
}

/**
 * Parses the output of TLC's simulation mode, which reports neither distinct states nor the depth.
 */
function parseSimulationOutput(output: string): Omit<Outcome, "durationS" | "cpuS"> {
  const outcome = parseOutput(output);
  const generated = /^The number of states generated: ([\d,]+)/m.exec(output)?.[1];
  const traces = [...output.matchAll(/, ([\d,]+) traces generated/g)].at(-1)?.[1];
  const isComplete = outcome.violated === null && generated !== undefined &&
    !/^Error: /m.test(output);
  return {
    ...outcome,
    error: isComplete ? null : outcome.error,
    generated: generated ?? "?",
    distinct: `${traces ?? "?"} traces`,
    depth: "",
  };
}

function row(model: Model, outcome: Outcome, isGood: boolean): string {
  const found = outcome.error ??
    (outcome.violated === null ? "no error" : `violates \`${outcome.violated}\``);
  const result = isGood ? found : `**not as expected: ${found}**`;
  const cells = [
    `\`${model.name}\``,
    model.about,
    model.bounds,
    result,
    grouped(outcome.distinct),
    grouped(outcome.generated),
    outcome.depth,
    outcome.cpuS === null ? "?" : `${outcome.cpuS.toFixed(0)} s`,
    `${outcome.durationS.toFixed(0)} s`,
  ];
  return `| ${cells.join(" | ")} |`;
}

/** Adds thousands separators: 1,234,567. */
function grouped(digits: string): string {
  return digits.replaceAll(",", "").replace(/\B(?=(\d{3})+$)/g, ",");
}

function loadText(): string {
  return Deno.loadavg().map((load) => load.toFixed(1)).join(" ");
}

function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}
