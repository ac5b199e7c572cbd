/**
 * Skips tests that the host can't run.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** macOS has other programs under these names. They lack `openssl req -CA` and `script -c`. */
const VARIANTS: Readonly<Record<string, { name: string; args: string[]; output: RegExp }>> = {
  openssl: { name: "OpenSSL 3 or later", args: ["version"], output: /^OpenSSL (?![01]\.)/ },
  script: { name: "from util-linux", args: ["--version"], output: /util-linux/ },
};

/** The skip reason of a test that needs Linux, or `null` on Linux. */
export const WHY_NOT_LINUX: string | null = Deno.build.os === "linux" ? null : "it needs Linux";

/**
 * Returns a test's `name` and `ignore` options. `whyNot` is a skip reason or `null`. CI reads it
 * from the name.
 */
export function skippable(
  name: string,
  whyNot: string | null,
): Pick<Deno.TestDefinition, "name" | "ignore"> {
  return {
    name: whyNot === null ? name : `${name} (skipped: ${whyNot})`,
    ignore: whyNot !== null,
  };
}

/**
 * Returns a skip reason if one of these programs is not on `PATH` or is an unsuitable variant, or
 * else `null`.
 */
export function whyNotInstalled(...programs: readonly string[]): string | null {
  const folders = (Deno.env.get("PATH") ?? "").split(delimiter);
  const missing = programs.find((name) =>
    !folders.some((folder) => existsSync(join(folder, name)))
  );
  if (missing !== undefined) return `${missing} is not installed`;
  return programs.map(whyUnsuitable).find((reason) => reason !== null) ?? null;
}

function whyUnsuitable(program: string): string | null {
  if (!Object.hasOwn(VARIANTS, program)) return null;
  const { args, name, output } = VARIANTS[program]!;
  const { stdout } = new Deno.Command(program, { args, stdin: "null" }).outputSync();
  return output.test(new TextDecoder().decode(stdout)) ? null : `${program} is not ${name}`;
}

/**
 * Returns a replacement for `Deno.test` that skips its tests if one of these programs is not
 * installed.
 */
export function testThatNeeds(
  ...programs: readonly string[]
): (name: string, fn: (t: Deno.TestContext) => void | Promise<void>) => void {
  return (name, fn) => Deno.test({ ...skippable(name, whyNotInstalled(...programs)), fn });
}
