/**
 * The large packages that only tests need. They have their own lock file, because `deno task`
 * downloads every package of the main one. The test runner selects it for each step.
 *
 * @module
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** The flag that lets a program import these packages. It is relative to the repository's root. */
export const TOOLS_LOCK = "--lock=tests/tools/deno.lock";

/**
 * Calls a function that needs these packages in another process, so that a unit test needs no flag.
 * The arguments and the result are JSON.
 */
export function callWithTools<T>(
  module: URL,
  { args, name }: { name: string; args: unknown[] },
): T {
  const program = `const { ${name} } = await import(${JSON.stringify(module)});
    console.log(JSON.stringify(await ${name}(...await new Response(Deno.stdin.readable).json())));`;
  const { status, stderr, stdout } = spawnSync(
    Deno.execPath(),
    ["eval", "-q", TOOLS_LOCK, program],
    {
      cwd: fileURLToPath(new URL("../..", import.meta.url)),
      input: JSON.stringify(args),
      encoding: "utf8",
      maxBuffer: Infinity,
    },
  );
  assert.equal(status, 0, stderr);
  return JSON.parse(stdout);
}
