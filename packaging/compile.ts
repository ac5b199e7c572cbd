/**
 * `deno task compile`: builds the executable, `dist/walrus`.
 *
 * @module
 */

import { buildExecutable } from "./executable.ts";
import { BuildError, megabytes } from "./tools.ts";
import { print } from "../world/real/mod.ts";

async function main(): Promise<number> {
  try {
    const { path, form, warnings } = await buildExecutable();
    for (const warning of warnings) print(warning);
    const { size } = await Deno.stat(path);
    print(
      `Built ${path} (${megabytes(size)}) with ${form === "launcher" ? "the launcher" : form}.`,
    );
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    print(error.message);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main());
