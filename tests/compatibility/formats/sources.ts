/**
 * Finds the declarations of formats in the source code, so that no list of them can be incomplete.
 *
 * @module
 */

import { readdirSync } from "node:fs";
import { ROOT } from "../releases.ts";

/** Returns the text of each source file that may define an internal format, by path. */
export function formatSources(): Map<string, string> {
  const paths = ["raft", "server", "storage"].flatMap((folder) =>
    readdirSync(new URL(folder, ROOT), { recursive: true }).map((path) => `${folder}/${path}`)
  ).filter((path) => /(?<!_test)\.ts$/.test(path) && !path.startsWith("server/protocols/"));
  return new Map(paths.sort().map((path) => [path, Deno.readTextFileSync(new URL(path, ROOT))]));
}

/**
 * Returns the top-level constants of a module, including private ones. It imports a copy that
 * exports them.
 */
export async function constantsOf(path: string, text: string): Promise<Record<string, unknown>> {
  const names = [...text.matchAll(/^(?:export )?const (\w+)/gm)].map(([, name]) => name);
  return (await importCopy<{ default: Record<string, unknown> }>(
    path,
    `${text}\nexport default { ${names} };`,
  )).default;
}

/**
 * Imports a changed text of the module at `path`. The copy shares its dependencies with the
 * original.
 */
export function importCopy<Module>(path: string, text: string): Promise<Module> {
  const copy = text.replace(
    / from "(\.[^"]+)"/g,
    (_, relative) => ` from "${new URL(relative, new URL(path, ROOT))}"`,
  );
  return import(`data:application/typescript;base64,${new TextEncoder().encode(copy).toBase64()}`);
}
