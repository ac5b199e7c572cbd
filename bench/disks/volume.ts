/**
 * File systems with the timing of common disks: ext4 or XFS on a loop device over `timed_file.c`.
 * They need Linux, root and a C compiler, and keep their content in memory.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { setQueueAttribute } from "../../tests/helpers/world/queue_attribute.ts";
import { runProgram } from "../../tests/processes.ts";
import { mustHave } from "../requirements.ts";

const SOURCE = fileURLToPath(new URL("timed_file.c", import.meta.url));
const VOLUME_BYTES = 10 * 2 ** 30;
/** The largest request that `timed_file.c` accepts. */
const REQUEST_KIB_MAX = 256;

/** A disk's timing. `flushUs` is 0 if it has no volatile write cache. */
type DiskModel = Record<"latencyUs" | "flushUs" | "iops" | "bytesPerSecond", number>;

const MODELS: Readonly<Record<string, DiskModel>> = {
  // The base rates of AWS gp3. The model itself adds about 0.1 ms.
  cloud: { latencyUs: 900, flushUs: 0, iops: 3000, bytesPerSecond: 125e6 },
  // An SSD without power-loss protection.
  desktop: { latencyUs: 0, flushUs: 5000, iops: 50_000, bytesPerSecond: 500e6 },
};

/** The values of `--disk`. */
export const DISK_NAMES: readonly string[] = Object.keys(MODELS).flatMap((
  name,
) => [name, `${name}-xfs`]);

/** Mounts an empty volume for one of {@link DISK_NAMES}. Disposal removes it. */
export async function mountDisk(name: string): Promise<AsyncDisposable & { directory: string }> {
  const [model, fileSystem] = name.split("-");
  const { bytesPerSecond, flushUs, iops, latencyUs } = MODELS[model!]!;
  await mustHave(["cc", "losetup", fileSystem === "xfs" ? "xfs" : "ext4"]);
  await using cleanup = new AsyncDisposableStack();
  const runAtEnd = (command: string, args: string[]) =>
    cleanup.defer(async () => {
      await runProgram(command, args);
    });
  const root = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(root, { recursive: true }));

  const file = `${root}/disk`;
  await Deno.writeTextFile(file, "");
  await runProgram("cc", ["-O2", "-pthread", "-o", `${root}/timed_file`, SOURCE]);
  const numbers = [VOLUME_BYTES, latencyUs, flushUs, iops, bytesPerSecond];
  await runProgram(`${root}/timed_file`, [file, ...numbers.map(String)]);
  runAtEnd("umount", ["--lazy", file]);

  const device = (await runProgram("losetup", ["--find", "--show", "--direct-io=on", file])).trim();
  runAtEnd("losetup", ["--detach", device]);
  // Each request counts against the IOPS, so its size must not depend on the device's last user.
  cleanup.use(setQueueAttribute(device, { name: "max_sectors_kb", value: `${REQUEST_KIB_MAX}` }));
  if (flushUs === 0) {
    cleanup.use(setQueueAttribute(device, { name: "write_cache", value: "write through" }));
  }

  if (fileSystem === "xfs") await runProgram("mkfs.xfs", ["-q", "-K", device]);
  else await runProgram("mkfs.ext4", ["-q", "-E", "nodiscard,assume_storage_prezeroed=1", device]);
  const directory = `${root}/volume`;
  await Deno.mkdir(directory);
  await runProgram("mount", [device, directory]);
  runAtEnd("umount", ["--lazy", directory]);
  return Object.assign(cleanup.move(), { directory });
}
