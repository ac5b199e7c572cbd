/**
 * Builds the console's static files: an HTML page, a script, a style sheet and the runbooks.
 *
 * `deno task console` runs the build during console development. A node that runs from source
 * builds the files on the first browser request if they are older than the sources.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { constants, gzipSync } from "node:zlib";
import type { ConsoleFiles } from "../server/mod.ts";
import { ownExecutable } from "../world/real/own_executable.ts";
import { renderDocs } from "./docs_pages.ts";

const CONSOLE = fileURLToPath(new URL(".", import.meta.url));
const DOCS = fileURLToPath(new URL("../docs/operating", import.meta.url));
const ENTRY = fileURLToPath(new URL("main.tsx", import.meta.url));
const OUTPUT = fileURLToPath(new URL("../dist/console", import.meta.url));
/** Files that are copied unchanged. */
const STATIC_FILES = ["icon.svg", "index.html"] as const;
/** Moved into place last, so its presence means that the build is complete. */
const SCRIPT = "main.js";
const NAMES = [...STATIC_FILES, "docs.json", "main.css", SCRIPT] as const;

/**
 * Returns the console's files, after rebuilding them if they are stale. Requires the `deno`
 * command.
 */
export async function loadConsole(): Promise<ConsoleFiles> {
  const modifiedMs = Math.max(await latestModifiedMs(CONSOLE), await latestModifiedMs(DOCS));
  if (modifiedMs > await lastBuildMs()) await build();
  const files = await Promise.all(NAMES.map(async (name) => {
    const bytes = gzipSync(await Deno.readFile(`${OUTPUT}/${name}`), {
      level: constants.Z_BEST_COMPRESSION,
    });
    return [name, new Uint8Array(bytes)] as const;
  }));
  return Object.fromEntries(files);
}

/** Returns the latest modification time of any file under a directory. */
async function latestModifiedMs(directory: string): Promise<number> {
  let newest = 0;
  for await (const { isDirectory, name } of Deno.readDir(directory)) {
    const path = `${directory}/${name}`;
    const ms = isDirectory
      ? await latestModifiedMs(path)
      : (await Deno.stat(path)).mtime!.getTime();
    newest = Math.max(newest, ms);
  }
  return newest;
}

/** Returns the time of the last build, or 0 if there is none. */
async function lastBuildMs(): Promise<number> {
  try {
    return (await Deno.stat(`${OUTPUT}/${SCRIPT}`)).mtime!.getTime();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
}

async function build(): Promise<void> {
  await Deno.mkdir(`${OUTPUT}/..`, { recursive: true });
  // Build in a temporary directory, because several nodes may build concurrently.
  const directory = await Deno.makeTempDir({ dir: `${OUTPUT}/..`, prefix: "console-" });
  try {
    const { stderr, success } = await new Deno.Command(ownExecutable(), {
      args: [
        "bundle",
        "-q",
        "--frozen",
        "--platform=browser",
        "--minify",
        "--outdir",
        directory,
        ENTRY,
      ],
      cwd: CONSOLE,
      stdin: "null",
    }).output();
    if (!success) {
      throw new Error(`Failed to build the console: ${new TextDecoder().decode(stderr).trim()}`);
    }
    for (const name of STATIC_FILES) {
      await Deno.copyFile(`${CONSOLE}/${name}`, `${directory}/${name}`);
    }
    await Deno.writeTextFile(`${directory}/docs.json`, JSON.stringify(renderDocs(DOCS)));
    await Deno.mkdir(OUTPUT, { recursive: true });
    for (const name of NAMES) await Deno.rename(`${directory}/${name}`, `${OUTPUT}/${name}`);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

if (import.meta.main) {
  await build();
}
