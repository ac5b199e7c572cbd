/**
 * Builds a release archive: the executable, the documentation and the deployment files.
 *
 * @module
 */

import { cp } from "node:fs/promises";
import { completionsFor } from "../cli/completions.ts";
import { buildExecutable } from "./executable.ts";
import type { Form } from "./form.ts";
import { manPage, programForDocuments } from "./man_page.ts";
import { makeNotice } from "./notice.ts";
import type { Target } from "./target.ts";
import { mustRun, ROOT } from "./tools.ts";
import { print } from "../world/real/mod.ts";

const TAR_TIMEOUT_MS = 120_000;
/**
 * Files and directories of the repository that the archive includes: the documentation, and all
 * that it links to.
 */
const DOCUMENTS = [
  "examples",
  ...["LICENSE", "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "docs"],
  ...["bench", "bench/peers", "spec", "tests", "tests/conformance", "tests/sim"].map((folder) =>
    `${folder}/README.md`
  ),
  ...["packaging/files/alerts.yaml", "packaging/files/grafana.json"],
];

/**
 * Writes the contents of an archive into `folder`.
 * @throws {BuildError} if a prerequisite is missing.
 */
export async function stageArchive(
  target: Target,
  folder: string,
  { form }: { form: Form },
): Promise<void> {
  await Deno.mkdir(`${folder}/completions`, { recursive: true });
  const { warnings } = await buildExecutable({ output: `${folder}/walrus`, target, form });
  for (const warning of warnings) print(warning);
  await copyDocuments(folder);
  for await (const { name: file } of Deno.readDir(`${ROOT}packaging/files`)) {
    await Deno.copyFile(`${ROOT}packaging/files/${file}`, `${folder}/${file}`);
  }
  const program = await programForDocuments();
  await Deno.writeTextFile(`${folder}/NOTICE`, await makeNotice());
  await Deno.writeTextFile(`${folder}/walrus.1`, manPage(program));
  await Deno.writeTextFile(`${folder}/completions/walrus.bash`, completionsFor("bash", program));
  await Deno.writeTextFile(`${folder}/completions/_walrus`, completionsFor("zsh", program));
  // Copies keep the modes of the checkout, which depend on its umask.
  await mustRun("chmod", { args: ["-R", "u=rwX,go=rX", folder], timeoutMs: TAR_TIMEOUT_MS });
}

/**
 * Copies the documentation into `folder`. Each file keeps its path, so that relative links work.
 */
export async function copyDocuments(folder: string): Promise<void> {
  for (const path of DOCUMENTS) {
    await cp(`${ROOT}${path}`, `${folder}/${path}`, { recursive: true });
  }
}

/**
 * Writes the entries `names` of the directory `from` to a tar file, which is compressed if its name
 * ends with `gz`. The same files always yield the same bytes.
 */
export async function writeTar(
  output: string,
  { from, names, epochSeconds }: { from: string; names: string[]; epochSeconds: number },
): Promise<void> {
  await mustRun("tar", {
    args: [
      ...["--sort=name", "--owner=0", "--group=0", "--numeric-owner", `--mtime=@${epochSeconds}`],
      ...output.endsWith("gz") ? ["--use-compress-program=gzip -n"] : [],
      ...["-C", from, "-cf", output, ...names],
    ],
    timeoutMs: TAR_TIMEOUT_MS,
  });
}
