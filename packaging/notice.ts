/**
 * Generates the NOTICE file, with the licences of all software in the executable.
 *
 * @module
 */

import { WORKERS } from "../cli/workers/mod.ts";
import { BuildError, firstLine, ROOT, run } from "./tools.ts";

const INFO_TIMEOUT_MS = 60_000;
const LICENCE_FILE = /^licen[cs]e(\.\w+)?$/i;

/** Components that are not npm packages. Their licence texts are in their repositories. */
const OTHER_PARTS = [
  "Deno (https://github.com/denoland/deno): MIT, Copyright the Deno authors. It contains V8",
  "  (BSD-3-Clause, Copyright the V8 project authors) and many Rust crates under permissive licences.",
  "liburing (https://github.com/axboe/liburing), linked into the shim: MIT, Copyright Jens Axboe.",
  "zstd (https://github.com/facebook/zstd), linked into the launcher: BSD-3-Clause, Copyright Meta",
  "  Platforms, Inc. and affiliates.",
  "The GNU C Library, linked into the launcher: LGPL-2.1-or-later; the launcher's source, for relinking,",
  "  is in Walrus's repository (packaging/launcher).",
];

/** Returns the contents of NOTICE. @throws {BuildError} if the bundled packages can't be listed. */
export async function makeNotice(): Promise<string> {
  const parts = [
    "Walrus is distributed under the MIT licence:",
    (await Deno.readTextFile(`${ROOT}LICENSE`)).trim(),
    ["The executable also contains:", ...OTHER_PARTS].join("\n"),
    "and, within the program, these npm packages:",
  ];
  for (const { name, version, folder } of await bundledPackages()) {
    const { licence, text } = await licenceOf(folder);
    parts.push(`${name} ${version} (${licence})${text === "" ? "" : `\n\n${text}`}`);
  }
  return parts.join(`\n\n${"-".repeat(80)}\n\n`) + "\n";
}

/** An npm package, and its directory in the cache. */
export interface Package {
  name: string;
  version: string;
  folder: string;
}

interface InfoJson {
  npmPackages: Record<string, { name: string; version: string; dependencies: string[] }>;
  modules: { kind?: string; npmPackage?: string }[];
}

/** Entry points in the executable: Walrus, its workers, and the web console. */
const ENTRIES = ["main.ts", ...Object.values(WORKERS).map(({ href }) => href), "console/main.tsx"];

/** Returns the packages that the entry points import, including transitive dependencies. */
export async function bundledPackages(): Promise<Package[]> {
  const { npmCache } = await denoInfo<{ npmCache: string }>([]);
  const host = await onlyFolderOf(npmCache);
  const packages = new Map<string, Package>();
  for (const entry of ENTRIES) {
    const { modules, npmPackages } = await denoInfo<InfoJson>([entry]);
    const waiting = modules.flatMap(({ npmPackage }) => npmPackage ?? []);
    for (let id = waiting.pop(); id !== undefined; id = waiting.pop()) {
      const found = npmPackages[id];
      if (found === undefined || packages.has(id)) continue;
      const { dependencies, name, version } = found;
      packages.set(id, { name, version, folder: `${host}/${name}/${version}` });
      waiting.push(...dependencies);
    }
  }
  return [...packages.values()].sort((a, b) => a.name < b.name ? -1 : 1);
}

async function denoInfo<T>(args: readonly string[]): Promise<T> {
  const { stderr, stdout, success } = await run(Deno.execPath(), {
    args: ["info", "--json", ...args],
    timeoutMs: INFO_TIMEOUT_MS,
  });
  if (success) return JSON.parse(stdout) as T;
  throw new BuildError(`deno info failed to list the program's imports: ${firstLine(stderr)}`);
}

/**
 * Returns the package directory in the npm cache. The cache has one per registry, and the build
 * uses one registry.
 */
async function onlyFolderOf(npmCache: string): Promise<string> {
  for await (const entry of Deno.readDir(npmCache)) {
    if (entry.isDirectory) return `${npmCache}/${entry.name}`;
  }
  throw new BuildError(`No npm packages found in ${npmCache}: run deno install first.`);
}

/** Returns the name and the text of a package's licence. */
export async function licenceOf(folder: string): Promise<{ licence: string; text: string }> {
  const { license } = JSON.parse(await Deno.readTextFile(`${folder}/package.json`)) as {
    license?: string;
  };
  let text = "";
  // The order of directory entries differs between hosts.
  for (const name of (await Array.fromAsync(Deno.readDir(folder), ({ name }) => name)).sort()) {
    if (LICENCE_FILE.test(name)) text = await Deno.readTextFile(`${folder}/${name}`);
  }
  return { licence: license ?? "see the licence text", text: text.trim() };
}
