/**
 * Runs a document's script in a copy of the repository, with its own loopback interface and
 * processes. So the default ports are free, and all started processes end with the script.
 *
 * @module
 */

import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { DENO_PINNED } from "../../cli/process/prerequisites.ts";
import { readSourceTree } from "../lint_rules/mod.ts";
import { blocksOf, type DocBlock } from "./doc_blocks.ts";
import { NOTES, scriptOf } from "./doc_script.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** A script takes a minute. Some test machines are eight times slower than others, and busy. */
const RUN_TIMEOUT_MS = 900_000;
const PROBE_TIMEOUT_MS = 10_000;
const OUTPUT_CHARACTERS_MAX = 6_000;
/** All processes end with `unshare`. */
const ALONE = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"];

/** Why this machine can't run documents. `null`: it can. */
export async function whyNoDocs(): Promise<string | null> {
  try {
    const { success } = await new Deno.Command("unshare", {
      args: [...ALONE, "bash", "-c", "ip link set lo up"],
      stdin: "null",
      stdout: "null",
      stderr: "null",
      signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
    }).output();
    if (success) return null;
  } catch {
    // no unshare
  }
  return "network namespaces can't be made here";
}

/**
 * Reads the blocks of these pages, in order.
 * @throws {Error} with the page's path for an unknown info string.
 */
export async function blocksOfPages(pages: readonly string[]): Promise<DocBlock[]> {
  const blocks: DocBlock[] = [];
  for (const page of pages) {
    try {
      const text = await Deno.readTextFile(`${ROOT}${page}`);
      blocks.push(...blocksOf(text).map((block) => ({ ...block, page })));
    } catch (error) {
      throw new Error(`${page}: ${(error as Error).message}`);
    }
  }
  return blocks;
}

/** The environment of a script. */
export interface DocRunOptions {
  /** The program that `walrus` runs: an executable, or `null` for the source. */
  executable: string | null;
  /** More programs: a shell command for each name, without its arguments. */
  programs?: Readonly<Record<string, string>>;
  environment?: Readonly<Record<string, string>>;
}

/**
 * Runs the blocks in order.
 *
 * @throws {Error} with the line of the failed block and its output.
 */
export async function runBlocks(
  blocks: readonly DocBlock[],
  { executable, programs = {}, environment = {} }: DocRunOptions,
): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-docs-" });
  try {
    const repository = `${folder}/walrus`;
    for (const { path, text } of await readSourceTree(ROOT)) {
      await Deno.mkdir(dirname(`${repository}/${path}`), { recursive: true });
      await Deno.writeTextFile(`${repository}/${path}`, text);
    }
    for (const name of ["bin", "home", "tmp"]) await Deno.mkdir(`${folder}/${name}`);
    await Deno.mkdir(`${repository}/${NOTES}`);
    await writePrograms(`${folder}/bin`, {
      ...ownPrograms(repository, executable),
      ...Object.fromEntries(
        Object.entries(programs).map(([name, run]) => [name, `exec ${run} "$@"`]),
      ),
    });
    await Deno.writeTextFile(`${folder}/script`, scriptOf(blocks));
    await runScript(folder, { repository, environment });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** The script's `deno` and `npx` start the current runtime, so nothing is downloaded. */
function ownPrograms(repository: string, executable: string | null): Record<string, string> {
  const deno = Deno.execPath();
  const source = `${deno} run -q -A --config ${repository}/deno.json ${repository}/main.ts`;
  return {
    deno: `exec ${deno} "$@"`,
    npx: `[ "$1 $2" = "-y deno@${DENO_PINNED}" ] || exit 97\nshift 2\nexec ${deno} "$@"`,
    walrus: `exec ${executable ?? source} "$@"`,
  };
}

async function writePrograms(bin: string, programs: Record<string, string>): Promise<void> {
  for (const [name, text] of Object.entries(programs)) {
    await Deno.writeTextFile(`${bin}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }
}

async function runScript(
  folder: string,
  { repository, environment }: {
    repository: string;
    environment: Readonly<Record<string, string>>;
  },
): Promise<void> {
  const child = new Deno.Command("unshare", {
    args: [...ALONE, "bash", "-c", `ip link set lo up && exec bash "$0"`, `${folder}/script`],
    cwd: repository,
    env: {
      PATH: `${folder}/bin:${Deno.env.get("PATH")}`,
      HOME: `${folder}/home`,
      XDG_CACHE_HOME: `${folder}/home/.cache`,
      TMPDIR: `${folder}/tmp`,
      DENO_DIR: await denoDir(),
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
      ...environment,
    },
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  // `unshare` ignores other signals.
  const timer = setTimeout(() => child.kill("SIGKILL"), RUN_TIMEOUT_MS);
  const output = await child.output();
  clearTimeout(timer);
  if (output.success) return;
  const line = await readNote(repository, "current");
  const printed = await readNote(repository, "out");
  const said = `${new TextDecoder().decode(output.stderr)}${printed}`.slice(-OUTPUT_CHARACTERS_MAX);
  throw new Error(
    `The block at line ${line.trim()} failed, with exit code ${output.code}:\n${said}`,
  );
}

async function readNote(repository: string, name: string): Promise<string> {
  return await Deno.readTextFile(`${repository}/${NOTES}/${name}`).catch(() => "?");
}

/** The folder with this runtime's packages, since the script has another home folder. */
async function denoDir(): Promise<string> {
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["info", "--json"] }).output();
  return (JSON.parse(new TextDecoder().decode(stdout)) as { denoDir: string }).denoDir;
}
