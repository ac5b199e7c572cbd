/**
 * Plants a bug in a copy of the repository, and runs simulations there until one of them detects
 * it.
 *
 * @module
 */

import { exportLastRelease, PATH_VARIABLE } from "../../compatibility/builds.ts";
import { copySource, type Edit, PROGRAM_PATHS } from "../../helpers/source_copy.ts";
import { breakageIn } from "./breakage.ts";
import { PLANTED_BUGS, type PlantedBug, SEEDS_MAX } from "./bugs.ts";
import { V8_FLAGS } from "../seeded/seed_process.ts";

/** The files and directories that a simulation needs. */
const COPIED = [...PROGRAM_PATHS, "tools", "tests"];

const ASSERT = { file: "world/assert.ts", from: "if (!condition) throw brokenInvariant(message);" };

/**
 * An expression for the body of `assert`. The simulated world also calls it, and counts as a
 * checker.
 */
const IS_CHECKER = 'new Error().stack!.split("\\n")[2]!.includes("/tests/")';

/**
 * The edits that make `assert` print its failures, which a test may catch or wrap, and that disable
 * it.
 */
export const ASSERT_EDITS: Readonly<Record<"printed" | "disabled", Edit>> = {
  printed: {
    ...ASSERT,
    to: `if (!condition && !${IS_CHECKER}) console.log("assert failed:", message);\n${ASSERT.from}`,
  },
  disabled: { ...ASSERT, to: `if (condition || !${IS_CHECKER}) return;\n${ASSERT.from}` },
};

/**
 * The result of the search for one planted bug. Unless it `needsAssertion`, the detections are
 * those of checkers.
 */
export interface PlantedBugFinding extends SearchResult {
  /**
   * The message of the product's assertion that stopped the bug before any checker saw it, or
   * `null`.
   */
  assertion: string | null;
}

interface SearchResult {
  name: string;
  /**
   * The first step that violates the specification. If the search was not `outside`, the first
   * failure of any kind.
   */
  inside: Detection | null;
  /** The first failure that was found without the specification. */
  outside: Detection | null;
  /**
   * Whether the bug was detected in every required way, within the seed limit from planted/bugs.ts.
   */
  isFound: boolean;
  /** The simulation's output. */
  report: string;
}

/** A seed, and the first line of its failure. */
export interface Detection {
  seed: number;
  why: string;
}

/** Options of the search for a planted bug. */
export interface SearchOptions {
  /**
   * Searches from seed 1 to this seed, with and without the specification. Overrides
   * planted/bugs.ts.
   */
  seedsMax?: number;
  /** Also searches without the specification, even if that is slow. */
  isThorough?: boolean;
}

interface SearchScope {
  /** Whether to search without the specification. */
  isOutside: boolean;
  /** Omits the seeds before this one. */
  fromSeed?: number | undefined;
}

/**
 * A copy of the repository, in which bugs are planted one at a time. Deno caches compiled modules
 * by their path, so each search after the first compiles only the edited files.
 */
export class RepositoryCopy implements AsyncDisposable {
  readonly #root: string;
  readonly #copy: string;

  private constructor(root: string, copy: string) {
    this.#root = root;
    this.#copy = copy;
  }

  /** Copies the source files below `root` into a temporary directory. */
  static async of(root: string): Promise<RepositoryCopy> {
    const copy = await Deno.makeTempDir({ prefix: "walrus-bug-" });
    copySource(root, { to: copy, paths: COPIED });
    return new RepositoryCopy(root, copy);
  }

