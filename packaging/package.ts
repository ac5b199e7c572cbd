/**
 * `deno task package`: makes an archive with the executable, its documents and its service files, and a file with the
 * archive's SHA-256.
 *
 * @module
 */

import { completionsFor } from "../cli/completions.ts";
import { VERSION } from "../cli/version.ts";
import { buildExecutable } from "./executable.ts";
import { manPage, programForDocuments } from "./man_page.ts";
import { makeNotice } from "./notice.ts";
import { BuildError, DIST, firstLine, megabytes, ROOT, run } from "./tools.ts";
import { print } from "../world/real/mod.ts";

const TAR_TIMEOUT_MS = 120_000;

/** Builds the executable and the archive. Returns the archive's path. @throws {BuildError} that says what is missing. */
export async function makePackage(): Promise<string> {
  const { path, remarks } = await buildExecutable();
  for (const remark of remarks) print(remark);
  const name = `walrus-${VERSION}-${Deno.build.os}-${Deno.build.arch}`;
  const folder = `${DIST}/${name}`;
  await Deno.remove(folder, { recursive: true }).catch(() => {});
  for (const part of ["completions", "spec"]) {
    await Deno.mkdir(`${folder}/${part}`, { recursive: true });
  }

  await Deno.copyFile(path, `${folder}/walrus`);
  for (const file of ["LICENSE", "README.md", "CHANGELOG.md"]) {
    await Deno.copyFile(`${ROOT}${file}`, `${folder}/${file}`);
  }
  // All of them, and in a folder of the same name: so their links work.
  for await (const { name: file } of Deno.readDir(`${ROOT}spec`)) {
    if (/\.(md|svg)$/.test(file)) {
      await Deno.copyFile(`${ROOT}spec/${file}`, `${folder}/spec/${file}`);
    }
  }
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

/** Makes the archive. The same files always make the same archive. */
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
    print(`Made ${path} (${megabytes(size)}) and its .sha256 file.`);
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    print(error.message);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main());
