/**
 * `deno task release`: builds all files of a release into `dist/release`. Two builds of one commit
 * are identical.
 *
 * @module
 */

import { rm } from "node:fs/promises";
import { VERSION } from "../../cli/common/version.ts";
import { print } from "../../world/real/mod.ts";
import { stageArchive, writeTar } from "../archive.ts";
import { type Form, requestedForm } from "../form.ts";
import { billOfMaterials } from "./bill_of_materials.ts";
import { packChart } from "./chart.ts";
import { buildImage, mustHaveBuildah } from "./image.ts";
import { buildNpmPackages } from "../npm/mod.ts";
import { DEBIAN_ARCH, releaseTargets, type Target, TOOLS } from "../target.ts";
import { BuildError, DIST, megabytes, mustRun, ROOT } from "../tools.ts";

const TIMEOUT_MS = 120_000;
const OUTPUT = `${DIST}/release`;
const STAGING = `${DIST}/staging`;

async function buildRelease(form: Form): Promise<void> {
  Deno.umask(0o022);
  await mustHaveBuildah();
  for (const folder of [OUTPUT, STAGING]) {
    await rm(folder, { recursive: true, force: true });
    await Deno.mkdir(folder, { recursive: true });
  }
  // All timestamps in a release are the time of the commit.
  const epochSeconds = Number(
    await mustRun("git", { args: ["log", "-1", "--format=%ct"], timeoutMs: TIMEOUT_MS }),
  );
  print("Preparing the pinned tools. The first build downloads them.");
  const targets = await releaseTargets();
  for (const target of targets) await buildPackages(target, { epochSeconds, form });
  // nfpm writes a prerelease as `1.0.0~rc.1`. GitHub would rename such a file, and SHA256SUMS would
  // not cover it.
  for (const name of outputNames()) {
    await Deno.rename(`${OUTPUT}/${name}`, `${OUTPUT}/${name.replaceAll("~", ".")}`);
  }
  print("Building the npm packages.");
  const shims = Object.fromEntries(targets.map(({ arch, shim }) => [arch, shim]));
  await buildNpmPackages({ outputDir: OUTPUT, shims });
  await packChart(OUTPUT, { staging: `${STAGING}/chart`, epochSeconds });
  print("Building the container image.");
  const output = `${OUTPUT}/walrus-${VERSION}-oci.tar`;
  await buildImage(targets, { output, staging: `${STAGING}/image`, epochSeconds });
  await Deno.writeTextFile(
    `${OUTPUT}/walrus-${VERSION}.cdx.json`,
    await billOfMaterials(epochSeconds),
  );
  const sums = await mustRun("sha256sum", {
    args: outputNames(),
    cwd: OUTPUT,
    timeoutMs: TIMEOUT_MS,
  });
  await Deno.writeTextFile(`${OUTPUT}/SHA256SUMS`, sums);
  await rm(STAGING, { recursive: true });
}

/** Builds the archive, the .deb and the .rpm from the same files. */
async function buildPackages(
  target: Target,
  { epochSeconds, form }: { epochSeconds: number; form: Form },
): Promise<void> {
  print(`Building the archive and the packages for ${target.arch}.`);
  const name = `walrus-${VERSION}-linux-${target.arch}`;
  const cwd = `${STAGING}/${name}`;
  await stageArchive(target, cwd, { form });
  await writeTar(`${OUTPUT}/${name}.tar.gz`, { from: STAGING, names: [name], epochSeconds });
  await mustRun("gzip", { args: ["-9n", "walrus.1"], cwd, timeoutMs: TIMEOUT_MS });
  // nfpm resolves all paths against its working directory.
  await Deno.symlink(`${ROOT}packaging/release/linux`, `${cwd}/linux`);
  for (const format of ["deb", "rpm"]) {
    await mustRun(`${TOOLS}/bin/nfpm`, {
      args: ["package", "--config", "linux/nfpm.yaml", "--packager", format, "--target", OUTPUT],
      env: { ARCH: DEBIAN_ARCH[target.arch], VERSION, SOURCE_DATE_EPOCH: `${epochSeconds}` },
      cwd,
      timeoutMs: TIMEOUT_MS,
    });
  }
}

function outputNames(): string[] {
  return [...Deno.readDirSync(OUTPUT)].map(({ name }) => name).sort();
}

async function main(): Promise<number> {
  try {
    // Always request a form. Otherwise a network failure would change what is released.
    await buildRelease(requestedForm("release") ?? "compiled");
    for (const name of outputNames()) {
      print(`Built dist/release/${name} (${megabytes(Deno.statSync(`${OUTPUT}/${name}`).size)}).`);
    }
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    print(error.message);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main());
