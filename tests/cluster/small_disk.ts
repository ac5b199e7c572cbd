/**
 * A file system that a test can fill.
 *
 * @module
 */

import { inFolder } from "../helpers/world/mod.ts";
import { mustRun } from "./mod.ts";

const SMALL_DISK_MIB = 96;

/** Mounts a tmpfs. The caller unmounts it. */
export async function mountSmallDisk(at: string, mib = SMALL_DISK_MIB): Promise<void> {
  await mustRun("mount", "-t", "tmpfs", "-o", `size=${mib}m`, "tmpfs", at);
}

/** Returns the reason to skip a test that needs a small disk, or `null`. */
export function whyNoMount(): Promise<string | null> {
  return inFolder(async (folder) => {
    await mountSmallDisk(folder);
    await mustRun("umount", folder);
    return null;
  }).catch(() => "a tmpfs can't be mounted here");
}
