/**
 * The files that `deno task release` has built, and a shell to examine them. The tests in this
 * directory require root.
 *
 * @module
 */

import { VERSION } from "../../cli/common/version.ts";
import type { Arch } from "../../packaging/target.ts";
import { DIST, mustRun } from "../../packaging/tools.ts";

const TIMEOUT_MS = 600_000;

/** The directory of the release. */
export const RELEASE: string = `${DIST}/release`;

/** Runs a Bash script in `cwd`, and returns its trimmed output. Throws if any command fails. */
export async function shell(cwd: string, script: string): Promise<string> {
  return await output(cwd, ["bash", "-euo", "pipefail", "-c", script]);
}

/** Runs a command in `cwd`, and returns its trimmed output. Throws if it fails. */
export async function output(cwd: string, [command, ...args]: readonly string[]): Promise<string> {
  return (await mustRun(command!, { args, cwd, timeoutMs: TIMEOUT_MS })).trim();
}

/** Extracts an archive, so that its executable is `folder/walrus`. */
export async function extractArchive(arch: Arch, folder: string): Promise<void> {
  await shell(
    folder,
    `tar -xf "${RELEASE}/walrus-${VERSION}-linux-${arch}.tar.gz" --strip-components=1`,
  );
}

/** Unpacks the image for an OCI architecture into the runtime bundle `folder/bundle`. */
export async function unpackImage(architecture: string, folder: string): Promise<void> {
  // umoci can't select a platform, so buildah does.
  await shell(
    folder,
    `
    buildah="buildah --root $PWD/storage --runroot $PWD/run --storage-driver vfs"
    id=$($buildah pull -q --arch ${architecture} "oci-archive:${RELEASE}/walrus-${VERSION}-oci.tar")
    $buildah push -q --disable-compression $id oci:layout:walrus
    umoci unpack --image layout:walrus bundle`,
  );
}

/**
 * Like {@link shell}, but the script can execute arm64 programs. The emulator is registered in a
 * user namespace, which requires Linux 6.7. All processes end with the script.
 */
export async function emulatingShell(cwd: string, script: string): Promise<string> {
  const namespaces = ["--map-root-user", "--mount-proc", "--net", "--pid", "--kill-child"];
  return await output(cwd, [
    "unshare",
    ...namespaces,
    "bash",
    "-euo",
    "pipefail",
    "-c",
    `
    ip link set lo up
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
    cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
    ${script}`,
  ]);
}
