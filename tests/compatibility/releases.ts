/**
 * The frozen test data of each release: `releases/<version>/<part>.json.gz`. `freeze.ts` writes it.
 *
 * Never change the folder of a published release.
 *
 * @module
 */

import assert from "node:assert/strict";
import { gunzipSync, gzipSync } from "node:zlib";
import type { FrozenCluster } from "./stored/site.ts";
import type { FrozenLibrary } from "./stored/library.ts";
import type { FrozenFormats } from "./formats/mod.ts";

/** The parts of a release's folder. */
export interface FrozenRelease {
  cluster: FrozenCluster;
  library: FrozenLibrary;
  formats: FrozenFormats;
  names: string[];
}

/** The root of the repository. */
export const ROOT: URL = new URL("../../", import.meta.url);
const RELEASES = new URL("releases/", import.meta.url);

/** Returns the frozen versions, oldest first. */
export function frozenVersions(): string[] {
  const versions = [...Deno.readDirSync(RELEASES)].map(({ name }) => name);
  assert.notEqual(versions.length, 0, "No release is frozen. Run `deno task release:freeze`.");
  return versions.sort(new Intl.Collator("en", { numeric: true }).compare);
}

/** Returns the folder of a release. */
export function folderOf(version: string): URL {
  return new URL(`${version}/`, RELEASES);
}

/** Reads one part of a release. */
export function readFrozen<Part extends keyof FrozenRelease>(
  version: string,
  part: Part,
): FrozenRelease[Part] {
  return readFile(version, `${part}.json.gz`);
}

/**
 * Returns the clusters of a release. A file `cluster_<name>` adds what the release's first freeze
 * lacked.
 */
export function frozenClusters(version: string): { part: string; frozen: FrozenCluster }[] {
  const files = [...Deno.readDirSync(folderOf(version))].map(({ name }) => name).sort();
  return files.filter((file) => file.startsWith("cluster")).map((file) => ({
    part: file.split(".")[0]!,
    frozen: readFile(version, file),
  }));
}

function readFile<T>(version: string, file: string): T {
  const compressed = Deno.readFileSync(new URL(file, folderOf(version)));
  return JSON.parse(gunzipSync(compressed).toString());
}

/** Writes all parts of a release. */
export function writeFrozen(version: string, release: FrozenRelease): void {
  Deno.mkdirSync(folderOf(version), { recursive: true });
  for (const [part, value] of Object.entries(release)) {
    const compressed = gzipSync(JSON.stringify(value), { level: 9 });
    Deno.writeFileSync(new URL(`${part}.json.gz`, folderOf(version)), compressed);
  }
}

/** Runs a check, and fails with the advice if it returns problems or throws. */
export async function requireCompatible(
  { advice, version }: { version: string; advice: string },
  check: () => string[] | Promise<string[]>,
): Promise<void> {
  const problems = await Promise.try(check).catch((error) => [error.stack]);
  if (problems.length === 0) return;
  assert.fail([
    `This build is incompatible with ${version}:`,
    ...problems.map((problem) => `- ${problem}`),
    advice,
    `Only if ${version} is not published yet, you can run \`deno task release:freeze --overwrite\` instead.`,
  ].join("\n"));
}
