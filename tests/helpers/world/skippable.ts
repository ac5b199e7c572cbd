/**
 * Skips tests that the host can't run.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Returns a test's `name` and `ignore` options. `whyNot` is a skip reason or `null`. CI reads it from the name. */
export function skippable(
  name: string,
  whyNot: string | null,
): Pick<Deno.TestDefinition, "name" | "ignore"> {
  return {
    name: whyNot === null ? name : `${name} (skipped: ${whyNot})`,
    ignore: whyNot !== null,
  };
}

/** Returns a skip reason that names the first of these programs that is not on `PATH`, or `null` if all are. */
export function whyNotInstalled(...programs: readonly string[]): string | null {
  const folders = (Deno.env.get("PATH") ?? "").split(delimiter);
  const missing = programs.find((name) =>
    !folders.some((folder) => existsSync(join(folder, name)))
  );
  return missing === undefined ? null : `${missing} is not installed`;
}

/** Returns a replacement for `Deno.test` that skips its tests if one of these programs is not installed. */
export function testThatNeeds(
  ...programs: readonly string[]
): (name: string, fn: (t: Deno.TestContext) => void | Promise<void>) => void {
  return (name, fn) => Deno.test({ ...skippable(name, whyNotInstalled(...programs)), fn });
}
