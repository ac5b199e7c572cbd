/**
 * Builds the multi-architecture container image as an OCI archive. It needs no registry, daemon or
 * emulator.
 *
 * @module
 */

import { commitOfSource, VERSION } from "../../cli/common/version.ts";
import { writeTar } from "../archive.ts";
import { buildUnpacked } from "../executable.ts";
import { DEBIAN_ARCH, type Target, TOOLS } from "../target.ts";
import { BuildError, firstLine, mustRun, ROOT, run } from "../tools.ts";

/** The version in Debian 12. Another version may produce other bytes. */
const BUILDAH_PINNED = "1.28.2";
const TIMEOUT_MS = 300_000;
const MANIFEST = "localhost/walrus";

/** @throws {BuildError} unless the pinned version of buildah is installed. */
export async function mustHaveBuildah(): Promise<void> {
  const { stderr, stdout } = await run("buildah", { args: ["--version"], timeoutMs: TIMEOUT_MS });
  if (stdout.startsWith(`buildah version ${BUILDAH_PINNED} `)) return;
  const found = firstLine(stdout + stderr);
  throw new BuildError(
    `A release requires buildah ${BUILDAH_PINNED} (${found}). On Debian 12, run: .ci/install release`,
  );
}

/**
 * Writes the image to `output`, with the version as its tag. All temporary files are in `staging`.
 */
export async function buildImage(
  targets: readonly Target[],
  { output, staging, epochSeconds }: { output: string; staging: string; epochSeconds: number },
): Promise<void> {
  const storage = [`--root=${staging}/storage`, `--runroot=${staging}/run`, "--storage-driver=vfs"];
  const buildah = (...args: string[]) =>
    mustRun("buildah", { args: [...storage, ...args], timeoutMs: TIMEOUT_MS });
  for (const target of targets) {
    const context = `${staging}/${target.arch}`;
    await mustRun("bash", {
      args: ["packaging/release/image_base.sh", TOOLS, target.arch, context],
      timeoutMs: TIMEOUT_MS,
    });
    await buildUnpacked(target, `${context}/root`);
    await buildah(
      "build",
      `--file=${ROOT}packaging/release/Containerfile`,
      `--platform=linux/${DEBIAN_ARCH[target.arch]}`,
      `--manifest=${MANIFEST}`,
      `--timestamp=${epochSeconds}`,
      `--label=org.opencontainers.image.version=${VERSION}`,
      `--label=org.opencontainers.image.revision=${await commitOfSource()}`,
      "--isolation=chroot",
      context,
    );
  }
  const from = `${staging}/layout`;
  await buildah("manifest", "push", "--all", "--format=oci", MANIFEST, `oci:${from}:${VERSION}`);
  await writeTar(output, { from, names: ["oci-layout", "index.json", "blobs"], epochSeconds });
}