  /**
   * Plants one bug, searches for it, and removes it. Calls must not overlap.
   *
   * If an assertion fails, the search is repeated with `assert` disabled, so that the checkers are
   * tested too.
   *
   * @throws {Error} if the bug can't be planted because the product's code has changed, or if it
   * breaks the program.
   */
  async find(name: string, options: SearchOptions = {}): Promise<PlantedBugFinding> {
    const bug = PLANTED_BUGS[name];
    if (!bug) throw new Error(`There is no bug ${name}: ${Object.keys(PLANTED_BUGS).join(", ")}`);
    const edited = { to: this.#copy, paths: [...bug.edits, ASSERT].map(({ file }) => file) };
    const searchWith = async (edit: Edit, scope: SearchScope) => {
      copySource(this.#root, { ...edited, edits: [...bug.edits, edit] });
      const result = await search(name, this.#copy, { ...options, ...scope });
      requireWorkingProgram(result);
      return result;
    };
    try {
      const first = await searchWith(ASSERT_EDITS.printed, { isOutside: false });
      const assertion = firstAssertionIn(first);
      const isOutside = first.inside !== null &&
        (needsOutside(bug, options) || options.seedsMax !== undefined);
      if (bug.needsAssertion || (assertion === null && !isOutside)) return { ...first, assertion };
      // The earlier seeds have passed with all checks, so they would also pass with fewer.
      const fromSeed = (first.inside ?? first.outside)?.seed;
      return { ...await searchWith(ASSERT_EDITS.disabled, { isOutside, fromSeed }), assertion };
    } finally {
      copySource(this.#root, edited);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.#copy, { recursive: true });
  }
}

/** Says what detected a bug first. */
export function describeFinding({ assertion, isFound }: PlantedBugFinding): string {
  if (assertion === null) return isFound ? "found by a checker" : "NOT FOUND";
  return `stopped by an assertion (${assertion})${isFound ? "" : ", but NOT FOUND by a checker"}`;
}

/** Counts the bugs by what detected them first. */
export function summarizeFindings(findings: readonly PlantedBugFinding[]): string {
  const others = findings.filter(({ assertion }) => assertion === null);
  const checked = others.filter(({ isFound }) => isFound).length;
  const expectedCount = findings.length - others.length;
  return `${findings.length} planted bugs: ${expectedCount} stopped by an assertion, ` +
    `${checked} found by a checker, ${others.length - checked} not found`;
}

function requireWorkingProgram({ name, report }: SearchResult): void {
  const breakage = breakageIn(report);
  if (breakage !== null) {
    throw new Error(`The bug ${name} breaks the program. Repair its edits: ${breakage}\n${report}`);
  }
}

function firstAssertionIn({ inside, report }: SearchResult): string | null {
  // A store simulation continues with the next seed. A cluster simulation continues with the same
  // one.
  const [firstFailure] = report.split(/^Seed \d+ fails: /m);
  const message = /^assert failed: (.*)$/m.exec(firstFailure!)?.[1];
  return message !== undefined && (inside?.why.includes(message) ?? true) ? message : null;
}

function needsOutside({ outside }: PlantedBug, { isThorough }: SearchOptions): boolean {
  return outside === "always" || (outside === "byHand" && !!isThorough);
}

async function search(
  name: string,
  copy: string,
  { fromSeed, isOutside, ...options }: SearchOptions & SearchScope,
): Promise<SearchResult> {
  const bug = PLANTED_BUGS[name]!;
  const seedsMax = options.seedsMax ?? bug.seedsMax ?? SEEDS_MAX;
  if (bug.test !== undefined) return await findByTest(name, copy, bug.test);
  const firstSeed = bug.firstSeed ?? (bug.scenario === "raft" ? 0 : 1);
  const lastSeed = firstSeed + seedsMax - 1;
  const from = fromSeed ?? firstSeed;
  if (bug.scenario !== null && Object.hasOwn(PARTS, bug.scenario)) {
    const program = PARTS[bug.scenario as keyof typeof PARTS](from, lastSeed - from + 1);
    return await findInPart(name, copy, program);
  }
  if (bug.scenario === "failovers") {
    const program = ["tests/sim/replication/failovers.ts", bug.situation!, `${seedsMax}`];
    return await findInPart(name, copy, program);
  }
  const args = ["run", "-A", V8_FLAGS, "tests/sim/main.ts", "--until-failure"];
  args.push("--seeds", `${from}..${lastSeed}`);
  if (isOutside) args.push("--outside");
  if (bug.scenario) args.push("--scenario", bug.scenario);
  const command = new Deno.Command(Deno.execPath(), { args, cwd: copy });
  const { success, stdout, stderr } = await command.output();
  const decoder = new TextDecoder();
  const report = decoder.decode(stdout) + decoder.decode(stderr);
  const failed = detectionIn(report, "failed");
  if (!success && !failed) throw new Error(`The bug ${name} can't be run:\n${report}`);
  const inside = isOutside ? detectionIn(report, "refused") : failed;
  const outside = isOutside ? failed : null;
  const isFound = (isOutside && needsOutside(bug, options) ? outside : inside ?? outside) !== null;
  return { name, inside, outside, isFound, report };
}

/** The command lines of the component simulations, for `count` seeds that start at `from`. */
const PARTS = {
  store: (from: number, count: number) => storeProgram(from, count).concat("--failing-disk"),
  reserve: (from: number, count: number) =>
    storeProgram(from, count).concat("--full-disk", "--refused-changes", "--reserve"),
  raft: (
    from: number,
    count: number,
  ) => ["tests/sim/raft/main.ts", `--from=${from}`, `--seeds=${count}`],
  gaps: (from: number, count: number) => ["tests/sim/compaction/gaps.ts", `${from}`, `${count}`],
};

function storeProgram(from: number, count: number): string[] {
  return ["tests/sim/storage/main.ts", `${from}`, `${count}`, "--until-failure"];
}

async function findInPart(
  name: string,
  copy: string,
  program: readonly string[],
): Promise<SearchResult> {
  const args = ["run", "-A", ...program];
  const command = new Deno.Command(Deno.execPath(), { args, cwd: copy });
  const { success, stdout, stderr } = await command.output();
  const report = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  const found = /^Seed (\d+) fails: (.*)$/m.exec(report);
  if (!success && found === null) throw new Error(`The bug ${name} can't be run:\n${report}`);
  const outside = found && { seed: Number(found[1]), why: found[2]! };
  return { name, inside: null, outside, isFound: found !== null, report };
}

async function findByTest(
  name: string,
  copy: string,
  { file, filter }: { file: string; filter: string },
): Promise<SearchResult> {
  const args = ["test", "-A", "--no-check", file, "--filter", filter];
  const env: Record<string, string> = { NO_COLOR: "1" };
  // The copy has no git history.
  if (PLANTED_BUGS[name]!.scenario === "lastRelease") {
    env[PATH_VARIABLE] = exportLastRelease();
  }
  const command = new Deno.Command(Deno.execPath(), { args, cwd: copy, env });
  const { stdout, stderr } = await command.output();
  const report = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  // The assertion error is wrapped in a SuppressedError if the cleanup also fails.
  const why = /^(?:error|Caused by): ((?:Assertion|Suppressed)Error.*)$/m.exec(report)?.[1];
  const outside = why === undefined ? null : { seed: 0, why };
  return { name, inside: null, outside, isFound: outside !== null, report };
}

function detectionIn(report: string, what: "refused" | "failed"): Detection | null {
  const found = new RegExp(`^seed (\\d+) ${what}:\\n {2}(.*)$`, "m").exec(report);
  return found && { seed: Number(found[1]), why: found[2]! };
}
