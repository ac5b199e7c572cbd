/**
 * The source trees that upgrade tests run: the last release, the working tree, and the next build.
 *
 * @module
 */

import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { copySource, PROGRAM_PATHS } from "../helpers/source_copy.ts";
import LAST_RELEASE from "./last_release.json" with { type: "json" };
import { NEXT_BUILD_EDITS } from "./next_build.ts";

/** The root of the working tree. */
export const WORKING_TREE: string = resolve(import.meta.dirname!, "../..");
/** The paths are stable, because Deno caches compiled modules by their path. */
const BUILDS = `${WORKING_TREE}/.cache/builds`;

/** The only release with metadata version 1. */
export const FIRST_RELEASE = {
  version: "0.1.0",
  commit: "690c7a9b47f506038592702526bb5fd888b6280c",
} as const;

/** The only release with metadata version 2. */
export const SECOND_RELEASE = {
  version: "0.2.0",
  commit: "e14c23fde480dc9d2fbc727a6477cd9542918cd1",
} as const;

/** Like {@link exportRelease}, for the commit in `last_release.json`. */
export function exportLastRelease(): string {
  return exportRelease(LAST_RELEASE);
}

/** Exports the commit of a release, and returns its root. @throws {Error} if git doesn't have the commit. */
export function exportRelease({ commit, version }: { commit: string; version: string }): string {
  const root = `${BUILDS}/${commit}`;
  if (existsSync(root)) return root;
  const partial = `${root}.${Deno.pid}`;
  Deno.mkdirSync(partial, { recursive: true });
  try {
    // In a CI container, another user owns the checkout.
    const archive = run(["git", "-c", `safe.directory=${WORKING_TREE}`, "archive", commit]);
    run(["tar", "-xf", "-", "-C", partial], archive);
    Deno.renameSync(partial, root);
  } catch (cause) {
    rmSync(partial, { recursive: true });
    // Another process may have finished first.
    if (existsSync(root)) return root;
    throw new Error(
      `Can't export release ${version} (commit ${commit}): ${(cause as Error).message}. ` +
        "Upgrade tests need git, tar and the repository's history. In a shallow clone, run: git fetch --unshallow",
    );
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
