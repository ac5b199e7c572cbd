/**
 * Transpiles the library to ES modules with declarations. `deno pack` would do that too, but it
 * downloads a tool whose version we can't pin.
 *
 * @module
 */

import { readdirSync } from "node:fs";
import config from "../../deno.json" with { type: "json" };
import { BuildError, mustRun } from "../tools.ts";

const TIMEOUT_MS = 600_000;
const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()"\.[^"]+)\.ts"/g;
/** The compiler adds this line to each declaration file. It contains the path of the checkout. */
const MODULE_NAME = /^\/\/\/ <amd-module .*\n/m;
/** The compiler names an inferred type like this, with the path of the checkout. */
const ABSOLUTE_IMPORT = /.*\bimport\("file:.*/;

/** Writes a `.js` and a `.d.ts` file to the empty `folder`, for each module of the library. */
export async function transpileLibrary(folder: string): Promise<void> {
  const transpile = (...args: string[]) =>
    mustRun(Deno.execPath(), {
      args: ["transpile", "-q", "--outdir", folder, ...args],
      timeoutMs: TIMEOUT_MS,
    });
  // This writes declarations for all imported modules, but JavaScript only for the named ones.
  await transpile("--declaration", ...Object.values(config.exports));
  const modules = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".d.ts")).map((path) => path.slice(0, -".d.ts".length));
  await transpile("--no-check", ...modules.map((name) => `${name}.ts`));
  for (const path of modules.flatMap((name) => [`${name}.js`, `${name}.d.ts`])) {
    const text = await Deno.readTextFile(`${folder}/${path}`);
    const line = ABSOLUTE_IMPORT.exec(text)?.[0].trim();
    if (line) {
      throw new BuildError(`${path} imports an absolute path. Annotate the type in: ${line}`);
    }
    await Deno.writeTextFile(
      `${folder}/${path}`,
      text.replace(MODULE_NAME, "").replaceAll(RELATIVE_IMPORT, '.js"'),
    );
  }
}
