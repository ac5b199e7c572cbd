/**
 * The Walrus version and build information.
 *
 * @module
 */

import config from "../../deno.json" with { type: "json" };

/** The version of the package. */
export const VERSION: string = config.version;

/**
 * Build information. An executable's entry point provides it; there is none when running from
 * source.
 */
export interface BuildInfo {
  form: "source" | "deno compile" | "launcher" | "npm" | "image";
  /** Abbreviated commit hash, with `+changes` if the working tree was modified. */
  commit: string;
}

const FORMS: Readonly<Record<BuildInfo["form"], string>> = {
  npm: "npm package",
  source: "run from source",
  "deno compile": "single executable, built with deno compile",
  launcher: "single executable, with a self-extracting launcher",
  image: "container image",
};
/** A small ring is enough to test whether the kernel allows io_uring. */
const PROBE_RING_ENTRIES = 4;

/** Returns the output of `walrus version`. */
export async function describeVersion(build: BuildInfo | null): Promise<string> {
  const { form, commit } = build ?? { form: "source", commit: await commitOfSource() };
  return [
    `walrus ${VERSION}`,
    `commit   ${commit}`,
    `backend  ${await describeBackend()}`,
    `built    ${FORMS[form]}`,
    `runtime  deno ${Deno.version.deno}, ${Deno.build.target}`,
  ].map((line) => `${line}\n`).join("");
}

/** Returns the disk backend that `serve` would use. `openDisk` applies the same rules. */
async function describeBackend(): Promise<string> {
  if (Deno.build.os !== "linux") return "file (io_uring requires Linux)";
  const { openShim } = await import("../../ffi/mod.ts");
  const opened = await openShim();
  if (!opened.ok) return `file (${opened.reason})`;
  const ring = opened.shim.openRing(PROBE_RING_ENTRIES);
  if (ring.ok) ring.ring.close();
  opened.shim.close();
  return ring.ok ? "io_uring" : `file (${ring.reason})`;
}

/** Returns the commit of the source tree that contains this file. */
export async function commitOfSource(): Promise<string> {
  const root = `${import.meta.dirname}/../..`;
  const commit = await git(root, "rev-parse", "--short=12", "HEAD");
  if (commit === null) return "unknown";
  const changes = await git(root, "status", "--porcelain", "--untracked-files=no");
  return changes === "" ? commit : `${commit}+changes`;
}

async function git(root: string, ...args: string[]): Promise<string | null> {
  try {
    const { success, stdout } = await new Deno.Command("git", {
      args: ["--no-optional-locks", "-C", root, ...args],
      stdin: "null",
      stderr: "null",
    }).output();
    return success ? new TextDecoder().decode(stdout).trim() : null;
  } catch {
    return null; // git is not installed
  }
}
