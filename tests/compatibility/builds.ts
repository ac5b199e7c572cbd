/**
 * The source trees that upgrade tests run: earlier releases, the working tree, and the next build.
 *
 * @module
 */

import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { copySource, PROGRAM_PATHS } from "../helpers/source_copy.ts";
import { skippable } from "../helpers/world/skippable.ts";
import RELEASES from "./last_release.json" with { type: "json" };
import { NEXT_BUILD_EDITS } from "./next_build.ts";

/** The root of the working tree. */
export const WORKING_TREE: string = resolve(import.meta.dirname!, "../..");
/** The paths are stable, because Deno caches compiled modules by their path. */
const BUILDS = `${WORKING_TREE}/.cache/builds`;

/**
 * Names the source trees of the releases, separated by colons, for a copy of the repository without
 * its history.
 */
export const PATH_VARIABLE = "WALRUS_TEST_LAST_RELEASE";
/** In a CI container, another user owns the checkout. */
const GIT = ["git", "-c", `safe.directory=${WORKING_TREE}`];

/** An entry of `last_release.json`. */
interface Release {
  readonly version: string;
  readonly commit: string;
}

/**
 * Returns a skip reason if a release is unavailable, or else `null`. The gate fails a test that
 * skips with it.
 */
export function whyNoLastRelease(): string | null {
  const missing = Object.values(RELEASES).find((release) => !isAvailable(release));
  if (missing === undefined) return null;
  return `git lacks release ${missing.version}: add the path of its source to ${PATH_VARIABLE}, ` +
    "or run git fetch --unshallow";
}

/** Registers a test that needs {@link exportLastRelease} or {@link exportOldestRelease}. */
export function testWithLastRelease(name: string, fn: Deno.TestDefinition["fn"]): void {
  Deno.test({ ...skippable(name, whyNoLastRelease()), fn });
}

/** Returns the root of the last release. @throws {Error} if it is unavailable. */
export function exportLastRelease(): string {
  return givenRootOf(RELEASES.last) ?? exportCommit(RELEASES.last);
}

/**
 * Returns the root of the oldest release that this build can upgrade, the one that introduced
 * `METADATA_FORMAT_MIN`. For a feature release, that is the last release. For a patch release such
 * as 0.6.1, it is 0.5.0.
 *
 * @throws {Error} if it is unavailable.
 */
export function exportOldestRelease(): string {
  return givenRootOf(RELEASES.oldest) ?? exportCommit(RELEASES.oldest);
}

function isAvailable(release: Release): boolean {
  if (givenRootOf(release) !== undefined || existsSync(`${BUILDS}/${release.commit}`)) return true;
  try {
    run([...GIT, "cat-file", "-e", release.commit]);
    return true;
  } catch {
    return false;
  }
}

/** Returns the path in {@link PATH_VARIABLE} that has the release's source. */
function givenRootOf({ version }: Release): string | undefined {
  const roots = (Deno.env.get(PATH_VARIABLE) ?? "").split(":").filter((path) => path !== "");
  return roots.map((path) => resolve(path)).find((root) => {
    const config = `${root}/deno.json`;
    if (root === WORKING_TREE || !existsSync(config)) return false;
    return JSON.parse(Deno.readTextFileSync(config)).version === version;
  });
}

function exportCommit({ commit, version }: Release): string {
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
