/**
 * Runs nightly parts, and prints the outcome of each.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { execFileSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { firstTestSeed, testEffort } from "../helpers/world/test_effort.ts";
import { type Part, PART_MINUTES_MAX, PARTS } from "./nightly.ts";
import { judgePart, type Judgment } from "./outcome.ts";
import { onAllCpus } from "./phases.ts";
import { type TestResult, withStatus } from "./results.ts";
import { SearchRun } from "./search.ts";
import { ROOT, type Step } from "./step.ts";
import { TestRun } from "./test_run.ts";

/** The steps whose output several parts share, and the file that each step writes last. */
const BUILDS: Readonly<Record<string, string>> = {
  "deno task compile": "dist/walrus",
  "deno task release": "dist/release/SHA256SUMS",
};
/** Holds a file for each build, which says from which source its output was built. */
const STAMPS = `${ROOT}.cache/nightly-builds`;
/** A program that has a time budget of its own prints this line at its end. */
const COVERAGE_LINE = /(?<=^Covered ).+/gm;

/** Options of a {@link NightlyRun}. */
export interface NightlyOptions {
  readonly signal: AbortSignal;
  /** Whether to print the output of failed steps. */
  readonly showsOutput: boolean;
}

/** One invocation of `deno task nightly`. All its parts use the same seed. */
export class NightlyRun {
  /** The results of all tests so far. */
  readonly results: TestResult[] = [];
  readonly #options: NightlyOptions;
  readonly #seed = Deno.env.has("WALRUS_TEST_SEED")
    ? firstTestSeed()
    : Math.floor(Math.random() * 1e8);
  /** Multiplies the effort and the time budgets of each part. */
  readonly #effort = testEffort();
  readonly #commit = currentCommit();
  /** Identifies the source of a build. No other run can identify uncommitted changes. */
  readonly #source = /^[\da-f]+$/.test(this.#commit) ? this.#commit : crypto.randomUUID();

  constructor(options: NightlyOptions) {
    this.#options = options;
  }

  /** Runs a part, and prints its outcome. */
  async runPart(name: string): Promise<Judgment["outcome"]> {
    const part = PARTS[name]!;
    const startMs = performance.now();
    console.log(`== WALRUS_TEST_SEED=${this.#seed} deno task nightly ${name}`);
    const whyNot = await part.whyNot?.() ?? null;
    const { notes, outcome }: Judgment = whyNot === null
      ? await this.#runTests(part, `.cache/tests/nightly/${name}`)
      : { outcome: "not run", notes: [whyNot] };
    const seconds = Math.round((performance.now() - startMs) / 1000);
    console.log(`== ${name}: ${outcome}, ${seconds} s (${notes.join("; ")})`);
    if (seconds > 60 * PART_MINUTES_MAX) {
      console.log(`== ${name} took over ${PART_MINUTES_MAX} minutes. Split or shorten it.`);
    }
    return outcome;
  }

  async #runTests(part: Part, logs: string): Promise<Judgment> {
    const effort = this.#effort;
    const { signal } = this.#options;
    Deno.env.set("WALRUS_TEST_SEED", `${this.#seed}`);
    Deno.env.set("WALRUS_TEST_EFFORT", `${effort * (part.effort ?? 1)}`);
    part.prepare?.();
    const clock = { nowMs: () => performance.now() };
    const searches = (part.searches ?? []).map((search) =>
      new SearchRun(search, { clock, effort, firstSeed: this.#seed, signal })
    );
    const results = await new TestRun({ ...this.#options, logs }).run([
      ...part.phases(effort).map(({ steps, workers }) => (
        { steps: steps.filter((step) => !this.#isBuilt(step)), workers }
      )),
      ...searches.map((search) => ({ ...onAllCpus(), steps: search.steps() })),
    ]);
    for (const result of results) this.results.push(result);
    for (const { name } of withStatus(results, "passed")) this.#maybeStamp(name);

    const judgment = judgePart(results, part);
    const coverage = [...searches.map(({ coverage }) => coverage), ...coverageIn(ROOT + logs)];
    const notes = [...judgment.notes, ...coverage];
    if (effort !== 1) notes.push(`effort ${effort}`);
    const form = Deno.env.get("EXECUTABLE_FORM");
    if (form) notes.push(`${form} form`);
    // A shortened run can find a fault, but doesn't replace the whole part.
    const isShortened = effort < 1 && judgment.outcome === "passed";
    return { outcome: isShortened ? "not run" : judgment.outcome, notes };
  }

  /** Whether the step is a build whose output exists, from this source and in this form. */
  #isBuilt({ name }: Step): boolean {
    const path = `${STAMPS}/${name}`;
    if (!Object.hasOwn(BUILDS, name) || !existsSync(path)) return false;
    return Deno.readTextFileSync(path) === this.#stampOf(name);
  }

  #maybeStamp(name: string): void {
    if (!Object.hasOwn(BUILDS, name)) return;
    Deno.mkdirSync(STAMPS, { recursive: true });
    Deno.writeTextFileSync(`${STAMPS}/${name}`, this.#stampOf(name));
  }

  /** The output's modification time shows whether another build has replaced it. */
  #stampOf(name: string): string {
    const modifiedMs = statSync(ROOT + BUILDS[name], { throwIfNoEntry: false })?.mtimeMs;
    return `${this.#source} ${Deno.env.get("EXECUTABLE_FORM")} ${modifiedMs}`;
  }
}

/** Returns `unknown` without Git, or outside a repository. */
function currentCommit(): string {
  const git = (...args: string[]) =>
    execFileSync("git", args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" }).trim();
  try {
    const changes = git("status", "--porcelain");
    return git("rev-parse", "--short=8", "HEAD") + (changes === "" ? "" : "-dirty");
  } catch {
    return "unknown";
  }
}

function coverageIn(folder: string): string[] {
  const logs = [...Deno.readDirSync(folder)].filter(({ name }) => name.endsWith(".log"));
  return logs.flatMap(({ name }) =>
    Deno.readTextFileSync(`${folder}/${name}`).match(COVERAGE_LINE) ?? []
  ).sort();
}
