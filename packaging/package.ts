/**
 * `deno task package`: builds the release archive (executable, documentation and deployment files) and its SHA-256
 * checksum file.
 *
 * @module
 */

import { cp } from "node:fs/promises";
import { completionsFor } from "../cli/completions.ts";
import { VERSION } from "../cli/version.ts";
import { buildExecutable } from "./executable.ts";
import { manPage, programForDocuments } from "./man_page.ts";
import { makeNotice } from "./notice.ts";
import { BuildError, DIST, firstLine, megabytes, ROOT, run } from "./tools.ts";
import { print } from "../world/real/mod.ts";

const TAR_TIMEOUT_MS = 120_000;
/** Files and directories of the repository that the archive includes as documentation. */
const DOCUMENTS = ["LICENSE", "README.md", "CHANGELOG.md", "docs", "spec/README.md"];

/** Builds the executable and the archive. Returns its path. @throws {BuildError} if a prerequisite is missing. */
export async function makePackage(): Promise<string> {
  const { path, warnings } = await buildExecutable();
  for (const warning of warnings) print(warning);
  const name = `walrus-${VERSION}-${Deno.build.os}-${Deno.build.arch}`;
  const folder = `${DIST}/${name}`;
  await Deno.remove(folder, { recursive: true }).catch(() => {});
  await Deno.mkdir(`${folder}/completions`, { recursive: true });

  await Deno.copyFile(path, `${folder}/walrus`);
  await copyDocuments(folder);
  for await (const { name: file } of Deno.readDir(`${ROOT}packaging/files`)) {
    await Deno.copyFile(`${ROOT}packaging/files/${file}`, `${folder}/${file}`);
  }
  const program = await programForDocuments();
  await Deno.writeTextFile(`${folder}/NOTICE`, await makeNotice());
  await Deno.writeTextFile(`${folder}/walrus.1`, manPage(program));
  await Deno.writeTextFile(`${folder}/completions/walrus.bash`, completionsFor("bash", program));
  await Deno.writeTextFile(`${folder}/completions/_walrus`, completionsFor("zsh", program));
  return await archive(name);
}

/** Copies the documentation into `folder`. Each file keeps its path, so that relative links work. */
export async function copyDocuments(folder: string): Promise<void> {
  for (const path of DOCUMENTS) {
    await cp(`${ROOT}${path}`, `${folder}/${path}`, { recursive: true });
  }
}

/** Creates the archive. It is reproducible: the same files always yield the same bytes. */
async function archive(name: string): Promise<string> {
  const file = `${name}.tar.gz`;
  const made = await run("tar", {
    args: [
      "--sort=name",
      "--owner=0",
      "--group=0",
      "--numeric-owner",
      "--mtime=@0",
      "-C",
      DIST,
      "--use-compress-program=gzip -n",
      "-cf",
      `${DIST}/${file}`,
      name,
    ],
    timeoutMs: TAR_TIMEOUT_MS,
  });
  if (!made.success) throw new BuildError(`tar failed: ${firstLine(made.stderr)}`);
  const digest = await crypto.subtle.digest("SHA-256", await Deno.readFile(`${DIST}/${file}`));
  // The format of `sha256sum -c`.
  const line = `${new Uint8Array(digest).toHex()}  ${file}\n`;
  await Deno.writeTextFile(`${DIST}/${file}.sha256`, line);
  return `${DIST}/${file}`;
}

async function main(): Promise<number> {
  try {
    const path = await makePackage();
    const { size } = await Deno.stat(path);
    print(`Built ${path} (${megabytes(size)}) and its .sha256 file.`);
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    print(error.message);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main());
