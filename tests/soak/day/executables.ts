/**
 * Builds the executables of the ordinary day.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { dirname, relative } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { runProgram } from "../../processes.ts";
import { exportLastRelease, WORKING_TREE } from "../../compatibility/builds.ts";
import { copySource, type Edit, PROGRAM_PATHS } from "../../helpers/source_copy.ts";

const PROBE = relative(WORKING_TREE, fileURLToPath(new URL("./memory_probe.ts", import.meta.url)));
const PROBED_MODULE = "server/node/shutdown.ts";
/** Adds `memory_probe.ts` to a module that each node loads. */
export const PROBE_EDIT: Edit = {
  file: PROBED_MODULE,
  from: "const PHASES =",
  to: `import "${relative(dirname(PROBED_MODULE), PROBE)}";\nconst PHASES =`,
};

/** Returns the executable of the last release. */
export async function buildLastRelease(): Promise<string> {
  const root = exportLastRelease();
  if (existsSync(`${root}/dist/walrus`)) return `${root}/dist/walrus`;
  return await compile(root);
}

/**
 * Builds a copy of the working tree in `folder`, with the memory probe and `edits`. Returns the
 * executable.
 */
export function buildWorkingTree(folder: string, edits: readonly Edit[] = []): Promise<string> {
  const to = `${folder}/source`;
  const paths = [...PROGRAM_PATHS, "packaging", "tools", "mod.ts", "LICENSE", PROBE];
  copySource(WORKING_TREE, { to, paths, edits: [PROBE_EDIT, ...edits] });
  return compile(to);
}

/** Each release builds only with the Deno that it pins. */
async function compile(root: string): Promise<string> {
  const { DENO_PINNED } = await import(pathToFileURL(`${root}/cli/process/prerequisites.ts`).href);
  await runProgram("env", ["-C", root, "npx", "-y", `deno@${DENO_PINNED}`, "task", "compile"]);
  return `${root}/dist/walrus`;
}
