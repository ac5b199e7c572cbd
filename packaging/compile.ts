/**
 * `deno task compile [--form compiled|launcher]`: builds and checks the executable, `dist/walrus`.
 *
 * @module
 */

import { buildExecutable } from "./executable.ts";
import { requestedForm } from "./form.ts";
import { BuildError, megabytes } from "./tools.ts";
import { print } from "../world/real/mod.ts";

async function main(): Promise<number> {
  try {
    const { path, form, warnings } = await buildExecutable({ form: requestedForm("compile") });
    for (const warning of warnings) print(warning);
    const { size } = await Deno.stat(path);
    print(
      `Built and checked ${path} (${megabytes(size)}, ${form} form).`,
    );
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    print(error.message);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main());
