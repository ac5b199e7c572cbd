/**
 * The source trees that upgrade tests run: the last release, the working tree, and the next build.
 *
 * @module
 */

import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { copySource, PROGRAM_PATHS } from "../helpers/source_copy.ts";
import { skippable } from "../helpers/world/skippable.ts";
import RELEASE from "./last_release.json" with { type: "json" };
import { NEXT_BUILD_EDITS } from "./next_build.ts";

/** The root of the working tree. */
export const WORKING_TREE: string = resolve(import.meta.dirname!, "../..");
/** The paths are stable, because Deno caches compiled modules by their path. */
const BUILDS = `${WORKING_TREE}/.cache/builds`;

/** Names the source tree of the last release, for a copy of the repository without its history. */
export const PATH_VARIABLE = "WALRUS_TEST_LAST_RELEASE";
/** In a CI container, another user owns the checkout. */
const GIT = ["git", "-c", `safe.directory=${WORKING_TREE}`];

/**
 * Returns a skip reason if the release is unavailable, or else `null`. The gate fails a test that
 * skips with it.
 */
export function whyNoLastRelease(): string | null {
  if (isAvailable()) return null;
  return `git lacks release ${RELEASE.version}: set ${PATH_VARIABLE} to the path of its source, ` +
    "or run git fetch --unshallow";
}

/** Registers a test that needs {@link exportLastRelease}. */
export function testWithLastRelease(name: string, fn: Deno.TestDefinition["fn"]): void {
  Deno.test({ ...skippable(name, whyNoLastRelease()), fn });
}

/** Returns the root of the last release. @throws {Error} if it is unavailable. */
export function exportLastRelease(): string {
  return givenRoot() ?? exportCommit();
}

function isAvailable(): boolean {
  if (givenRoot() !== undefined || existsSync(`${BUILDS}/${RELEASE.commit}`)) return true;
  try {
    run([...GIT, "cat-file", "-e", RELEASE.commit]);
    return true;
  } catch {
    return false;
  }
}

/** Returns the path in {@link PATH_VARIABLE}, if it has the release's source. */
function givenRoot(): string | undefined {
  const root = resolve(Deno.env.get(PATH_VARIABLE) || WORKING_TREE);
  const config = `${root}/deno.json`;
  if (root === WORKING_TREE || !existsSync(config)) return undefined;
  return JSON.parse(Deno.readTextFileSync(config)).version === RELEASE.version ? root : undefined;
}

function exportCommit(): string {
  const { commit, version } = RELEASE;
  const root = `${BUILDS}/${commit}`;
  if (existsSync(root)) return root;
  const partial = `${root}.${Deno.pid}`;
  Deno.mkdirSync(partial, { recursive: true });
  try {
    const archive = run([...GIT, "archive", commit]);
    run(["tar", "-xf", "-", "-C", partial], archive);
    Deno.renameSync(partial, root);
  } catch (cause) {
    rmSync(partial, { recursive: true });
    // Another process may have finished first.
    if (existsSync(root)) return root;
    throw new Error(whyNoLastRelease() ?? `Can't export release ${version} with git and tar`, {
      cause,
    });
  }
  return root;
}

/** Copies the last release, so that it creates clusters with this metadata version. */
export function writeLastReleaseAt(format: number): string {
  const to = `${BUILDS}/last_at_${format}`;
  const edit = {
    file: "server/node/node.ts",
    from: "formatMax: METADATA_FORMAT",
    to: `formatMax: ${format}`,
  };
  const root = exportLastRelease();
  const paths = PROGRAM_PATHS.filter((path) => existsSync(`${root}/${path}`));
  copySource(root, { to, paths, edits: [edit] });
  return to;
}

/** Copies the working tree with the edits of `next_build.ts`, and returns the root of the copy. */
export function writeNextBuild(): string {
  const to = `${BUILDS}/next`;
  copySource(WORKING_TREE, { to, paths: PROGRAM_PATHS, edits: NEXT_BUILD_EDITS });
  return to;
}

function run([program, ...args]: string[], input: Uint8Array = new Uint8Array()): Uint8Array {
  const ran = spawnSync(program!, args, { cwd: WORKING_TREE, input, maxBuffer: Infinity });
  if (ran.status !== 0) throw ran.error ?? new Error(`${ran.stderr}`.trim());
  return ran.stdout;
}
